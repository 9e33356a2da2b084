//! A counted B+ tree in the store: the order of one sorted set or list.
//!
//! A page is a sorted list of slots: members in a leaf, and elsewhere subtrees with their sizes. A
//! search by key or by rank therefore reads one page per level. It uses only point reads, because
//! an iterator at the head of a queue would step over the deletion of every popped member.
//!
//! Pages are never merged; an empty one is freed. The caller stores the root.

use std::ops::Range;

use bytes::Bytes;
use quorate_store::{Read, StateError};

use super::buffer::WriteBuffer;
use super::codec::{Decoder, put_bytes, put_varint};

/// A larger page is split. Every update rewrites its path, and the row cache takes up to 1 KiB.
const PAGE_BYTES: usize = 768;
/// A page with fewer slots is not split, so that long names still give a tree that branches.
const MIN_SPLIT_SLOTS: usize = 4;
const SCORE_BYTES: usize = 8;
const SIGN: u64 = 1 << 63;

type Result<T> = std::result::Result<T, StateError>;

/// A score and a name. The elements of a list all have the score 0.
pub type Member = (f64, Bytes);

/// The key of a member. Keys sort as bytes in the order of scores, and then of names.
pub fn member_key(score: f64, name: &[u8]) -> Vec<u8> {
    // Adding zero turns -0 into 0.
    let bits = (score + 0.0).to_bits();
    let ordered = if bits & SIGN == 0 { bits | SIGN } else { !bits };
    [&ordered.to_be_bytes(), name].concat()
}

fn split_key(key: &[u8]) -> (f64, &[u8]) {
    let (score, name) = key.split_first_chunk().expect("`decode` checks the length");
    let ordered = u64::from_be_bytes(*score);
    let bits = if ordered & SIGN == 0 {
        !ordered
    } else {
        ordered ^ SIGN
    };
    (f64::from_bits(bits), name)
}

/// The error for a damaged index. It does not reveal the key.
pub fn damaged() -> StateError {
    StateError::Corrupt("the index of a collection does not match its rows".to_owned())
}

#[derive(Clone, Copy)]
struct Slot<'a> {
    /// A member's key, or a lower bound of a subtree's keys. The first bound of a page is unused.
    key: &'a [u8],
    /// The number of the subtree's page; 0 for a member.
    page: u64,
    count: usize,
}

impl<'a> Slot<'a> {
    const UNUSED_BOUND: &'static [u8] = &[0; SCORE_BYTES];

    fn member(key: &'a [u8]) -> Self {
        Self {
            key,
            page: 0,
            count: 1,
        }
    }

    fn is_member(&self) -> bool {
        self.page == 0
    }
}

fn is_leaf(slots: &[Slot<'_>]) -> bool {
    slots.first().is_none_or(Slot::is_member)
}

fn total(slots: &[Slot<'_>]) -> usize {
    slots.iter().map(|slot| slot.count).sum()
}

fn encode(slots: &[Slot<'_>]) -> Vec<u8> {
    let mut page = Vec::with_capacity(slots.iter().map(|slot| slot.key.len() + 6).sum());
    for slot in slots {
        put_bytes(&mut page, slot.key);
        put_varint(&mut page, slot.page);
        if !slot.is_member() {
            put_varint(&mut page, slot.count as u64);
        }
    }
    page
}

fn decode(page: &[u8]) -> Result<Vec<Slot<'_>>> {
    fn slot<'a>(input: &mut Decoder<'a>) -> Option<Slot<'a>> {
        let key = input.slice().filter(|key| key.len() >= SCORE_BYTES)?;
        let page = input.varint()?;
        let count = if page == 0 { 1 } else { input.varint()? };
        Some(Slot { key, page, count })
    }
    let mut input = Decoder::new(page);
    let mut slots = Vec::with_capacity(PAGE_BYTES / SCORE_BYTES);
    while input.remaining() > 0 {
        slots.push(slot(&mut input).ok_or_else(damaged)?);
    }
    Ok(slots)
}

/// The two halves of a page, with a lower bound of the second.
type Halves<'a> = ([Vec<Slot<'a>>; 2], &'a [u8]);

/// Splits a page if it is too large.
fn split(page: &[u8]) -> Result<Option<Halves<'_>>> {
    if page.len() <= PAGE_BYTES {
        return Ok(None);
    }
    let mut lower = decode(page)?;
    if lower.len() < MIN_SPLIT_SLOTS {
        return Ok(None);
    }
    let mut upper = lower.split_off(lower.len() / 2);
    let bound = if is_leaf(&lower) {
        let (last, first) = (lower[lower.len() - 1].key, upper[0].key);
        let common = last.iter().zip(first).take_while(|(a, b)| a == b).count();
        first
            .get(..SCORE_BYTES.max(common + 1))
            .ok_or_else(damaged)?
    } else {
        std::mem::replace(&mut upper[0].key, Slot::UNUSED_BOUND)
    };
    Ok(Some(([lower, upper], bound)))
}

/// A tree. The storage keys of its pages are `prefix` and their number.
#[derive(Clone, Debug, Default)]
pub struct RankTree {
    pub prefix: Bytes,
    pub root: Bytes,
    /// The highest page number that was used.
    pub last_page: u64,
}

impl RankTree {
    /// A tree of one page, for reading a few members that have no stored tree.
    pub fn of(mut keys: Vec<Vec<u8>>) -> Self {
        keys.sort_unstable();
        let slots: Vec<_> = keys.iter().map(|key| Slot::member(key)).collect();
        Self {
            root: encode(&slots).into(),
            ..Self::default()
        }
    }

    pub fn count(&self) -> Result<usize> {
        Ok(total(&decode(&self.root)?))
    }

    /// The number of leading members for which `is_before` holds.
    pub fn rank<S: Read>(
        &self,
        buffer: &WriteBuffer<S>,
        is_before: &dyn Fn(&[u8], f64) -> bool,
    ) -> Result<usize> {
        let is_before = |slot: &Slot<'_>| {
            let (score, name) = split_key(slot.key);
            is_before(name, score)
        };
        let mut page = self.root.clone();
        let mut rank = 0;
        loop {
            let slots = decode(&page)?;
            if is_leaf(&slots) {
                return Ok(rank + slots.partition_point(is_before));
            }
            let at = slots[1..].partition_point(is_before);
            rank += total(&slots[..at]);
            page = self.read(buffer, slots[at].page)?;
        }
    }

    /// The members with these ranks, in order.
    pub fn members<S: Read>(
        &self,
        buffer: &WriteBuffer<S>,
        ranks: Range<usize>,
    ) -> Result<Vec<Member>> {
        let mut members = Vec::new();
        self.collect(buffer, &self.root, ranks, &mut members)?;
        Ok(members)
    }

    fn collect<S: Read>(
        &self,
        buffer: &WriteBuffer<S>,
        page: &Bytes,
        ranks: Range<usize>,
        members: &mut Vec<Member>,
    ) -> Result<()> {
        let mut end = 0;
        for slot in decode(page)? {
            let first = end;
            end += slot.count;
            if end <= ranks.start || ranks.end <= first {
                continue;
            }
            if slot.is_member() {
                let (score, name) = split_key(slot.key);
                members.push((score, page.slice_ref(name)));
            } else {
                let ranks = ranks.start.saturating_sub(first)..ranks.end - first;
                self.collect(buffer, &self.read(buffer, slot.page)?, ranks, members)?;
            }
        }
        Ok(())
    }

    /// Adds a member that is absent, or removes one that is present.
    pub fn update<S: Read>(
        &mut self,
        buffer: &mut WriteBuffer<S>,
        key: &[u8],
        adds: bool,
    ) -> Result<()> {
        let root = self.updated(buffer, &self.root.clone(), key, adds)?;
        self.root = match split(&root)? {
            Some((halves, bound)) => {
                let numbers = [self.allocate(), self.allocate()];
                encode(&self.write_halves(buffer, halves, [Slot::UNUSED_BOUND, bound], numbers))
            }
            None => root,
        }
        .into();
        while let Some(number) = only_subtree(&self.root)? {
            self.root = self.read(buffer, number)?;
            buffer.write_in_scope(self.page_key(number), None);
        }
        Ok(())
    }

    /// Removes all members without reading them.
    pub fn clear<S: Read>(&mut self, buffer: &mut WriteBuffer<S>) {
        buffer.delete_range_in_scope(self.page_key(0), self.page_key(self.last_page + 1));
        self.root = Bytes::new();
    }

    /// Writes the pages below a page, and returns its new contents.
    fn updated<S: Read>(
        &mut self,
        buffer: &mut WriteBuffer<S>,
        page: &[u8],
        key: &[u8],
        adds: bool,
    ) -> Result<Vec<u8>> {
        let mut slots = decode(page)?;
        if is_leaf(&slots) {
            match (slots.binary_search_by(|slot| slot.key.cmp(key)), adds) {
                (Err(at), true) => slots.insert(at, Slot::member(key)),
                (Ok(at), false) => _ = slots.remove(at),
                _ => return Err(damaged()),
            }
            return Ok(encode(&slots));
        }
        let at = slots[1..].partition_point(|slot| slot.key <= key);
        let slot = slots[at];
        let child = self.read(buffer, slot.page)?;
        let child = Bytes::from(self.updated(buffer, &child, key, adds)?);
        if child.is_empty() {
            buffer.write_in_scope(self.page_key(slot.page), None);
            slots.remove(at);
        } else if let Some((halves, bound)) = split(&child)? {
            let numbers = [slot.page, self.allocate()];
            let [lower, upper] = self.write_halves(buffer, halves, [slot.key, bound], numbers);
            slots[at] = lower;
            slots.insert(at + 1, upper);
        } else {
            buffer.write_in_scope(self.page_key(slot.page), Some(child.clone()));
            slots[at].count = if adds { slot.count + 1 } else { slot.count - 1 };
        }
        Ok(encode(&slots))
    }

    /// Writes two pages, and returns the slots for their parent.
    fn write_halves<'a, S: Read>(
        &self,
        buffer: &mut WriteBuffer<S>,
        halves: [Vec<Slot<'_>>; 2],
        bounds: [&'a [u8]; 2],
        numbers: [u64; 2],
    ) -> [Slot<'a>; 2] {
        [0, 1].map(|half| {
            let page = encode(&halves[half]).into();
            buffer.write_in_scope(self.page_key(numbers[half]), Some(page));
            Slot {
                key: bounds[half],
                page: numbers[half],
                count: total(&halves[half]),
            }
        })
    }

    fn allocate(&mut self) -> u64 {
        self.last_page += 1;
        self.last_page
    }

    fn read<S: Read>(&self, buffer: &WriteBuffer<S>, number: u64) -> Result<Bytes> {
        buffer.get(&self.page_key(number))?.ok_or_else(damaged)
    }

    fn page_key(&self, number: u64) -> Bytes {
        [&self.prefix[..], &number.to_be_bytes()].concat().into()
    }
}

fn only_subtree(page: &[u8]) -> Result<Option<u64>> {
    Ok(match decode(page)?[..] {
        [only] if !only.is_member() => Some(only.page),
        _ => None,
    })
}
