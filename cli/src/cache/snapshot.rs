//! Reads RDB files twice: to check them before anything is written, and to load them.

use std::fs::File;
use std::io::Seek;

use anyhow::{Context, Result};
use quorate_cache_formats::file::{KeyValue, RdbReader, Record};

use super::progress::{Progress, key_name, say};
use super::rewrite::rewrite;
use super::support::{TargetLimits, Unsupported};
use super::target::{KeyRequest, Target};

/// The most memory for one decoded key.
pub(super) const MAX_VALUE_MEMORY: usize = 16 << 30;
const BATCH_BYTES: usize = 1 << 20;

/// An RDB file whose checksum and records are valid.
pub(super) struct Snapshot {
    name: String,
    file: File,
    /// The number of keys that the target can hold.
    pub keys: u64,
    /// Their names and contents, which is a lower bound of their memory.
    pub bytes: u64,
    /// The database that is selected when the replication stream begins.
    pub stream_database: u64,
}

fn open(mut file: &File) -> Result<RdbReader<&File>> {
    file.rewind()
        .context("it is read twice, so it cannot be a pipe")?;
    Ok(RdbReader::new(file, MAX_VALUE_MEMORY)?)
}

impl Snapshot {
    pub fn check(
        name: String,
        file: File,
        limits: &TargetLimits,
        unsupported: &mut Unsupported,
    ) -> Result<Self> {
        let mut snapshot = Self {
            name,
            file,
            keys: 0,
            bytes: 0,
            stream_database: 0,
        };
        snapshot
            .scan(limits, unsupported)
            .with_context(|| format!("cannot read {}", snapshot.name))?;
        Ok(snapshot)
    }

    fn scan(&mut self, limits: &TargetLimits, unsupported: &mut Unsupported) -> Result<()> {
        let mut reader = open(&self.file)?;
        let mut progress = Progress::new();
        while let Some(record) = reader.next_record()? {
            match record {
                Record::Key(entry) if let Some(reason) = limits.objection(&entry) => {
                    unsupported.add(reason, key_name(entry.database, &entry.key));
                }
                Record::Key(KeyValue { key, value, .. }) => {
                    self.keys += 1;
                    self.bytes += value
                        .strings()
                        .chain([&key])
                        .map(|it| it.len() as u64)
                        .sum::<u64>();
                    progress.update(|| format!("{}: checked {} keys", self.name, self.keys));
                }
                Record::Function(code) => {
                    let shebang = String::from_utf8_lossy(&code).lines().take(1).collect();
                    unsupported.add("function libraries".into(), shebang);
                }
                // The modules that come with Redis 8 save this even if they were never used.
                Record::ModuleAux(name) => {
                    crate::warn(&format!(
                        "the global state of module type {name} is not imported"
                    ));
                }
                Record::Aux(name, value) if name == b"repl-stream-db" => {
                    self.stream_database = str::from_utf8(&value)?.parse()?;
                }
                Record::Aux(..) => {}
            }
        }
        Ok(())
    }

    pub async fn load(&self, target: &mut Target, mut on_key: impl FnMut(&KeyValue)) -> Result<()> {
        let mut reader = open(&self.file)?;
        let mut progress = Progress::new();
        let mut batch = Vec::new();
        let mut batch_bytes = 0;
        let mut copied = 0_u64;
        let line = |copied| format!("{}: copied {copied} of {} keys", self.name, self.keys);
        while let Some(record) = reader.next_record()? {
            if let Record::Key(entry) = record
                && target.limits.objection(&entry).is_none()
            {
                on_key(&entry);
                copied += 1;
                for request in rewrite(&entry) {
                    batch_bytes += request.size();
                    batch.push(KeyRequest::new(entry.database, request));
                }
            }
            if batch_bytes >= BATCH_BYTES {
                target.write(&std::mem::take(&mut batch)).await?;
                batch_bytes = 0;
                progress.update(|| line(copied));
            }
        }
        target.write(&batch).await?;
        say(&line(copied));
        Ok(())
    }
}
