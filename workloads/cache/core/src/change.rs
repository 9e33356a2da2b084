//! The Cache's replication journal: an in-memory buffer of keyspace changes, encoded as one frame per request. It records
//! effects, not commands, so a snapshot of an entry followed by the later changes gives the same state on a replica.

use std::ops::Range;

use thiserror::Error;

use crate::Millis;
use crate::aof::LogBuffer;
pub use crate::collection::{Derivation, Edit};
use crate::encoding::{read_byte, read_bytes, read_varint, write_bytes, write_varint};
use crate::memory::{Entry, Kind};
use crate::slot::{self, SLOTS, Slots};

/// One change to the keyspace.
#[derive(Clone, Debug, PartialEq)]
pub enum Change<'a> {
    /// Creates or replaces an entry.
    Put {
        database: u8,
        key: &'a [u8],
        /// The value's type.
        kind: Kind,
        /// When it expires.
        expires: Option<Millis>,
        value: &'a [u8],
    },
    /// Deletes an entry.
    Delete { database: u8, key: &'a [u8] },
    /// Sets or clears an entry's expiry.
    Expire {
        database: u8,
        key: &'a [u8],
        /// When it expires.
        expires: Option<Millis>,
    },
    /// Replaces a range of a value. A replica that does not have the entry yet ignores it, and gets the entry in the snapshot.
    Splice {
        database: u8,
        key: &'a [u8],
        /// The start of the range. A gap after the end of the value is filled with zeros.
        offset: usize,
        /// The length of the range.
        removed: usize,
        /// The replacement.
        bytes: &'a [u8],
    },
    /// Changes a collection. A replica that lacks the entry ignores it.
    Edit {
        database: u8,
        key: &'a [u8],
        /// The change.
        edit: Edit<'a>,
    },
    /// Moves a value to the receiver's tier, or deletes it if that is not possible.
    Demote { database: u8, key: &'a [u8] },
    /// Copies or renames a large collection, in a shard only within its slot. A
    /// replica that lacks the source only deletes the target, and gets it in the snapshot.
    Copy {
        /// The target's database.
        database: u8,
        /// The source's database. In a shard it is the same.
        from_database: u8,
        /// The source's key.
        from: &'a [u8],
        /// The target's key.
        key: &'a [u8],
        /// Whether the source is deleted.
        is_move: bool,
    },
    /// Replaces a key by a set or sorted set that the receiver computes from other keys, in a
    /// shard only from its slot. It is as complete as they are.
    Derive {
        database: u8,
        key: &'a [u8],
        derivation: Derivation<'a>,
    },
    /// Empties a database.
    Flush { database: u8 },
    /// Deletes all keys in some slots.
    Drop { slots: Slots },
    /// Exchanges the keys of two databases.
    Swap { first: u8, second: u8 },
    /// Sets all function libraries.
    Libraries {
        /// Each one's source code, after its length.
        packed: &'a [u8],
        policy: LibraryPolicy,
    },
}

/// What happens to the function libraries that the receiver has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LibraryPolicy {
    Replace,
    /// The change applies only if there are none. A new shard gets them in this way with its first slots.
    IfNone,
}

/// The number of a database after a swap.
pub(crate) fn swapped(database: u8, first: u8, second: u8) -> u8 {
    match database {
        _ if database == first => second,
        _ if database == second => first,
        _ => database,
    }
}

/// A frame or change that cannot be decoded or applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("corrupt replication frame")]
pub struct CorruptFrame;

const PUT: u8 = 0;
const DELETE: u8 = 1;
const EXPIRE: u8 = 2;
const SPLICE: u8 = 3;
const FLUSH: u8 = 4;
const DROP: u8 = 5;
const EDIT: u8 = 6;
const DEMOTE: u8 = 7;
const COPY: u8 = 8;
const COPY_ACROSS_DATABASES: u8 = 9;
const DERIVE: u8 = 10;
const SWAP: u8 = 14;
const LIBRARIES: u8 = 15;

/// The size of a frame's length prefix.
const HEADER_LEN: usize = 4;
/// The buffer capacity that survives [`Journal::clear`].
const RETAINED_CAPACITY: usize = 512 << 10;

/// A buffer of changes in execution order. The changes of one request form one frame.
#[derive(Clone, Debug, Default)]
pub struct Journal {
    is_enabled: bool,
    /// Whether it records for this member's disk only, and not for replicas.
    is_local: bool,
    bytes: Vec<u8>,
    /// The start of the open frame.
    open: Option<usize>,
    /// The bytes of the open frame that are deletions.
    deleted: usize,
    /// The changed slots, with duplicates.
    touched: Vec<u16>,
    /// The append-only log. It gets the frames when the journal is cleared.
    pub(crate) log: Option<Box<LogBuffer>>,
}

/// A position to which a journal can be truncated.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct JournalMark {
    length: usize,
    open: Option<usize>,
    deleted: usize,
}

impl Journal {
    pub(crate) fn new(is_enabled: bool) -> Self {
        Self {
            is_enabled,
            ..Self::default()
        }
    }

    /// A journal for the log or a snapshot of a standalone member.
    pub(crate) fn local() -> Self {
        Self {
            is_local: true,
            ..Self::new(true)
        }
    }

    /// Whether changes are recorded for this member's disk only.
    pub(crate) fn is_saving(&self) -> bool {
        self.is_enabled && self.is_local
    }

    /// Whether changes are recorded for replicas or a log, which limits the size of a frame.
    pub(crate) fn is_replicated(&self) -> bool {
        self.is_enabled && (!self.is_local || self.log.is_some())
    }

    /// A journal that appends to existing bytes.
    pub(crate) fn appending_to(bytes: Vec<u8>) -> Self {
        Self {
            is_enabled: true,
            bytes,
            ..Self::default()
        }
    }

    pub(crate) fn into_bytes(self) -> Vec<u8> {
        self.bytes
    }

    /// All frames since it was cleared.
    pub fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// The slots changed since it was cleared, with duplicates.
    pub fn touched(&self) -> &[u16] {
        &self.touched
    }

    /// Whether changes are recorded.
    pub(crate) fn is_enabled(&self) -> bool {
        self.is_enabled
    }

    /// The size of the open frame, excluding deletions.
    pub(crate) fn written(&self) -> usize {
        let length = self.open.map_or(0, |start| self.bytes.len() - start);
        length - self.deleted
    }

    /// The size of the deletions in the open frame.
    pub(crate) fn deleted(&self) -> usize {
        self.deleted
    }

    /// [`Journal::touch`] for many slots. It deduplicates, because a transaction can repeat it without limit.
    fn touch_all(&mut self, slots: impl Iterator<Item = u16>) {
        if !self.is_enabled {
            return;
        }
        if self.touched.len() > 4 * usize::from(SLOTS) {
            self.touched.sort_unstable();
            self.touched.dedup();
        }
        slots.for_each(|slot| self.touch(slot));
    }

    /// Marks a slot as changed.
    #[inline]
    pub(crate) fn touch(&mut self, slot: u16) {
        if self.is_enabled {
            self.touched.push(slot);
        }
    }

    /// Logs a frame that was applied while the journal was paused.
    pub(crate) fn log_applied(&mut self, Frame(frame): Frame<'_>) {
        if let Some(log) = &mut self.log {
            log.append(&(frame.len() as u32).to_le_bytes());
            log.append(frame);
        }
    }

    /// Moves all frames to the log, or discards them if there is none.
    pub fn clear(&mut self) {
        assert!(self.open.is_none(), "an open frame would corrupt the log");
        if let Some(log) = &mut self.log {
            log.append(&self.bytes);
        }
        self.bytes.clear();
        // Release the capacity that a large value needed.
        self.bytes.shrink_to(RETAINED_CAPACITY);
        self.touched.clear();
        self.touched.shrink_to(RETAINED_CAPACITY / 8);
    }

    /// Ends the frame of a request, if it changed anything.
    pub(crate) fn end_frame(&mut self) {
        if let Some(start) = self.open.take() {
            let length = (self.bytes.len() - start - HEADER_LEN) as u32;
            self.bytes[start..start + HEADER_LEN].copy_from_slice(&length.to_le_bytes());
            self.deleted = 0;
        }
    }

    /// Stops recording, for example while a replica applies frames. Returns the previous state.
    pub(crate) fn pause(&mut self) -> bool {
        std::mem::replace(&mut self.is_enabled, false)
    }

    pub(crate) fn resume(&mut self, was_enabled: bool) {
        self.is_enabled = was_enabled;
    }

    /// Starts a change and returns the buffer; `None` if recording is off.
    fn begin(&mut self, tag: u8, database: u8) -> Option<&mut Vec<u8>> {
        if !self.is_enabled {
            return None;
        }
        if self.open.is_none() {
            self.open = Some(self.bytes.len());
            self.bytes.extend_from_slice(&[0; HEADER_LEN]);
        }
        self.bytes.push(tag | database << 4);
        Some(&mut self.bytes)
    }

    pub(crate) fn mark(&self) -> JournalMark {
        JournalMark {
            length: self.bytes.len(),
            open: self.open,
            deleted: self.deleted,
        }
    }

    /// Discards the changes since a mark of the same request.
    pub(crate) fn truncate(&mut self, mark: JournalMark) {
        self.bytes.truncate(mark.length);
        (self.open, self.deleted) = (mark.open, mark.deleted);
    }

    pub(crate) fn edit(&mut self, database: u8, key: &[u8], edit: Edit<'_>) {
        if let Some(out) = self.begin(EDIT, database) {
            write_bytes(out, key);
            edit.encode(out);
        }
    }

    /// Each key is given as its database and name.
    pub(crate) fn copy_key(
        &mut self,
        (from_database, from): (u8, &[u8]),
        (database, to): (u8, &[u8]),
        is_move: bool,
    ) {
        let tag = if from_database == database {
            COPY
        } else {
            COPY_ACROSS_DATABASES
        };
        if let Some(out) = self.begin(tag, database) {
            if tag == COPY_ACROSS_DATABASES {
                out.push(from_database);
            }
            write_bytes(out, from);
            write_bytes(out, to);
            out.push(is_move.into());
        }
    }

    pub(crate) fn derive(&mut self, database: u8, key: &[u8], derivation: &Derivation<'_>) {
        if let Some(out) = self.begin(DERIVE, database) {
            write_bytes(out, key);
            derivation.encode(out);
        }
    }

    pub(crate) fn put(&mut self, entry: Entry<'_>) {
        if self.is_enabled {
            self.put_value(entry, entry.value());
        }
    }

    /// Records an entry whose value is stored elsewhere.
    pub(crate) fn put_value(&mut self, entry: Entry<'_>, value: &[u8]) {
        if let Some(out) = self.begin(PUT, entry.database()) {
            write_bytes(out, entry.key());
            out.push(entry.kind().bits());
            write_expiry(out, entry.expires());
            write_bytes(out, value);
        }
    }

    pub(crate) fn delete(&mut self, database: u8, key: &[u8]) {
        self.remove(DELETE, database, key);
    }

    pub(crate) fn demote(&mut self, database: u8, key: &[u8]) {
        self.remove(DEMOTE, database, key);
    }

    fn remove(&mut self, tag: u8, database: u8, key: &[u8]) {
        let before = self.bytes.len();
        if let Some(out) = self.begin(tag, database) {
            write_bytes(out, key);
            self.deleted += self.bytes.len() - before;
        }
    }

    pub(crate) fn expire(&mut self, database: u8, key: &[u8], expires: Option<Millis>) {
        if let Some(out) = self.begin(EXPIRE, database) {
            write_bytes(out, key);
            write_expiry(out, expires);
        }
    }

    pub(crate) fn splice(&mut self, database: u8, key: &[u8], range: &Range<usize>, bytes: &[u8]) {
        if let Some(out) = self.begin(SPLICE, database) {
            write_bytes(out, key);
            write_varint(out, range.start as u64);
            write_varint(out, range.len() as u64);
            write_bytes(out, bytes);
        }
    }

    /// Appends an already encoded change.
    fn copy(&mut self, raw: &[u8]) {
        if let (Some((tag, rest)), true) = (raw.split_first(), self.is_enabled) {
            self.begin(tag & 0x0f, tag >> 4);
            self.bytes.extend_from_slice(rest);
        }
    }

    pub(crate) fn flush(&mut self, database: u8) {
        self.begin(FLUSH, database);
        self.touch_all(0..SLOTS);
    }

    pub(crate) fn swap(&mut self, first: u8, second: u8) {
        if let Some(out) = self.begin(SWAP, first) {
            out.push(second);
        }
        self.touch_all(0..SLOTS);
    }

    /// It changes no slot, because every snapshot starts with the libraries.
    pub(crate) fn libraries(&mut self, packed: &[u8], policy: LibraryPolicy) {
        if let Some(out) = self.begin(LIBRARIES, 0) {
            write_bytes(out, packed);
            out.push((policy == LibraryPolicy::IfNone).into());
        }
    }

    pub(crate) fn drop_slots(&mut self, slots: &Slots) {
        self.record_drop(slots);
        self.touch_all(slots.iter());
    }

    /// Like [`Self::drop_slots`], for a journal whose changed slots are not needed.
    pub(crate) fn record_drop(&mut self, slots: &Slots) {
        if let Some(out) = self.begin(DROP, 0) {
            write_varint(out, slots.ranges().count() as u64);
            for range in slots.ranges() {
                write_varint(out, range.start.into());
                write_varint(out, range.end.into());
            }
        }
    }
}

fn write_expiry(out: &mut Vec<u8>, expires: Option<Millis>) {
    write_varint(out, expires.unwrap_or(0));
}

/// The changes of one request, or a part of a snapshot. A frame is applied atomically.
#[derive(Clone, Copy, Debug)]
pub struct Frame<'a>(&'a [u8]);

impl<'a> Frame<'a> {
    /// Decodes the changes in order.
    pub fn changes(self) -> impl Iterator<Item = Result<Change<'a>, CorruptFrame>> {
        let mut rest = self.0;
        std::iter::from_fn(move || {
            if rest.is_empty() {
                return None;
            }
            let change = read_change(&mut rest).ok_or(CorruptFrame);
            if change.is_err() {
                rest = &[];
            }
            Some(change)
        })
    }
}

/// An iterator over the complete frames of a byte stream.
#[derive(Clone, Debug)]
pub struct Frames<'a>(&'a [u8]);

/// Iterates over the complete frames at the start of these bytes.
pub fn frames(bytes: &[u8]) -> Frames<'_> {
    Frames(bytes)
}

impl<'a> Frames<'a> {
    /// The bytes after the last returned frame.
    pub fn rest(&self) -> &'a [u8] {
        self.0
    }
}

impl<'a> Iterator for Frames<'a> {
    type Item = Frame<'a>;

    fn next(&mut self) -> Option<Frame<'a>> {
        let (head, rest) = self.0.split_first_chunk::<HEADER_LEN>()?;
        let (frame, rest) = rest.split_at_checked(u32::from_le_bytes(*head) as usize)?;
        self.0 = rest;
        Some(Frame(frame))
    }
}

/// The slots that these frames change, with duplicates.
pub(crate) fn touched_slots(bytes: &[u8]) -> Vec<u16> {
    let changes = frames(bytes).flat_map(Frame::changes).map_while(Result::ok);
    let mut touched = Vec::new();
    changes.for_each(|change| match change {
        Change::Put { key, .. }
        | Change::Delete { key, .. }
        | Change::Expire { key, .. }
        | Change::Edit { key, .. }
        | Change::Demote { key, .. }
        | Change::Copy { key, .. }
        | Change::Derive { key, .. }
        | Change::Splice { key, .. } => touched.push(slot::of(key)),
        Change::Flush { .. } | Change::Swap { .. } => touched.extend(0..SLOTS),
        Change::Libraries { .. } => {}
        Change::Drop { slots } => touched.extend(slots.iter()),
    });
    touched
}

/// Keeps only the changes to some slots, and optionally to the libraries. A flush becomes a drop of those slots.
pub(crate) fn filter_slots(bytes: &[u8], slots: &Slots, keeps_libraries: bool) -> Vec<u8> {
    let mut journal = Journal::new(true);
    for Frame(frame) in frames(bytes) {
        let mut rest = frame;
        while let (before, Some(change)) = (rest, read_change(&mut rest)) {
            let raw = &before[..before.len() - rest.len()];
            match change {
                Change::Put { key, .. }
                | Change::Delete { key, .. }
                | Change::Expire { key, .. }
                | Change::Edit { key, .. }
                | Change::Demote { key, .. }
                | Change::Copy { key, .. }
                | Change::Derive { key, .. }
                | Change::Splice { key, .. } => {
                    if slots.contains(slot::of(key)) {
                        journal.copy(raw);
                    }
                }
                Change::Flush { database: 0 } => journal.drop_slots(slots),
                // A shard has no keys in other databases.
                Change::Flush { .. } | Change::Swap { .. } => {}
                Change::Libraries { .. } if keeps_libraries => journal.copy(raw),
                Change::Libraries { .. } => {}
                Change::Drop { slots: dropped } => {
                    let both = dropped.intersection(slots);
                    if !both.is_empty() {
                        journal.drop_slots(&both);
                    }
                }
            }
        }
        journal.end_frame();
    }
    journal.into_bytes()
}

fn read_change<'a>(from: &mut &'a [u8]) -> Option<Change<'a>> {
    let tag = read_byte(from)?;
    let database = tag >> 4;
    Some(match tag & 0x0f {
        PUT => Change::Put {
            database,
            key: read_bytes(from)?,
            kind: Kind::from_bits(read_byte(from)?)?,
            expires: read_expiry(from)?,
            value: read_bytes(from)?,
        },
        DELETE => Change::Delete {
            database,
            key: read_bytes(from)?,
        },
        EXPIRE => Change::Expire {
            database,
            key: read_bytes(from)?,
            expires: read_expiry(from)?,
        },
        SPLICE => Change::Splice {
            database,
            key: read_bytes(from)?,
            offset: usize::try_from(read_varint(from)?).ok()?,
            removed: usize::try_from(read_varint(from)?).ok()?,
            bytes: read_bytes(from)?,
        },
        EDIT => Change::Edit {
            database,
            key: read_bytes(from)?,
            edit: Edit::decode(from)?,
        },
        DEMOTE => Change::Demote {
            database,
            key: read_bytes(from)?,
        },
        DERIVE => Change::Derive {
            database,
            key: read_bytes(from)?,
            derivation: Derivation::decode(from)?,
        },
        tag @ (COPY | COPY_ACROSS_DATABASES) => Change::Copy {
            database,
            from_database: if tag == COPY {
                database
            } else {
                read_byte(from)?
            },
            from: read_bytes(from)?,
            key: read_bytes(from)?,
            is_move: read_byte(from)? != 0,
        },
        SWAP => Change::Swap {
            first: database,
            second: read_byte(from)?,
        },
        LIBRARIES => Change::Libraries {
            packed: read_bytes(from)?,
            policy: match read_byte(from)? {
                0 => LibraryPolicy::Replace,
                _ => LibraryPolicy::IfNone,
            },
        },
        FLUSH => Change::Flush { database },
        DROP => Change::Drop {
            slots: read_slots(from)?,
        },
        _ => return None,
    })
}

fn read_expiry(from: &mut &[u8]) -> Option<Option<Millis>> {
    Some(Some(read_varint(from)?).filter(|at| *at != 0))
}

fn read_slots(from: &mut &[u8]) -> Option<Slots> {
    let mut slots = Slots::none();
    for _ in 0..read_varint(from)? {
        let (start, end) = (read_varint(from)?, read_varint(from)?);
        if start >= end || end > SLOTS.into() {
            return None;
        }
        slots.insert_range(start as u16..end as u16);
    }
    Some(slots)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_frame_groups_its_changes() {
        let mut journal = Journal::new(true);
        journal.delete(3, b"a");
        journal.expire(0, b"b", Some(1 << 40));
        journal.end_frame();
        journal.end_frame();
        journal.splice(0, b"c", &(300..301), b"xyz");
        journal.flush(9);
        let slots: Slots = [1, 2, 700].into_iter().collect();
        journal.drop_slots(&slots);
        journal.end_frame();
        let mut found = frames(journal.bytes());
        let changes = |frame: Frame<'_>| format!("{:?}", frame.changes().collect::<Vec<_>>());
        let first = found.next().map(changes).unwrap();
        assert!(
            first.contains("Delete") && first.contains("1099511627776"),
            "{first}"
        );
        let second: Vec<_> = found
            .next()
            .unwrap()
            .changes()
            .map(Result::unwrap)
            .collect();
        assert_eq!(
            second,
            [
                Change::Splice {
                    database: 0,
                    key: b"c",
                    offset: 300,
                    removed: 1,
                    bytes: b"xyz"
                },
                Change::Flush { database: 9 },
                Change::Drop { slots },
            ]
        );
        assert!(found.next().is_none() && found.rest().is_empty());
    }

    #[test]
    fn a_partial_frame_is_not_consumed() {
        let mut journal = Journal::new(true);
        journal.delete(0, b"a");
        journal.end_frame();
        let whole = journal.bytes().len();
        journal.delete(0, b"b");
        journal.end_frame();
        for end in whole..2 * whole {
            let mut found = frames(&journal.bytes()[..end]);
            assert_eq!(
                (found.by_ref().count(), found.rest().len()),
                (1, end - whole)
            );
        }
    }

    proptest! {
        #[test]
        fn no_bytes_make_it_panic(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
            let _ = Frame(&bytes).changes().count();
            let _ = frames(&bytes).map(|frame| frame.changes().count()).sum::<usize>();
        }
    }
}
