//! The progress of a copy, in a file. It never claims more than the target has stored.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{ErrorKind, Write};
use std::path::Path;

use anyhow::{Context, Result, ensure};
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

#[derive(Serialize, Deserialize)]
pub struct Checkpoint {
    /// Describes the copy, so that no other one resumes from here.
    task: String,
    pub tables: BTreeMap<String, TableProgress>,
}

#[derive(Clone, Serialize, Deserialize)]
pub struct TableProgress {
    /// Whether this copy creates the target table.
    pub is_new: bool,
    /// Whether the target table had items before. Release 0.5 did not record it.
    pub had_items: Option<bool>,
    /// The target's `CreationDateTime`, which changes if the table is replaced.
    pub created_at: Json,
    pub parts: Vec<Part>,
    pub stream: Option<StreamProgress>,
}

/// A segment of a scan, or a data file.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Part {
    pub items: usize,
    /// The scan's `LastEvaluatedKey`.
    pub after: Json,
    /// The length of the file that is being written.
    pub bytes: u64,
    pub is_done: bool,
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub struct StreamProgress {
    pub arn: String,
    /// When the stream was last read, in Unix seconds.
    pub read_at: i64,
    /// The last sequence number by shard.
    pub positions: BTreeMap<String, Json>,
    pub finished_shards: BTreeSet<String>,
}

impl TableProgress {
    pub fn items(&self) -> usize {
        self.parts.iter().map(|part| part.items).sum()
    }
}

impl Checkpoint {
    /// The stored checkpoint, or an empty one.
    pub fn load(path: &Path, task: String) -> Result<Self> {
        let file = path.display();
        let bytes = match std::fs::read(path) {
            Err(error) if error.kind() == ErrorKind::NotFound => {
                return Ok(Self {
                    task,
                    tables: BTreeMap::new(),
                });
            }
            bytes => bytes.with_context(|| format!("cannot read {file}"))?,
        };
        let stored: Self = serde_json::from_slice(&bytes)
            .with_context(|| format!("{file} is not a checkpoint"))?;
        ensure!(
            stored.task == task,
            "{file} belongs to the unfinished copy {}: delete it, or use another --checkpoint",
            stored.task
        );
        Ok(stored)
    }

    pub fn save(&self, path: &Path) -> Result<()> {
        replace_file(path, &serde_json::to_vec(self)?)
    }
}

/// Writes a file atomically and durably.
pub fn replace_file(path: &Path, contents: &[u8]) -> Result<()> {
    let write = || {
        let path = std::path::absolute(path)?;
        let folder = path.parent().context("it is not a file")?;
        let mut file = tempfile::NamedTempFile::new_in(folder)?;
        file.write_all(contents)?;
        file.as_file().sync_all()?;
        file.persist(&path)?;
        anyhow::Ok(std::fs::File::open(folder)?.sync_all()?)
    };
    write().with_context(|| format!("cannot write {}", path.display()))
}
