//! Opens an RDB file, and reads its records.

use std::fs::File;
use std::io::Seek;
use std::path::Path;

use anyhow::{Context, Result, anyhow};
use quorate_cache_formats::RdbError;
use quorate_cache_formats::file::{RdbReader, Record};

/// The most memory for one decoded key.
pub(crate) const MAX_VALUE_MEMORY: usize = 16 << 30;

/// An RDB file with its name for messages.
pub(crate) struct RdbFile {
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
