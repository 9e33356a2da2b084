//! Checks an RDB file before anything is written, and loads it.

use anyhow::Result;
use quorate_cache_formats::file::{KeyValue, Record};
use quorate_cache_formats::memory::MemoryEstimate;

use crate::command_keys::parse_database;
use crate::libraries;
use crate::progress::{Progress, Reporter};
use crate::rdb_file::RdbFile;
use crate::rewrite::{data_bytes, rewrite};
use crate::support::{TargetKind, TargetLimits, Unsupported};
use crate::target::{KeyRequest, Target};

const BATCH_BYTES: usize = 1 << 20;

/// The keys that the target can hold.
#[derive(Clone, Copy, Default)]
pub(crate) struct Totals {
    pub keys: u64,
    /// Their names and contents.
    pub bytes: u64,
    /// The source code of the function libraries, of the shard with the most.
    pub library_bytes: u64,
}

impl Totals {
    /// Counts a key, or lists it as unsupported.
    pub fn check(
        &mut self,
        entry: &KeyValue,
        limits: &TargetLimits,
        unsupported: &mut Unsupported,
        memory: &mut MemoryEstimate,
    ) -> Result<()> {
        if let Some(reason) = limits.objection(entry) {
            return unsupported.add_key(&reason, entry.database, &entry.key);
        }
        self.keys += 1;
        self.bytes += data_bytes(entry) as u64;
        memory.add(entry);
        Ok(())
    }

    /// Counts the libraries of one shard.
    pub fn add_libraries(&mut self, libraries: &[Vec<u8>]) {
        let bytes: usize = libraries.iter().map(Vec::len).sum();
        self.library_bytes = self.library_bytes.max(bytes as u64);
    }

    pub fn of(snapshots: &[Snapshot]) -> Self {
        Self {
            keys: snapshots.iter().map(|it| it.totals.keys).sum(),
            bytes: snapshots.iter().map(|it| it.totals.bytes).sum(),
            library_bytes: snapshots
                .iter()
                .map(|it| it.totals.library_bytes)
                .fold(0, u64::max),
        }
    }
}

/// An RDB file whose checksum and records are valid.
pub(crate) struct Snapshot {
    pub rdb: RdbFile,
    totals: Totals,
    /// The database that is selected when the replication stream begins.
    pub stream_database: u64,
    /// The source code of the function libraries.
    libraries: Vec<Vec<u8>>,
}

impl Snapshot {
    pub fn check(
        rdb: RdbFile,
        limits: &TargetLimits,
        unsupported: &mut Unsupported,
        memory: &mut MemoryEstimate,
        reporter: Reporter,
    ) -> Result<Self> {
        let mut totals = Totals::default();
        let mut stream_database = 0;
        let mut libraries = Vec::new();
        let mut progress = Progress::new(reporter);
        for record in rdb.records()? {
            match record? {
                Record::Key(entry) => {
                    totals.check(&entry, limits, unsupported, memory)?;
                    progress.update(|| format!("{}: checked {} keys", rdb.name, totals.keys));
                }
                Record::Function(code) if limits.kind != TargetKind::GeoStore => {
                    libraries.push(code)
                }
                Record::Function(code) => unsupported.add_library(&code)?,
                // The modules that come with Redis 8 save this even if they were never used.
                Record::ModuleAux(name) => {
                    reporter.warn(&format!(
                        "the global state of module type {name} is not imported"
                    ));
                }
                Record::Aux(name, value) if name == b"repl-stream-db" => {
                    stream_database = parse_database(&value)?;
                }
                Record::Aux(..) => {}
            }
        }
        totals.add_libraries(&libraries);
        Ok(Self {
            rdb,
            totals,
            stream_database,
            libraries,
        })
    }

    pub async fn load(&self, target: &mut Target) -> Result<()> {
        for code in &self.libraries {
            libraries::load(code, target).await?;
        }
        let mut progress = Progress::new(target.reporter);
        let mut batch = Vec::new();
        let mut batch_bytes = 0;
        let mut copied = 0_u64;
        let line = |copied| {
            format!(
                "{}: copied {copied} of {} keys",
                self.rdb.name, self.totals.keys
            )
        };
        for record in self.rdb.records()? {
            if let Record::Key(entry) = record?
                && target.limits.objection(&entry).is_none()
            {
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
        target.reporter.say(&line(copied));
        Ok(())
    }
}
