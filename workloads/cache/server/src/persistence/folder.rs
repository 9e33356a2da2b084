//! The snapshots on a member's volume. Each is a backup of one part, with a [`Header`] record and then records of frames.
//!
//! A snapshot gets its number only once it is verified and durable, so a crash leaves the previous one in place.

use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};
use quorate_backup::{Backup, BackupStore, Contents, Sink};
use quorate_cache_core::cluster::FEATURE_LEVEL;
use quorate_server_base::fault_hooks::unix_time;
use quorate_wire::BackupPart;
use serde::{Deserialize, Serialize};
use tokio_util::sync::CancellationToken;

const STAGING: &str = "next";
/// Begins the name of the empty file that identifies the folder.
const ID_PREFIX: &str = "id-";
const HEADER: &[u8] = b"header";
const FRAMES: &[u8] = b"frames";
/// A frame may be larger than a record can be, so records cut frames anywhere.
const RECORD_BYTES: usize = 256 << 10;

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Header {
    /// The version of the frames' format.
    feature_level: u32,
    /// The size of the tier that has the demoted values; 0 if they are not available.
    tier_bytes: u64,
}

/// A part of a snapshot.
pub enum Record<'a> {
    Header { tier_bytes: u64 },
    Frames(&'a [u8]),
}

impl Record<'_> {
    pub fn write(self, sink: Sink<'_>) -> Result<()> {
        match self {
            Self::Header { tier_bytes } => sink(
                HEADER,
                &serde_json::to_vec(&Header {
                    feature_level: FEATURE_LEVEL,
                    tier_bytes,
                })?,
            ),
            Self::Frames(frames) => frames
                .chunks(RECORD_BYTES)
                .try_for_each(|part| sink(FRAMES, part)),
        }
    }
}

pub fn read(snapshot: &Backup, visit: &mut dyn FnMut(Record<'_>) -> Result<()>) -> Result<()> {
    snapshot.read(|records| {
        records.iter().try_for_each(|(key, value)| match &key[..] {
            FRAMES => visit(Record::Frames(value)),
            HEADER => {
                let Header {
                    feature_level,
                    tier_bytes,
                } = serde_json::from_slice(value)?;
                ensure!(
                    feature_level <= FEATURE_LEVEL,
                    "it has the newer format {feature_level}; use a newer version"
                );
                visit(Record::Header { tier_bytes })
            }
            _ => bail!("it has an unknown record; use a newer version"),
        })
    })
}

/// Copies a snapshot to or from a backup. The tier's file stays behind.
pub fn copy(snapshot: &Backup, sink: Sink<'_>) -> Result<()> {
    read(snapshot, &mut |record| match record {
        Record::Header { .. } => Record::Header { tier_bytes: 0 }.write(sink),
        frames => frames.write(sink),
    })
}

/// The folder of the snapshots. All its calls block.
pub struct SnapshotFolder(pub PathBuf);

impl SnapshotFolder {
    pub const NAME: &str = "snapshots";

    pub fn create(data_dir: &Path) -> Result<Self> {
        let path = data_dir.join(Self::NAME);
        fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(&path)?;
        fs::File::open(data_dir)?.sync_all()?;
        Ok(Self(path))
    }

    /// The folder's identity, drawn at its first use. A new one tells the operator that the keys
    /// are lost. It is in a file's name, which a crash cannot leave half written.
    pub fn id(&self) -> Result<String> {
        for entry in fs::read_dir(&self.0)? {
            if let Some(id) = entry?.file_name().to_string_lossy().strip_prefix(ID_PREFIX) {
                return Ok(id.into());
            }
        }
        let id = format!("{:016x}", fastrand::u64(1..));
        fs::File::create(self.0.join(format!("{ID_PREFIX}{id}")))?.sync_all()?;
        fs::File::open(&self.0)?.sync_all()?;
        Ok(id)
    }

    fn store(&self, stop: &CancellationToken) -> Result<BackupStore> {
        Ok(BackupStore::on_volume(&self.0, "")?.until(stop.clone()))
    }

    /// The numbers of the complete snapshots, oldest first.
    pub fn numbers(&self) -> Result<Vec<u64>> {
        let mut numbers = Vec::new();
        for entry in fs::read_dir(&self.0)? {
            numbers.extend(entry?.file_name().to_string_lossy().parse::<u64>());
        }
        numbers.sort_unstable();
        Ok(numbers)
    }

    pub fn latest(&self, stop: &CancellationToken) -> Result<Option<Backup>> {
        self.numbers()?
            .pop()
            .map(|number| self.store(stop)?.open(&number.to_string()))
            .transpose()
    }

    /// Writes a snapshot, and deletes the older ones.
    pub fn replace(
        &self,
        stop: &CancellationToken,
        export: impl FnOnce(Sink<'_>) -> Result<()>,
    ) -> Result<()> {
        let (staging, older) = (self.0.join(STAGING), self.numbers()?);
        ignore_missing(fs::remove_dir_all(&staging))?;
        let contents = Contents::whole(crate::KIND.name, unix_time().as_secs().cast_signed());
        self.store(stop)?
            .write_part(STAGING, BackupPart { index: 0, count: 1 }, contents, export)
            .inspect_err(|_| _ = fs::remove_dir_all(&staging))?;
        fs::rename(
            staging,
            self.0
                .join(older.last().map_or(1, |last| last + 1).to_string()),
        )?;
        fs::File::open(&self.0)?.sync_all()?;
        older
            .iter()
            .try_for_each(|number| fs::remove_dir_all(self.0.join(number.to_string())))
            .context("cannot delete an old snapshot")
    }
}

pub fn ignore_missing(removed: std::io::Result<()>) -> std::io::Result<()> {
    match removed {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        other => other,
    }
}
