//! Reads RDB files: to check them before anything is written, to load them, and to compare them.

use std::fs::File;
use std::io::Seek;
use std::path::Path;

use anyhow::{Context, Result, anyhow};
use quorate_cache_formats::RdbError;
use quorate_cache_formats::file::{KeyValue, RdbReader, Record};
use quorate_cache_formats::memory::MemoryEstimate;

use super::command_keys::parse_database;
use super::libraries;
use super::progress::{Progress, say};
use super::rewrite::rewrite;
use super::support::{TargetKind, TargetLimits, Unsupported};
use super::target::{KeyRequest, Target};

/// The most memory for one decoded key.
pub(super) const MAX_VALUE_MEMORY: usize = 16 << 30;
const BATCH_BYTES: usize = 1 << 20;

/// An RDB file with its name for messages.
pub(super) struct RdbFile {
    pub name: String,
    pub file: File,
}

impl RdbFile {
    pub fn open(path: &Path) -> Result<Self> {
        let name = path.display().to_string();
        let file = File::open(path).with_context(|| format!("cannot read {name}"))?;
        let rdb = Self { name, file };
        // A Valkey replica reuses its primary's snapshot as the base of its AOF. Only the name
        // tells that file from a complete one.
        if rdb.name.ends_with(".base.rdb") || has_manifest(path) {
            return Err(rdb.explain(RdbError::AppendOnly));
        }
        Ok(rdb)
    }

    /// Reads the file from its start.
    pub fn records(&self) -> Result<impl Iterator<Item = Result<Record>> + '_> {
        let mut file = &self.file;
        file.rewind()
            .with_context(|| format!("cannot read {}: it cannot be a pipe", self.name))?;
        let mut reader = RdbReader::new(file, MAX_VALUE_MEMORY).map_err(|it| self.explain(it))?;
        let next = move || {
            reader
                .next_record()
                .map_err(|it| self.explain(it))
                .transpose()
        };
        Ok(std::iter::from_fn(next))
    }

    fn explain(&self, error: RdbError) -> anyhow::Error {
        match error {
            RdbError::AppendOnly => anyhow!(
                "cannot read {}: {error}, whose snapshot lacks the later writes. Use --from, or save a complete file with `redis-cli --rdb dump.rdb`. If the server is gone, first start one with `--appendonly yes` on a copy of its folder",
                self.name
            ),
            _ => anyhow!(error).context(format!("cannot read {}", self.name)),
        }
    }
}

/// Whether it is the folder of an AOF.
fn has_manifest(path: &Path) -> bool {
    let mut entries = path.read_dir().into_iter().flatten().flatten();
    entries.any(|it| it.path().extension().is_some_and(|it| it == "manifest"))
}

/// The keys that the target can hold.
#[derive(Clone, Copy, Default)]
pub(super) struct Totals {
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
pub(super) struct Snapshot {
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
    ) -> Result<Self> {
        let mut totals = Totals::default();
        let mut stream_database = 0;
        let mut libraries = Vec::new();
        let mut progress = Progress::new();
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
                    crate::warn(&format!(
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
        let mut progress = Progress::new();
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
        say(&line(copied));
        Ok(())
    }
}

/// The size of a key's name and contents.
pub(super) fn data_bytes(entry: &KeyValue) -> usize {
    entry.key.len() + entry.value.strings().map(Vec::len).sum::<usize>()
}
