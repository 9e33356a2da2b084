//! Partitions records by key, and groups each partition in memory.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::path::Path;

use anyhow::Result;

use crate::record_file::{Record, RecordFile};

/// A larger partition is split before it is grouped.
const MAX_PARTITION_BYTES: u64 = if cfg!(test) { 1 << 10 } else { 16 << 20 };
const PARTITIONS_PER_SPLIT: usize = 16;

/// The records of both sides of a comparison.
pub struct Join<R> {
    partitions: Vec<RecordFile<R>>,
    /// The number of splits that led here. It salts the hash, so that each split separates keys.
    depth: u32,
}

impl<R: Record> Join<R> {
    /// Each partition is an open file in `folder`. With more of them, a split comes later and
    /// needs less additional space.
    pub fn new(folder: &Path, partitions: usize) -> Result<Self> {
        assert!(partitions > 0);
        let files = (0..partitions).map(|_| RecordFile::new(folder));
        Ok(Self {
            partitions: files.collect::<Result<_>>()?,
            depth: 0,
        })
    }

    pub fn push(&mut self, record: &R) -> Result<()> {
        let hash = BuildHasherDefault::<DefaultHasher>::new().hash_one((self.depth, record.key()));
        let index = hash as usize % self.partitions.len();
        self.partitions[index].push(record)
    }

    /// Visits each key once. `add` folds the key's records into its group, in the order in which
    /// they were pushed. The keys of one partition are visited in ascending order.
    pub fn for_each_key<G: Default>(
        self,
        add: fn(&mut G, R),
        visit: &mut dyn FnMut(R::Key, G) -> Result<()>,
    ) -> Result<()> {
        let mut partitions = self.partitions;
        partitions.retain(|it| !it.is_empty());
        // A split that separated nothing has met one key's records, which no split makes smaller.
        let may_split = self.depth == 0 || partitions.len() > 1;
        for mut partition in partitions {
            if may_split && partition.bytes()? > MAX_PARTITION_BYTES {
                let mut split = Self::new(&partition.folder, PARTITIONS_PER_SPLIT)?;
                split.depth = self.depth + 1;
                for record in partition.read()? {
                    split.push(&record?)?;
                }
                split.for_each_key(add, visit)?;
                continue;
            }
            let mut groups = BTreeMap::<R::Key, G>::new();
            for record in partition.read()? {
                let record = record?;
                add(groups.entry(record.key().clone()).or_default(), record);
            }
            for (key, group) in groups {
                visit(key, group)?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::io::{self, BufRead, Write};

    use super::*;

    thread_local! {
        /// The number of groups in memory.
        static OPEN_GROUPS: Cell<usize> = const { Cell::new(0) };
    }

    /// A key and a value.
    struct Entry(u16, u16);

    impl Record for Entry {
        type Key = u16;

        fn key(&self) -> &u16 {
            &self.0
        }

        fn write(&self, out: &mut impl Write) -> io::Result<()> {
            out.write_all([self.0, self.1].map(u16::to_le_bytes).as_flattened())
        }

        fn read(input: &mut impl BufRead) -> io::Result<Self> {
            let mut bytes = [[0; 2]; 2];
            input.read_exact(bytes.as_flattened_mut())?;
            let [key, value] = bytes.map(u16::from_le_bytes);
            Ok(Self(key, value))
        }
    }

    #[test]
    fn each_key_is_visited_once_with_few_others_in_memory() {
        let folder = tempfile::tempdir().unwrap();
        let mut join = Join::new(folder.path(), 1).unwrap();
        let mut expected = BTreeMap::<u16, Vec<u16>>::new();
        // The records of key 7 alone exceed a partition.
        let entries = (0..5000)
            .map(|key| Entry(key, 1))
            .chain((0..1000).map(|value| Entry(7, value)))
            .chain((1..=5000).rev().map(|key| Entry(key, 2)));
        for entry in entries {
            join.push(&entry).unwrap();
            expected.entry(entry.0).or_default().push(entry.1);
        }

        let add = |values: &mut Vec<u16>, entry: Entry| {
            OPEN_GROUPS.set(OPEN_GROUPS.get() + usize::from(values.is_empty()));
            values.push(entry.1);
        };
        let mut found = BTreeMap::new();
        join.for_each_key(add, &mut |key, values| {
            assert!(OPEN_GROUPS.replace(OPEN_GROUPS.get() - 1) <= 256);
            assert_eq!(found.insert(key, values), None);
            Ok(())
        })
        .unwrap();
        assert_eq!(found, expected);
    }
}
