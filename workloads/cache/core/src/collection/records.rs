//! An ordered map of byte strings, packed into blocks. It stores a [stream](crate::stream).

use std::collections::VecDeque;
use std::ops::Range;

use super::element::{Sizes, shrunk};
use super::node_sizes::NodeSizes;
use crate::encoding::{read_bytes, write_bytes};

/// The most spare capacity that a growing block reserves.
const MAX_SPARE_BYTES: usize = 1024;
/// The headers of a block's two allocations.
const MALLOC_BYTES: usize = 32;

/// A key and its value.
pub(crate) type Record<'a> = (&'a [u8], &'a [u8]);

/// One or more records in key order. Each key and value follows its length.
#[derive(Clone, Debug, Default)]
struct Block {
    bytes: Vec<u8>,
    offsets: Vec<u32>,
}

impl Block {
    fn len(&self) -> usize {
        self.offsets.len()
    }

    fn offset(&self, at: usize) -> usize {
        self.offsets
            .get(at)
            .map_or(self.bytes.len(), |offset| *offset as usize)
    }

    fn key(&self, offset: u32) -> &[u8] {
        read_bytes(&mut &self.bytes[offset as usize..]).expect("an offset points at a record")
    }

    fn record(&self, at: usize) -> Record<'_> {
        read_record(&mut &self.bytes[self.offset(at)..]).expect("an offset points at a record")
    }

    /// Replaces a range of records by at most one.
    fn splice(&mut self, range: Range<usize>, record: Option<Record<'_>>) {
        let (start, end, old_len) = (
            self.offset(range.start),
            self.offset(range.end),
            self.bytes.len(),
        );
        if let Some((key, value)) = record {
            // Doubling would waste half of a block, or the size of a large record.
            let needed = key.len() + value.len() + 10;
            if self.bytes.capacity() < old_len + needed {
                self.bytes
                    .reserve_exact(needed + old_len.min(MAX_SPARE_BYTES));
            }
            write_bytes(&mut self.bytes, key);
            write_bytes(&mut self.bytes, value);
        }
        let added = self.bytes.len() - old_len;
        if range.len() == 1 && added == end - start {
            self.bytes.copy_within(old_len.., start);
            return self.bytes.truncate(old_len);
        }
        self.bytes[end..].rotate_right(added);
        self.bytes.drain(start..end);
        for offset in &mut self.offsets[range.end..] {
            *offset = *offset + added as u32 - (end - start) as u32;
        }
        self.offsets.splice(range, record.map(|_| start as u32));
        if self.bytes.len() < self.bytes.capacity() / 4 {
            self.shrink();
        }
    }

    fn shrink(&mut self) {
        self.bytes.shrink_to_fit();
        self.offsets.shrink_to_fit();
    }

    fn split_off(&mut self, at: usize) -> Self {
        let start = self.offsets[at];
        let right = Self {
            bytes: self.bytes.split_off(start as usize),
            offsets: self
                .offsets
                .drain(at..)
                .map(|offset| offset - start)
                .collect(),
        };
        self.shrink();
        right
    }

    fn heap_bytes(&self) -> usize {
        self.bytes.capacity() + self.offsets.capacity() * size_of::<u32>()
    }

    fn add_to(&self, sizes: &mut Sizes) {
        sizes.payload += self.bytes.len();
        sizes.heap += self.heap_bytes();
        sizes.longest = sizes.longest.max(self.bytes.len());
    }

    fn remove_from(&self, sizes: &mut Sizes) {
        sizes.payload -= self.bytes.len();
        sizes.heap -= self.heap_bytes();
    }
}

pub(super) fn read_record<'a>(from: &mut &'a [u8]) -> Option<Record<'a>> {
    Some((read_bytes(from)?, read_bytes(from)?))
}

/// The map. Its ranges include `from` and exclude `to`.
#[derive(Debug, Default)]
pub(crate) struct Records {
    blocks: VecDeque<Block>,
    pub(super) sizes: Sizes,
    pub(super) node_sizes: NodeSizes,
}

/// A copy has no spare capacity, so its sizes differ.
impl Clone for Records {
    fn clone(&self) -> Self {
        let (blocks, mut sizes) = (self.blocks.clone(), Sizes::default());
        blocks.iter().for_each(|block| block.add_to(&mut sizes));
        Self {
            blocks,
            sizes,
            node_sizes: self.node_sizes,
        }
    }
}

impl Records {
    fn block_bytes(&self) -> usize {
        self.node_sizes.block_bytes.into()
    }

    pub fn count_blocks(&self) -> usize {
        self.blocks.len()
    }

    pub(super) fn block(&self, index: usize) -> &[u8] {
        &self.blocks[index].bytes
    }

    pub(super) fn bytes(&self) -> usize {
        self.blocks.capacity() * size_of::<Block>()
            + self.blocks.len() * MALLOC_BYTES
            + self.sizes.heap
    }

    /// The block that a key belongs to, and the number of smaller keys in it.
    fn locate(&self, key: &[u8]) -> (usize, usize) {
        let precedes = |block: &Block| block.key(0) <= key;
        // A stream is used mostly at its two ends.
        let index = match self.blocks.back() {
            None => return (0, 0),
            Some(last) if precedes(last) => self.blocks.len() - 1,
            _ if !self.blocks.get(1).is_some_and(precedes) => 0,
            _ => self.blocks.partition_point(precedes) - 1,
        };
        let block = &self.blocks[index];
        (
            index,
            block
                .offsets
                .partition_point(|offset| block.key(*offset) < key),
        )
    }

    pub fn get(&self, key: &[u8]) -> Option<&[u8]> {
        let (index, at) = self.locate(key);
        let (found, value) = self
            .blocks
            .get(index)
            .filter(|block| at < block.len())?
            .record(at);
        (found == key).then_some(value)
    }

    /// The blocks of a range, each with its part of the range.
    fn spans(
        &self,
        from: &[u8],
        to: &[u8],
    ) -> impl DoubleEndedIterator<Item = (usize, Range<usize>)> + use<'_> {
        let (start, end) = (self.locate(from), self.locate(to.max(from)));
        (start.0..self.blocks.len().min(end.0 + 1)).map(move |index| {
            let first = if index == start.0 { start.1 } else { 0 };
            let last = if index == end.0 {
                end.1
            } else {
                self.blocks[index].len()
            };
            (index, first..last)
        })
    }

    pub fn range(
        &self,
        from: &[u8],
        to: &[u8],
    ) -> impl DoubleEndedIterator<Item = Record<'_>> + use<'_> {
        self.spans(from, to)
            .flat_map(move |(index, span)| span.map(move |at| self.blocks[index].record(at)))
    }

    /// The number of records in a range, in time linear in its blocks.
    pub fn count(&self, from: &[u8], to: &[u8]) -> usize {
        self.spans(from, to).map(|(_, span)| span.len()).sum()
    }

    fn update<T>(&mut self, index: usize, change: impl FnOnce(&mut Block) -> T) -> T {
        let block = &mut self.blocks[index];
        block.remove_from(&mut self.sizes);
        let result = change(block);
        block.add_to(&mut self.sizes);
        result
    }

    pub(super) fn insert(&mut self, key: &[u8], value: &[u8]) {
        let (mut index, mut at) = self.locate(key);
        let block = self.blocks.get(index);
        let replaced = usize::from(block.is_some_and(|it| at < it.len() && it.record(at).0 == key));
        // Appends leave full blocks behind, where a split would leave half-empty ones.
        if block.is_none_or(|it| {
            at == it.len() && it.bytes.len() + key.len() + value.len() + 4 > self.block_bytes()
        }) {
            if block.is_some() {
                self.update(index, Block::shrink);
                (index, at) = (index + 1, 0);
            }
            self.blocks.insert(index, Block::default());
        }
        self.update(index, |block| {
            block.splice(at..at + replaced, Some((key, value)))
        });
        self.split(index);
    }

    fn split(&mut self, index: usize) {
        while self.blocks[index].bytes.len() > self.block_bytes() && self.blocks[index].len() > 1 {
            let right = self.update(index, |block| block.split_off(block.len() / 2));
            right.add_to(&mut self.sizes);
            self.blocks.insert(index + 1, right);
            self.split(index + 1);
        }
    }

    pub(super) fn remove(&mut self, from: &[u8], to: &[u8]) {
        let mut emptied: Option<Range<usize>> = None;
        for (index, span) in Vec::from_iter(self.spans(from, to)) {
            if span.len() == self.blocks[index].len() {
                emptied.get_or_insert(index..index).end = index + 1;
            } else if !span.is_empty() {
                self.update(index, |block| block.splice(span, None));
            }
        }
        if let Some(emptied) = emptied {
            self.remove_blocks(emptied);
        }
    }

    pub(super) fn remove_blocks(&mut self, range: Range<usize>) {
        for block in self.blocks.drain(range) {
            block.remove_from(&mut self.sizes);
        }
        if let Some(capacity) = shrunk(self.blocks.len(), self.blocks.capacity() / 2) {
            self.blocks.shrink_to(capacity);
        }
    }

    /// Replaces a block of up to `max_bytes` by a copy of the same capacity, and returns the original.
    pub(super) fn reallocate(&mut self, index: usize, max_bytes: usize) -> Option<Box<[u8]>> {
        let bytes = Some(&mut self.blocks[index].bytes).filter(|it| it.capacity() <= max_bytes)?;
        let mut copy = Vec::with_capacity(bytes.capacity());
        copy.extend_from_slice(bytes);
        Some(std::mem::replace(bytes, copy).into())
    }

    /// Encodes the records from a key on, until `out` has `max_bytes`. Returns the next key.
    pub(super) fn encode_from(
        &self,
        from: &[u8],
        max_bytes: usize,
        out: &mut Vec<u8>,
    ) -> Option<Vec<u8>> {
        let (index, mut at) = self.locate(from);
        for block in self.blocks.range(index..) {
            if out.len() >= max_bytes {
                return Some(block.key(0).to_vec());
            }
            out.extend_from_slice(&block.bytes[block.offset(std::mem::take(&mut at))..]);
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn it_behaves_like_an_ordered_map_and_accounts_for_its_memory() {
        let mut random = fastrand::Rng::with_seed(1);
        let mut records = Records {
            node_sizes: NodeSizes::SMALL,
            ..Records::default()
        };
        let mut model = BTreeMap::new();
        for _ in 0..10_000 {
            let (from, to) = ([random.u8(..200)], [random.u8(..200)]);
            if random.u8(..30) == 0 {
                records.remove(&from, &to);
                model.retain(|key, _| !(from..to).contains(key));
            } else {
                let value = vec![to[0]; random.choice([0, 9, 9, 9, 40, 300]).unwrap()];
                records.insert(&to, &value);
                model.insert(to, value);
            }
            let expected = model
                .range(from..to.max(from))
                .map(|(key, value)| (&key[..], &value[..]));
            assert_eq!(records.count(&from, &to), expected.clone().count());
            assert!(records.range(&from, &to).rev().eq(expected.rev()));
            assert_eq!(records.get(&from), model.get(&from).map(Vec::as_slice));
        }
        for mut records in [records.clone(), records] {
            records.remove(&[], &[255]);
            assert_eq!((records.sizes.payload, records.sizes.heap), (0, 0));
        }
    }
}
