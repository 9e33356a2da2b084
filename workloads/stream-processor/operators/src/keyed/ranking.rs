//! A sorted multiset whose first items are read without a scan.
//!
//! The first `limit` items, the top, are part of their owner's record. If items can be retracted,
//! the others, the overflow, are details: once by position, and once by item to find the position.

use std::ops::Range;

use crate::codec::{decode_int, decode_slice, encode_int, encode_slice};
use crate::store::{Result, Space, Store, missing_entry};

const BY_POSITION: &[u8] = &[0];
const BY_ITEM: &[u8] = &[1];

#[derive(Clone, Copy)]
pub(super) struct RankingConfig<'a> {
    /// The prefix of the details.
    pub owner: &'a [u8],
    pub limit: u64,
    pub retractable: bool,
    /// The order of items with equal sort keys.
    pub newest_first: bool,
}

/// The effect of an insertion or a removal on the top.
pub(super) enum TopChange {
    Unchanged,
    /// The item entered or left the top. Holds the item that it displaced, or that replaced it.
    Changed(Option<Vec<u8>>),
}

#[derive(Clone, Default)]
pub(super) struct Ranking {
    /// Pairs of position and item, in order. A position is a sort key and a sequence number.
    top: Vec<u8>,
    overflow: i64,
    /// No position in the overflow is smaller. Scans start here, past deleted entries.
    overflow_start: Vec<u8>,
}

struct Slot<'a> {
    range: Range<usize>,
    position: &'a [u8],
    item: &'a [u8],
}

impl Ranking {
    pub fn decode(input: &mut &[u8]) -> Result<Self> {
        Ok(Self {
            top: decode_slice(input)?.to_vec(),
            overflow: decode_int(input)?,
            overflow_start: decode_slice(input)?.to_vec(),
        })
    }

    pub fn decode_or_empty(stored: Option<Vec<u8>>) -> Result<Self> {
        stored.map_or(Ok(Self::default()), |stored| Self::decode(&mut &stored[..]))
    }

    pub fn encode(&self, out: &mut Vec<u8>) {
        encode_slice(&self.top, out);
        encode_int(self.overflow, out);
        encode_slice(&self.overflow_start, out);
    }

    /// Stores this as the record of `key`.
    pub fn save(&self, key: &[u8], store: &mut Store<'_>) {
        if self.top.is_empty() {
            store.delete(Space::Records, key);
        } else {
            store.put_record(0, key, |out| self.encode(out));
        }
    }

    pub fn top(&self) -> Result<Vec<&[u8]>> {
        Ok(self.slots()?.iter().map(|slot| slot.item).collect())
    }

    pub fn contains(&self, item: &[u8], owner: &[u8], store: &mut Store<'_>) -> Result<bool> {
        Ok(self.top()?.contains(&item)
            || self.overflow > 0
                && store
                    .get(Space::Details, &[owner, BY_ITEM, item].concat())?
                    .is_some())
    }

    pub fn insert(
        &mut self,
        sort_key: Vec<u8>,
        item: &[u8],
        config: RankingConfig<'_>,
        store: &mut Store<'_>,
    ) -> Result<TopChange> {
        let (mut position, sequence) = (sort_key, store.next_sequence());
        encode_int(
            if config.newest_first {
                -sequence
            } else {
                sequence
            },
            &mut position,
        );
        let slots = self.slots()?;
        let rank = slots.partition_point(|slot| slot.position < &position[..]);
        if rank as u64 >= config.limit {
            self.push_overflow(&position, item, config, store)?;
            return Ok(TopChange::Unchanged);
        }
        let offset = slots
            .get(rank)
            .map_or(self.top.len(), |slot| slot.range.start);
        let mut displaced = None;
        if let Some(last) = slots.last().filter(|_| slots.len() as u64 >= config.limit) {
            let (start, position, item) =
                (last.range.start, last.position.to_vec(), last.item.to_vec());
            self.top.truncate(start);
            self.push_overflow(&position, &item, config, store)?;
            displaced = Some(item);
        }
        let following = self.top.split_off(offset);
        self.push_top(&position, item);
        self.top.extend(following);
        Ok(TopChange::Changed(displaced))
    }

    /// Removes the oldest of the items that equal `item`.
    pub fn remove(
        &mut self,
        item: &[u8],
        config: RankingConfig<'_>,
        store: &mut Store<'_>,
    ) -> Result<TopChange> {
        let mut equal = self.slots()?.into_iter().filter(|slot| slot.item == item);
        let oldest = if config.newest_first {
            equal.next_back()
        } else {
            equal.next()
        };
        let range = oldest.map(|slot| slot.range);
        drop(equal);
        if (range.is_none() || config.newest_first)
            && self.pop_overflow(item, config.newest_first, config, store)?
        {
            return Ok(TopChange::Unchanged);
        }
        let Some(range) = range else {
            return Ok(TopChange::Unchanged);
        };
        self.top.drain(range);
        if self.overflow == 0 {
            return Ok(TopChange::Changed(None));
        }
        let prefix = [config.owner, BY_POSITION].concat();
        let from = [&prefix[..], &self.overflow_start].concat();
        let (id, next) = store
            .scan(Space::Details, &from, &prefix, 1)?
            .pop()
            .ok_or_else(missing_entry)?;
        self.pop_overflow(&next, false, config, store)?;
        self.overflow_start = id[prefix.len()..].to_vec();
        self.push_top(&id[prefix.len()..], &next);
        Ok(TopChange::Changed(Some(next)))
    }

    fn slots(&self) -> Result<Vec<Slot<'_>>> {
        let (mut slots, mut rest) = (Vec::new(), &self.top[..]);
        while !rest.is_empty() {
            let start = self.top.len() - rest.len();
            let (position, item) = (decode_slice(&mut rest)?, decode_slice(&mut rest)?);
            slots.push(Slot {
                range: start..self.top.len() - rest.len(),
                position,
                item,
            });
        }
        Ok(slots)
    }

    fn push_top(&mut self, position: &[u8], item: &[u8]) {
        encode_slice(position, &mut self.top);
        encode_slice(item, &mut self.top);
    }

    fn push_overflow(
        &mut self,
        position: &[u8],
        item: &[u8],
        config: RankingConfig<'_>,
        store: &mut Store<'_>,
    ) -> Result {
        if !config.retractable {
            return Ok(());
        }
        if self.overflow == 0 || position < &self.overflow_start[..] {
            self.overflow_start = position.to_vec();
        }
        self.overflow += 1;
        store.put(
            Space::Details,
            &[config.owner, BY_POSITION, position].concat(),
            item,
        );
        let index = [config.owner, BY_ITEM, item].concat();
        let mut positions = store.get(Space::Details, &index)?.unwrap_or_default();
        encode_slice(position, &mut positions);
        store.put(Space::Details, &index, &positions);
        Ok(())
    }

    /// Removes the first or `last` occurrence of an item from the overflow, if it has one.
    fn pop_overflow(
        &mut self,
        item: &[u8],
        last: bool,
        config: RankingConfig<'_>,
        store: &mut Store<'_>,
    ) -> Result<bool> {
        if self.overflow == 0 {
            return Ok(false);
        }
        let index = [config.owner, BY_ITEM, item].concat();
        let Some(stored) = store.get(Space::Details, &index)? else {
            return Ok(false);
        };
        let (mut positions, mut rest) = (Vec::new(), &stored[..]);
        while !rest.is_empty() {
            positions.push(decode_slice(&mut rest)?);
        }
        let removed = if last {
            positions.iter().max()
        } else {
            positions.iter().min()
        };
        let removed = *removed.ok_or_else(missing_entry)?;
        store.delete(
            Space::Details,
            &[config.owner, BY_POSITION, removed].concat(),
        );
        let mut others = Vec::new();
        for position in positions.iter().filter(|position| **position != removed) {
            encode_slice(position, &mut others);
        }
        if others.is_empty() {
            store.delete(Space::Details, &index);
        } else {
            store.put(Space::Details, &index, &others);
        }
        self.overflow -= 1;
        Ok(true)
    }
}
