//! The snapshots on a member's volume. Each is a backup of one part, with a [`Header`] record and then records of frames.
//! If the log continues it, a [`Checkpoint`] follows. A release without a log refuses that record.
//!
//! A snapshot gets its number only once it is verified and durable, so a crash leaves the previous one in place.

use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::DirBuilderExt;
use std::path::PathBuf;

use anyhow::{Context, Result, bail, ensure};
use quorate_backup::{Backup, BackupStore, Contents, Sink};
use quorate_cache_core::aof::Checkpoint;
use quorate_cache_core::cluster::FRAME_FORMAT;
use quorate_server_base::fault_hooks::unix_time;
use quorate_wire::BackupPart;
use serde::{Deserialize, Serialize};
use tokio_util::sync::CancellationToken;

const STAGING: &str = "next";
/// Begins the name of the empty file that identifies the folder.
const ID_PREFIX: &str = "id-";
const HEADER: &[u8] = b"header";
const CHECKPOINT: &[u8] = b"checkpoint";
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
    Checkpoint(Checkpoint),
}

impl<'a> Record<'a> {
    pub fn parse(key: &[u8], value: &'a [u8]) -> Result<Self> {
        Ok(match key {
            FRAMES => Self::Frames(value),
            CHECKPOINT => Self::Checkpoint(serde_json::from_slice(value)?),
            HEADER => {
                let Header {
                    feature_level,
                    tier_bytes,
                } = serde_json::from_slice(value)?;
                ensure!(
                    feature_level <= FRAME_FORMAT,
                    "it has the newer format {feature_level}; use a newer version"
                );
                Self::Header { tier_bytes }
            }
            _ => bail!("it has an unknown record; use a newer version"),
        })
    }

    pub fn write(self, sink: Sink<'_>) -> Result<()> {
        match self {
            Self::Header { tier_bytes } => sink(
                HEADER,
                &serde_json::to_vec(&Header {
                    feature_level: FRAME_FORMAT,
                    tier_bytes,
                })?,
            ),
            Self::Checkpoint(checkpoint) => sink(CHECKPOINT, &serde_json::to_vec(&checkpoint)?),
            Self::Frames(frames) => frames
                .chunks(RECORD_BYTES)
                .try_for_each(|part| sink(FRAMES, part)),
        }
    }
}

pub fn read(snapshot: &Backup, visit: &mut dyn FnMut(Record<'_>) -> Result<()>) -> Result<()> {
    snapshot.read(|records| {
        records
            .iter()
            .try_for_each(|(key, value)| visit(Record::parse(key, value)?))
    })
}

/// The folder of the snapshots. All its calls block.
pub struct SnapshotFolder(pub PathBuf);

impl SnapshotFolder {
    /// The subfolder of the append-only log.
    pub const LOG: &str = "log";

    pub fn create(path: PathBuf) -> Result<Self> {
        fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(&path)?;
        fs::File::open(path.join(".."))?.sync_all()?;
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

    pub fn has_log(&self) -> Result<bool> {
        Ok(self.0.join(Self::LOG).try_exists()?)
    }

    /// Whether no process has kept keys here.
    pub fn is_unused(&self) -> Result<bool> {
        Ok(self.numbers()?.is_empty() && !self.has_log()?)
    }

    /// Deletes a closed log. It is renamed first, because a part of a log would count as damaged.
    pub fn remove_log(&self) -> Result<()> {
        if self.has_log()? {
            let staging = self.0.join(STAGING);
            fs::rename(self.0.join(Self::LOG), &staging)?;
            fs::File::open(&self.0)?.sync_all()?;
            fs::remove_dir_all(staging)?;
        }
        Ok(())
    }

    /// Deletes all snapshots and a closed log. The log goes last, because a snapshot without it would pass for a whole copy.
    pub fn clear(&self) -> Result<()> {
        ignore_missing(fs::remove_dir_all(self.0.join(STAGING)))?;
        for number in self.numbers()? {
            fs::remove_dir_all(self.0.join(number.to_string()))?;
        }
        fs::File::open(&self.0)?.sync_all()?;
        self.remove_log()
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
