//! Append-only logs in the keyspace. Each shard of a DynamoDB stream is one.
//!
//! An append is an operation of a batch, so it commits with the change that it describes. Entries
//! are ordinary keys: they split, merge, move, expire and are backed up like all others.
//!
//! | After the log's prefix | Key |
//! |---|---|
//! | 0, position, previous position | an entry |
//! | 1 | the head, whose value is the last position |
//! | 2 | the seal; while it exists, appends fail |
//! | 3, subject | a slot, which has no value and only holds the intent of an append |
//!
//! # Invariants
//! - One range holds the *tail*: all future entries, the head, the seal and the slots.
//! - That range assigns a position from its version counter when it applies an append. An entry
//!   thus never appears behind a reader, and positions do not repeat after a restore.
//! - Appends with the same subject lock the same slot, so they enter the log in commit order.
//! - Each entry names the one before it, and the head names the last, also in a backup. A broken
//!   link therefore always means that an entry has expired or was trimmed.

use bytes::Bytes;

use crate::api::{Item, Operation, Page, Scan};
use crate::keys::{self, Class, dynamodb};
use crate::planted::planted;

const SECTION: [u8; 2] = [Class::DynamoDb as u8, dynamodb::CHANGELOGS];
const PREFIX_BYTES: usize = SECTION.len() + size_of::<u64>() + size_of::<u32>();

const ENTRY: u8 = 0;
const HEAD: u8 = 1;
const SEAL: u8 = 2;
const SLOT: u8 = 3;

/// An entry's place in its log. Positions increase, with gaps, and are above 0.
pub type Position = u64;

/// The keys of one log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Changelog([u8; PREFIX_BYTES]);

/// Consecutive entries of a log.
#[derive(Debug, PartialEq, Eq)]
pub struct LogPage {
    pub entries: Vec<(Position, Bytes)>,
    /// The `after` of the next read.
    pub after: Option<Position>,
    /// Whether the log had no later entry.
    pub is_at_head: bool,
}

/// The entry after the reader's position has expired or was trimmed.
#[derive(Debug, PartialEq, Eq)]
pub struct Trimmed;

impl Changelog {
    /// The log of a stream's shard. It exists without being created.
    pub fn new(stream: u64, shard: u32) -> Self {
        let prefix = [&SECTION[..], &stream.to_be_bytes(), &shard.to_be_bytes()].concat();
        Self::of(&prefix).expect("the prefix is complete")
    }

    /// The log that a key belongs to.
    pub fn of(key: &[u8]) -> Option<Self> {
        key.first_chunk()
            .filter(|_| keys::is_in_changelog(key))
            .map(|prefix| Self(*prefix))
    }

    /// Appends an entry. In a sealed log it fails like a condition.
    pub fn append(self, subject: &[u8], value: Bytes, expires_at_ms: Option<u64>) -> Operation {
        if planted!(AppendsNotOrderedBySubject) {
            return Operation::write(self.key(SLOT, &value), Some(value), expires_at_ms);
        }
        Operation::write(self.key(SLOT, subject), Some(value), expires_at_ms)
    }

    /// Refuses all appends that have not prepared yet. The head expires with the seal.
    pub fn seal(self, expires_at_ms: Option<u64>) -> Operation {
        Operation::write(self.seal_key(), Some(Bytes::new()), expires_at_ms)
    }

    /// A scan that finds nothing, but waits for each prepared append. After its last page, the log
    /// has all appends that had committed before it, and a sealed log is final.
    pub fn barrier(self) -> Scan {
        Scan {
            start: self.key(SLOT, &[]),
            end: keys::prefix_end(&self.0),
            reverse: false,
            max_items: 1,
            max_bytes: 1,
        }
    }

    /// The scan for [`Self::read`]. Without `after`, it starts at the oldest entry.
    pub fn scan(self, after: Option<Position>, max_items: u32, max_bytes: u32) -> Scan {
        Scan {
            start: self.entry_key(after.map_or(0, |it| it.saturating_add(1)), 0),
            end: self.seal_key(),
            reverse: false,
            max_items,
            max_bytes,
        }
    }

    /// The keys of all entries. Deleting the first ones trims the log.
    pub fn entries(self) -> std::ops::Range<Bytes> {
        self.key(ENTRY, &[])..self.head_key()
    }

    /// Interprets the first page of a strong [`Self::scan`].
    pub fn read(after: Option<Position>, page: Page) -> Result<LogPage, Trimmed> {
        let mut found = LogPage {
            entries: Vec::new(),
            after,
            is_at_head: page.resume.is_none(),
        };
        for item in page.items {
            let is_head = part(&item.key) == Some(HEAD);
            let (position, previous) = if is_head {
                (position_in(&item.value), position_in(&item.value))
            } else {
                let positions = &item.key[PREFIX_BYTES + 1..];
                (
                    position_in(positions),
                    position_in(&positions[size_of::<Position>()..]),
                )
            };
            if found.after.is_some_and(|it| it < previous) {
                if after.is_some() {
                    return Err(Trimmed);
                }
                // Entries expire slightly out of order, so the log begins after the last gap.
                found.entries.clear();
            }
            found.after = found.after.max(Some(position));
            if !is_head {
                found.entries.push((position, item.value));
            }
        }
        Ok(found)
    }

    /// The key for [`Self::last_position`].
    pub fn head_key(self) -> Bytes {
        self.key(HEAD, &[])
    }

    /// The position of the last entry, or 0 if there never was one.
    pub fn last_position(head: Option<&Item>) -> Position {
        head.map_or(0, |head| position_in(&head.value))
    }

    pub(crate) fn seal_key(self) -> Bytes {
        self.key(SEAL, &[])
    }

    pub(crate) fn entry_key(self, position: Position, previous: Position) -> Bytes {
        self.key(
            ENTRY,
            &[position.to_be_bytes(), previous.to_be_bytes()].concat(),
        )
    }

    fn key(self, part: u8, rest: &[u8]) -> Bytes {
        [&self.0[..], &[part], rest].concat().into()
    }
}

fn part(key: &[u8]) -> Option<u8> {
    Changelog::of(key).and(key.get(PREFIX_BYTES).copied())
}

pub(crate) fn position_in(bytes: &[u8]) -> Position {
    Position::from_be_bytes(*bytes.first_chunk().expect("a position has 8 bytes"))
}

/// Whether a put of this key is an append.
pub fn is_slot(key: &[u8]) -> bool {
    part(key) == Some(SLOT)
}

/// Whether a range boundary at this key would divide a log's tail.
pub fn is_in_tail(key: &[u8]) -> bool {
    part(key).is_some_and(|part| part != ENTRY)
}

/// The key that a request counts for in a split by load. A log counts as one key, because a split
/// cannot spread the load on its tail.
pub(crate) fn load_key(key: &[u8]) -> &[u8] {
    Changelog::of(key).map_or(key, |_| &key[..PREFIX_BYTES])
}
