//! Inspects and copies the partition logs on a disk of the CommitLog simulation, whether or not a broker runs on it.

use std::io;
use std::path::{Path, PathBuf};

use quorate_commit_log_core::PartitionId;
use quorate_kafka::Batch;
use quorate_store::{FileSystem, MemFs, atomic_file};

use super::codec::decode_value;

/// The directory of a partition's log.
pub fn log_dir(PartitionId { topic, index }: PartitionId) -> PathBuf {
    format!("topics/{topic:032x}/{index}").into()
}

/// The manifest of a partition's topic.
pub fn manifest(id: PartitionId) -> PathBuf {
    log_dir(id).with_file_name("kept")
}

/// Whether the manifest of a partition's topic lists it.
pub fn is_in_manifest(disk: &MemFs, id: PartitionId) -> bool {
    let manifest = atomic_file::read(disk, &manifest(id));
    let manifest = manifest.expect("no fault damages a manifest");
    manifest.is_some_and(|(_, content)| decode_value::<Vec<i32>>(&content).contains(&id.index))
}

/// A file's bytes, synced or not.
pub fn content(disk: &MemFs, file: &Path) -> Option<Vec<u8>> {
    let file = disk.open(file).ok()?;
    let mut bytes = vec![0; file.len().ok()? as usize];
    file.read_at(0, &mut bytes).ok().map(|_| bytes)
}

/// A durable copy of all files, like a volume snapshot.
pub fn copy(disk: &MemFs) -> MemFs {
    let snapshot = MemFs::default();
    copy_dir(disk, &snapshot, Path::new("")).expect("the new disk has no faults");
    snapshot
}

fn copy_dir(from: &MemFs, to: &MemFs, dir: &Path) -> io::Result<()> {
    for path in children(from, dir) {
        if let Some(bytes) = content(from, &path) {
            let mut file = to.create(&path)?;
            file.write_at(0, &bytes)?;
            file.sync()?;
        } else {
            to.create_dir_all(&path)?;
            copy_dir(from, to, &path)?;
        }
    }
    to.sync_dir(dir)
}

/// The last segment of every log, if it has a record, with its durable length.
pub fn active_segments(disk: &MemFs) -> Vec<(PathBuf, u64)> {
    let topics = children(disk, Path::new("topics")).into_iter();
    let logs = topics.flat_map(|topic| children(disk, &topic));
    let active = logs.filter_map(|log| active_segment(disk, &log));
    active.filter(|(_, length)| *length > 80).collect()
}

/// The offset after the last batch of a log that a power loss would keep. `None` if the log does not exist.
pub fn durable_end(disk: &MemFs, log: &Path) -> Option<i64> {
    let (file, length) = active_segment(disk, log)?;
    let mut end = file.file_stem()?.to_str()?.parse().ok()?;
    let mut bytes = content(disk, &file)?;
    bytes.truncate(length as usize);
    let mut rest = &bytes[..];
    while let Ok(batch) = Batch::parse(rest) {
        // The checksum does not cover the base offset, so a torn batch may have a wrong one.
        if batch.header.base_offset != end {
            break;
        }
        end = batch.header.last_offset() + 1;
        rest = &rest[batch.bytes.len()..];
    }
    Some(end)
}

/// The first segment with unsynced bytes, or else the last one.
fn active_segment(disk: &MemFs, log: &Path) -> Option<(PathBuf, u64)> {
    let mut files = children(disk, log);
    files.retain(|file| file.extension().is_some_and(|end| end == "log"));
    let is_unsynced = |file: &&PathBuf| {
        disk.durable_len(file).ok() < disk.open(file).and_then(|file| file.len()).ok()
    };
    let file = files.iter().find(is_unsynced).or(files.last())?.clone();
    let length = disk.durable_len(&file).ok()?;
    Some((file, length))
}

fn children(disk: &MemFs, dir: &Path) -> Vec<PathBuf> {
    let names = disk.list(dir).unwrap_or_default().into_iter();
    names.map(|name| dir.join(name)).collect()
}
