//! The order of recently used sorted sets and lists, in memory. An index is built by one scan, and
//! then follows every write of its rows. The elements of a list all have the score 0.

use std::collections::BTreeMap;
use std::ops::Range;

use bytes::Bytes;

use super::entry::Kind;
use super::mask::Mask;
use super::row::Row;
use super::{float, keys};
use crate::api::DataType;

/// The default memory for all indexes.
pub const DEFAULT_INDEX_BYTES: usize = 48 << 20;
/// A longer chunk is split.
const MAX_CHUNK: usize = if cfg!(test) { 4 } else { 512 };
/// The memory of a member besides its name, and of an index besides its key and members.
const MEMBER_BYTES: usize = 48;
const INDEX_BYTES: usize = 512;

/// A score and a name.
pub type Member = (f64, Box<[u8]>);

/// One collection's members, in order.
#[derive(Default)]
pub struct RankIndex {
    /// None is empty.
    chunks: Vec<Vec<Member>>,
    pub bytes: usize,
    /// The key's mask when the index was built.
    mask: Mask,
    used_at: u64,
}

/// The score of a collection's child, if it is live.
pub fn score(marker: u8, row: &Row) -> Option<f64> {
    if marker == Kind::Value(DataType::List).code() {
        row.has(Kind::LWW).then_some(0.0)
    } else {
        float::score(row)
    }
}

impl RankIndex {
    pub fn len(&self) -> usize {
        self.chunks.iter().map(Vec::len).sum()
    }

    /// The number of leading members for which `is_before` holds.
    pub fn rank(&self, is_before: impl Fn(&[u8], f64) -> bool) -> usize {
        let (chunk, at) = self.locate(is_before);
        self.chunks[..chunk].iter().map(Vec::len).sum::<usize>() + at
    }

    /// The ranks of up to `count` members at one end.
    pub fn end(&self, count: usize, is_high: bool) -> Range<usize> {
        let len = self.len();
        if is_high {
            len.saturating_sub(count)..len
        } else {
            0..count.min(len)
        }
    }

    pub fn members(&self, ranks: Range<usize>) -> impl Iterator<Item = &Member> {
        self.chunks
            .iter()
            .flatten()
            .skip(ranks.start)
            .take(ranks.len())
    }

    pub fn insert(&mut self, name: &[u8], score: f64) {
        let (chunk, at) = self.locate(|other, its| (its, other) < (score, name));
        if self.chunks.is_empty() {
            self.chunks.push(Vec::new());
        }
        let members = &mut self.chunks[chunk];
        members.insert(at, (score, name.into()));
        self.bytes += name.len() + MEMBER_BYTES;
        if members.len() >= MAX_CHUNK {
            let upper = members.split_off(MAX_CHUNK / 2);
            members.shrink_to_fit();
            self.chunks.insert(chunk + 1, upper);
        }
    }

    fn remove(&mut self, name: &[u8], score: f64) {
        let (chunk, at) = self.locate(|other, its| (its, other) < (score, name));
        let members = &mut self.chunks[chunk];
        assert!(
            *members.remove(at).1 == *name,
            "an index has every live member"
        );
        self.bytes -= name.len() + MEMBER_BYTES;
        if members.is_empty() {
            self.chunks.remove(chunk);
        } else if members.len() < members.capacity() / 4 {
            members.shrink_to_fit();
        }
    }

    fn locate(&self, is_before: impl Fn(&[u8], f64) -> bool) -> (usize, usize) {
        let Some((_, leading)) = self.chunks.split_last() else {
            return (0, 0);
        };
        let is_before = |(score, name): &Member| is_before(name, *score);
        let chunk = leading.partition_point(|it| it.last().is_some_and(is_before));
        (chunk, self.chunks[chunk].partition_point(is_before))
    }
}

/// The indexes, by the common prefix of their rows. The least recently used are dropped.
pub struct RankIndexes {
    pub max_bytes: usize,
    indexes: BTreeMap<Bytes, RankIndex>,
    bytes: usize,
    clock: u64,
}

impl Default for RankIndexes {
    fn default() -> Self {
        Self {
            max_bytes: DEFAULT_INDEX_BYTES,
            indexes: BTreeMap::new(),
            bytes: 0,
            clock: 0,
        }
    }
}

impl RankIndexes {
    pub fn get(&mut self, prefix: &[u8], mask: &Mask) -> Option<&RankIndex> {
        let index = self.indexes.get_mut(prefix).filter(|it| it.mask == *mask)?;
        self.clock += 1;
        index.used_at = self.clock;
        Some(index)
    }

    pub fn insert(&mut self, prefix: Bytes, mask: Mask, mut index: RankIndex) {
        self.remove(&prefix);
        index.mask = mask;
        index.bytes += prefix.len() + INDEX_BYTES;
        self.bytes += index.bytes;
        self.evict();
        self.indexes.insert(prefix, index);
    }

    /// Follows the write of a child row. Both rows come and stay without a mask.
    pub fn update(&mut self, prefix: &[u8], key: &[u8], old: &mut Row, new: &mut Row) {
        let Some(index) = self.indexes.get_mut(prefix) else {
            return;
        };
        let parent = prefix.len() - 1;
        let [old, new] = [old, new].map(|row| {
            std::mem::swap(&mut row.mask, &mut index.mask);
            let score = score(prefix[parent], row);
            std::mem::swap(&mut row.mask, &mut index.mask);
            score
        });
        let name = keys::child_name(key, parent);
        self.bytes -= index.bytes;
        if let Some(score) = old {
            index.remove(&name, score);
        }
        if let Some(score) = new {
            index.insert(&name, score);
        }
        self.bytes += index.bytes;
        self.evict();
    }

    pub fn remove(&mut self, prefix: &[u8]) {
        self.bytes -= self.indexes.remove(prefix).map_or(0, |it| it.bytes);
    }

    pub fn clear(&mut self) {
        self.indexes.clear();
        self.bytes = 0;
    }

    /// Drops the older half of the indexes until the rest fit.
    fn evict(&mut self) {
        while self.bytes > self.max_bytes && !self.indexes.is_empty() {
            let mut times: Vec<_> = self.indexes.values().map(|it| it.used_at).collect();
            let median = *times.select_nth_unstable((self.indexes.len() - 1) / 2).1;
            for (_, index) in self.indexes.extract_if(.., |_, it| it.used_at <= median) {
                self.bytes -= index.bytes;
            }
        }
    }
}
