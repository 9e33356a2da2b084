//! Pairs the items of two tables by key.
//!
//! Endpoints scan in different orders, and a folder has no lookups. So the fingerprints of both
//! sides are joined on disk.

use std::io::{self, BufRead, Write};
use std::path::Path;

use anyhow::Result;
use quorate_disk_join::{Join, Record, RecordFile};
use serde::{Deserialize, Serialize};

use crate::fingerprint::Fingerprint;

/// What is known of one key.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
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
            ..Self::default()
        }
    }

    pub fn is_equal(&self) -> bool {
        let digest = |side: Option<Fingerprint>| side.map(|it| it.digest);
        !self.is_ambiguous && digest(self.source) == digest(self.target)
    }

    fn merge(&mut self, other: Self) {
        self.key = other.key;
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

impl Record for Pair {
    type Key = String;

    fn key(&self) -> &String {
        &self.key
    }

    fn write(&self, out: &mut impl Write) -> io::Result<()> {
        serde_json::to_writer(&mut *out, self)?;
        out.write_all(b"\n")
    }

    fn read(input: &mut impl BufRead) -> io::Result<Self> {
        let mut line = String::new();
        input.read_line(&mut line)?;
        Ok(serde_json::from_str(&line)?)
    }
}

/// Merges the pairs of each key. Returns the number of equal ones, and the others in a temporary
/// file in `folder`.
pub fn find_unequal(join: Join<Pair>, folder: &Path) -> Result<(usize, RecordFile<Pair>)> {
    let mut equal = 0;
    let mut unequal = RecordFile::new(folder)?;
    join.for_each_key(Pair::merge, &mut |_, pair: Pair| {
        if pair.is_equal() {
            equal += 1;
            return Ok(());
        }
        unequal.push(&pair)
    })?;
    Ok((equal, unequal))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_equal_if_both_sides_have_one_and_the_same_value() {
        let folder = tempfile::tempdir().unwrap();
        let mut join = Join::new(folder.path(), 1).unwrap();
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
            join.push(&pair).unwrap();
        };
        // The source repeats 5 as it is, and 6 with another value. 7 differs.
        push(5, Some(5), None);
        push(6, Some(0), None);
        (0..9).for_each(|key| push(key, Some(key), None));
        for key in (1..=9).rev() {
            push(key, None, Some(key + u64::from(key == 7)));
        }

        let (equal, unequal) = find_unequal(join, folder.path()).unwrap();
        let keys = Vec::from_iter(unequal.read().unwrap().map(|pair| pair.unwrap().key));
        assert_eq!(keys, ["0", "6", "7", "9"]);
        assert_eq!(equal, 6);
    }
}
