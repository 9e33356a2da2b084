//! Pairs the items of two tables by key, in bounded memory.
//!
//! Endpoints scan in different orders, and a folder has no lookups. So the fingerprints go to a
//! temporary file, which is partitioned by the hash of their keys until each part fits in memory
//! (a Grace hash join).

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufReader, BufWriter, Seek, Write};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use md5::{Digest, Md5};
use serde::{Deserialize, Serialize};

use crate::fingerprint::Fingerprint;

/// The size of the largest file that is joined in memory.
const MAX_PART_BYTES: usize = 16 << 20;
const PARTS_PER_SPLIT: usize = 16;
/// Each split uses one byte of the keys' hashes.
const MAX_SPLITS: usize = 16;

/// What is known of one key.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pair {
    pub key: String,
    pub source: Option<Fingerprint>,
    pub target: Option<Fingerprint>,
    /// One side has different items with this key, as only a folder can.
    pub is_ambiguous: bool,
}

impl Pair {
    pub fn new(key: String) -> Self {
        Self {
            key,
            source: None,
            target: None,
            is_ambiguous: false,
        }
    }

    pub fn is_equal(&self) -> bool {
        let digest = |side: Option<Fingerprint>| side.map(|it| it.digest);
        !self.is_ambiguous && digest(self.source) == digest(self.target)
    }

    fn merge(&mut self, other: &Self) {
        for (known, new) in [
            (&mut self.source, other.source),
            (&mut self.target, other.target),
        ] {
            if let Some(new) = new {
                self.is_ambiguous |= known.replace(new).is_some_and(|old| old != new);
            }
        }
    }
}

/// Pairs in a file without a name, which disappears with the process.
pub struct PairFile {
    folder: PathBuf,
    file: BufWriter<File>,
    bytes: usize,
}

impl PairFile {
    pub fn new(folder: &Path) -> Result<Self> {
        let file = tempfile::tempfile_in(folder).with_context(|| cannot_write(folder))?;
        Ok(Self {
            folder: folder.into(),
            file: BufWriter::new(file),
            bytes: 0,
        })
    }

    pub fn is_empty(&self) -> bool {
        self.bytes == 0
    }

    pub fn push(&mut self, pair: &Pair) -> Result<()> {
        let json = serde_json::to_vec(pair)?;
        self.bytes += json.len();
        self.file
            .write_all(&json)
            .with_context(|| cannot_write(&self.folder))
    }

    pub fn read(self) -> Result<impl Iterator<Item = serde_json::Result<Pair>>> {
        let flushed = self.file.into_inner().map_err(|error| error.into_error());
        let mut file = flushed.with_context(|| cannot_write(&self.folder))?;
        file.rewind()?;
        Ok(serde_json::Deserializer::from_reader(BufReader::new(file)).into_iter())
    }

    /// Merges the pairs of each key. Returns the number of equal ones, and the others.
    pub fn join(self) -> Result<(usize, Self)> {
        let mut equal = 0;
        let mut unequal = Self::new(&self.folder)?;
        self.for_each_part(MAX_PART_BYTES, 0, &mut |pairs| {
            for pair in pairs {
                if pair.is_equal() {
                    equal += 1;
                } else {
                    unequal.push(&pair)?;
                }
            }
            Ok(())
        })?;
        Ok((equal, unequal))
    }

    fn for_each_part(
        self,
        max_bytes: usize,
        splits: usize,
        visit: &mut dyn FnMut(Vec<Pair>) -> Result<()>,
    ) -> Result<()> {
        // What no split makes smaller repeats one key, and takes no memory.
        if self.bytes <= max_bytes || splits == MAX_SPLITS {
            let mut merged = BTreeMap::<String, Pair>::new();
            for pair in self.read()? {
                let pair = pair?;
                merged
                    .entry(pair.key.clone())
                    .and_modify(|known| known.merge(&pair))
                    .or_insert(pair);
            }
            return visit(merged.into_values().collect());
        }
        let parts = (0..PARTS_PER_SPLIT).map(|_| Self::new(&self.folder));
        let mut parts = parts.collect::<Result<Vec<_>>>()?;
        for pair in self.read()? {
            let pair = pair?;
            parts[usize::from(Md5::digest(&pair.key)[splits]) % PARTS_PER_SPLIT].push(&pair)?;
        }
        parts.retain(|part| !part.is_empty());
        parts
            .into_iter()
            .try_for_each(|part| part.for_each_part(max_bytes, splits + 1, visit))
    }
}

fn cannot_write(folder: &Path) -> String {
    format!("cannot write a temporary file in {}", folder.display())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_file_is_joined_in_small_parts() {
        let folder = tempfile::tempdir().unwrap();
        let mut file = PairFile::new(folder.path()).unwrap();
        let mut push = |key: u64, source: Option<u64>, target: Option<u64>| {
            let fingerprint = |digest| Fingerprint {
                digest,
                expires_at: None,
            };
            let pair = Pair {
                source: source.map(fingerprint),
                target: target.map(fingerprint),
                ..Pair::new(key.to_string())
            };
            file.push(&pair).unwrap();
        };
        // The source repeats 5 as it is, and 6 with another value. 7 differs.
        (0..200).for_each(|_| push(5, Some(5), None));
        push(6, Some(0), None);
        (0..2000).for_each(|key| push(key, Some(key), None));
        for key in (1..=2000).rev() {
            push(key, None, Some(key + u64::from(key == 7)));
        }

        let mut pairs = Vec::new();
        file.for_each_part(10_000, 0, &mut |part| {
            assert!(part.len() < 100);
            pairs.extend(part);
            Ok(())
        })
        .unwrap();
        assert_eq!(pairs.len(), 2001);
        pairs.retain(|pair| !pair.is_equal());
        let mut keys = Vec::from_iter(pairs.iter().map(|pair| pair.key.as_str()));
        keys.sort();
        assert_eq!(keys, ["0", "2000", "6", "7"]);
    }
}
