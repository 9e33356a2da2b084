//! The changes to collections. Commands, replication and the undo log of scripts all use them.

use crate::Millis;
use crate::encoding::{read_byte, read_bytes, read_score, read_varint, write_bytes, write_varint};

/// One change to a collection.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Edit<'a> {
    /// Adds a member to a set, or sets its score in a sorted set.
    Add(&'a [u8], f64),
    /// Removes a member of a set or sorted set, or a field of a hash.
    Remove(&'a [u8]),
    /// Inserts an element into a list at an index.
    Insert(usize, &'a [u8]),
    /// Replaces a range of a list, or removes a range of ranks from a sorted set.
    Splice {
        /// The start of the range.
        start: usize,
        /// Its length.
        removed: usize,
        /// The new elements, each after its length.
        packed: &'a [u8],
    },
    /// Adds the next part of a large collection in a snapshot, in the encoding of a whole collection.
    Extend(&'a [u8]),
    /// Sets a field of a hash and clears its expiry, or sets a record of a stream.
    SetField(&'a [u8], &'a [u8]),
    /// Sets or clears the expiry of a hash's field.
    ExpireField(&'a [u8], Option<Millis>),
    /// Removes a sorted set's members from one member and score through another. Unlike a range of
    /// ranks, it is valid on a partial copy.
    RemoveBetween((&'a [u8], f64), (&'a [u8], f64)),
    /// Removes a stream's records from one key up to another, which stays.
    RemoveRecords(&'a [u8], &'a [u8]),
    /// Removes equal elements from a list.
    RemoveMatches {
        /// The index of the first.
        start: usize,
        /// Their number.
        count: usize,
        value: &'a [u8],
    },
}

impl<'a> Edit<'a> {
    pub(crate) fn remove_range(range: std::ops::Range<usize>) -> Self {
        Self::Splice {
            start: range.start,
            removed: range.len(),
            packed: &[],
        }
    }

    pub(crate) fn encode(self, out: &mut Vec<u8>) {
        match self {
            Self::Add(member, score) => {
                out.push(0);
                write_bytes(out, member);
                out.extend_from_slice(&score.to_le_bytes());
            }
            Self::Remove(member) => {
                out.push(1);
                write_bytes(out, member);
            }
            Self::Insert(index, value) => {
                out.push(2);
                write_varint(out, index as u64);
                write_bytes(out, value);
            }
            Self::Splice {
                start,
                removed,
                packed,
            } => {
                out.push(3);
                write_varint(out, start as u64);
                write_varint(out, removed as u64);
                write_bytes(out, packed);
            }
            Self::SetField(name, value) => {
                out.push(5);
                write_bytes(out, name);
                write_bytes(out, value);
            }
            Self::RemoveBetween(first, last) => {
                out.push(6);
                for (member, score) in [first, last] {
                    write_bytes(out, member);
                    out.extend_from_slice(&score.to_le_bytes());
                }
            }
            Self::RemoveMatches {
                start,
                count,
                value,
            } => {
                out.push(7);
                write_varint(out, start as u64);
                write_varint(out, count as u64);
                write_bytes(out, value);
            }
            Self::RemoveRecords(from, to) => {
                out.push(8);
                write_bytes(out, from);
                write_bytes(out, to);
            }
            Self::ExpireField(name, expires) => {
                out.push(15);
                write_bytes(out, name);
                write_varint(out, expires.unwrap_or(0));
            }
            Self::Extend(encoded) => {
                out.push(4);
                write_bytes(out, encoded);
            }
        }
    }

    pub(crate) fn decode(from: &mut &'a [u8]) -> Option<Self> {
        Some(match read_byte(from)? {
            0 => Self::Add(read_bytes(from)?, read_score(from)?),
            1 => Self::Remove(read_bytes(from)?),
            2 => Self::Insert(read_varint(from)? as usize, read_bytes(from)?),
            3 => Self::Splice {
                start: read_varint(from)? as usize,
                removed: read_varint(from)? as usize,
                packed: read_bytes(from)?,
            },
            4 => Self::Extend(read_bytes(from)?),
            5 => Self::SetField(read_bytes(from)?, read_bytes(from)?),
            6 => Self::RemoveBetween(
                (read_bytes(from)?, read_score(from)?),
                (read_bytes(from)?, read_score(from)?),
            ),
            7 => Self::RemoveMatches {
                start: read_varint(from)? as usize,
                count: read_varint(from)? as usize,
                value: read_bytes(from)?,
            },
            8 => Self::RemoveRecords(read_bytes(from)?, read_bytes(from)?),
            15 => Self::ExpireField(
                read_bytes(from)?,
                Some(read_varint(from)?).filter(|at| *at != 0),
            ),
            _ => return None,
        })
    }
}
