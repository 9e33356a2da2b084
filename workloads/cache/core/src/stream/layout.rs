//! The records of a stream. Replicas, snapshots and legacy `DUMP` payloads depend on this format.
//!
//! | Key | Value |
//! |---|---|
//! | 0 | [`Metadata`] |
//! | 1, group | [`Group`] |
//! | 2, group, consumer | [`Consumer`] |
//! | 3, group, ID | [`Pending`] |
//! | 4, group, consumer, ID | empty: an index of the pending entries by consumer |
//! | 5, ID | the entry's fields and values, each after its length |
//!
//! A name follows its length unless it ends the key. Numbers are big-endian. `RESTORE` can supply any records, so a value that is
//! too short reads as zero.

use super::StreamId;
use crate::Millis;
use crate::encoding::write_bytes;

pub(crate) const METADATA: &[u8] = &[0];

/// The common start of the keys of one kind of record.
pub(crate) struct Prefix(Vec<u8>);

/// The keys from the first up to, but not including, the second.
pub(crate) type KeyRange = (Vec<u8>, Vec<u8>);

impl Prefix {
    fn new(tag: u8, names: &[&[u8]]) -> Self {
        let mut bytes = Vec::with_capacity(64);
        bytes.push(tag);
        names.iter().for_each(|name| write_bytes(&mut bytes, name));
        Self(bytes)
    }

    pub fn groups() -> Self {
        Self::new(1, &[])
    }

    pub fn consumers(group: &[u8]) -> Self {
        Self::new(2, &[group])
    }

    /// The pending entries of a group, or of one of its consumers.
    pub fn pending(group: &[u8], consumer: Option<&[u8]>) -> Self {
        match consumer {
            None => Self::new(3, &[group]),
            Some(consumer) => Self::new(4, &[group, consumer]),
        }
    }

    pub fn consumer_index(group: &[u8]) -> Self {
        Self::new(4, &[group])
    }

    pub fn entries() -> Self {
        Self::new(5, &[])
    }

    pub fn name(mut self, name: &[u8]) -> Vec<u8> {
        self.0.extend_from_slice(name);
        self.0
    }

    pub fn id(self, id: StreamId) -> Vec<u8> {
        self.name(&id.0.to_be_bytes())
    }

    /// The IDs from `first` through `last`.
    pub fn ids(self, first: StreamId, last: StreamId) -> KeyRange {
        let end = [&self.0[..], &last.0.to_be_bytes(), &[0]].concat();
        (self.id(first), end)
    }

    pub fn only(self, name: &[u8]) -> KeyRange {
        let end = [&self.0[..], name, &[0]].concat();
        (self.name(name), end)
    }

    pub fn all(self) -> KeyRange {
        let last = self
            .0
            .iter()
            .rposition(|byte| *byte < u8::MAX)
            .expect("a tag is below 255");
        let mut end = self.0[..=last].to_vec();
        end[last] += 1;
        (self.0, end)
    }
}

fn take<const N: usize>(from: &mut &[u8]) -> [u8; N] {
    let Some((bytes, rest)) = from.split_first_chunk() else {
        return [0; N];
    };
    *from = rest;
    *bytes
}

fn take_number(from: &mut &[u8]) -> u64 {
    u64::from_be_bytes(take(from))
}

pub(super) fn take_id(from: &mut &[u8]) -> StreamId {
    StreamId(u128::from_be_bytes(take(from)))
}

/// The counters of a stream.
#[derive(Clone, Copy, Default)]
pub(crate) struct Metadata {
    pub last_id: StreamId,
    /// The highest ID that `XDEL` has removed.
    pub max_deleted_id: StreamId,
    pub length: u64,
    pub entries_added: u64,
}

impl Metadata {
    pub fn encode(&self) -> Vec<u8> {
        [
            &self.last_id.0.to_be_bytes()[..],
            &self.max_deleted_id.0.to_be_bytes(),
            &self.length.to_be_bytes(),
            &self.entries_added.to_be_bytes(),
        ]
        .concat()
    }

    pub(super) fn decode(mut bytes: &[u8]) -> Self {
        Self {
            last_id: take_id(&mut bytes),
            max_deleted_id: take_id(&mut bytes),
            length: take_number(&mut bytes),
            entries_added: take_number(&mut bytes),
        }
    }
}

/// The position of a consumer group.
#[derive(Clone, Copy)]
pub(crate) struct Group {
    pub last_delivered: StreamId,
    /// The number of entries ever added up to that ID, if it is known.
    pub entries_read: Option<u64>,
}

impl Group {
    pub fn encode(&self) -> Vec<u8> {
        [
            &self.last_delivered.0.to_be_bytes()[..],
            &self.entries_read.unwrap_or(u64::MAX).to_be_bytes(),
        ]
        .concat()
    }

    pub(super) fn decode(mut bytes: &[u8]) -> Self {
        Self {
            last_delivered: take_id(&mut bytes),
            entries_read: Some(take_number(&mut bytes)).filter(|count| *count < u64::MAX),
        }
    }
}

/// The times of a consumer.
#[derive(Clone, Copy)]
pub(crate) struct Consumer {
    pub seen_at: Millis,
    /// When it last got a pending entry. It is stored only if it differs from `seen_at`.
    pub active_at: Option<Millis>,
}

impl Consumer {
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = self.seen_at.to_be_bytes().to_vec();
        if self.active_at != Some(self.seen_at) {
            bytes.extend(self.active_at.unwrap_or(u64::MAX).to_be_bytes());
        }
        bytes
    }

    pub(super) fn decode(mut bytes: &[u8]) -> Self {
        let seen_at = take_number(&mut bytes);
        let active_at = if bytes.is_empty() {
            Some(seen_at)
        } else {
            Some(take_number(&mut bytes)).filter(|at| *at < u64::MAX)
        };
        Self { seen_at, active_at }
    }
}

/// An entry that was delivered and not yet acknowledged.
#[derive(Clone, Copy)]
pub(crate) struct Pending<'a> {
    pub delivered_at: Millis,
    pub deliveries: u64,
    pub consumer: &'a [u8],
}

impl<'a> Pending<'a> {
    pub fn encode(&self) -> Vec<u8> {
        [
            &self.delivered_at.to_be_bytes(),
            &self.deliveries.to_be_bytes(),
            self.consumer,
        ]
        .concat()
    }

    pub(super) fn decode(mut bytes: &'a [u8]) -> Self {
        Self {
            delivered_at: take_number(&mut bytes),
            deliveries: take_number(&mut bytes),
            consumer: bytes,
        }
    }

    pub fn idle(&self, now: Millis) -> i64 {
        now.saturating_sub(self.delivered_at) as i64
    }
}
