//! The operations of a CRDT history, and the anomalies that the checkers find in it.

use std::collections::BTreeSet;
use std::fmt;

/// A written value: an increment, a set element or a register value. It is unique within its key.
pub type Tag = u64;
/// The values that a read of a whole key returned.
pub type Tags = BTreeSet<Tag>;
/// A field of a map or of a JSON register. Other types have one field.
pub type Field = u32;

/// A change of one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Update {
    /// Increments a counter, or adds to a set.
    Add(Field, Tag),
    /// Writes an LWW register. It replaces the values that it observed, and may hide concurrent ones.
    Assign(Field, Tag),
    /// Writes a register in which the highest tag wins. If it observes a higher tag, it writes that one again.
    Maximize(Field, Tag),
    /// Writes an MV register, and replaces the siblings of its context.
    Replace(Field, Tag, Tags),
    /// Removes these set elements, if it observed them.
    Remove(Tags),
    /// Removes the observed values of a field, or of the whole key.
    Delete(Option<Field>),
    /// Sets or removes an expiry time. Clocks differ, so any value of the key may then be absent from any read.
    Expire,
}

impl Update {
    /// The value that it writes.
    pub(super) fn written(&self) -> Option<(Field, Tag)> {
        match *self {
            Self::Add(field, tag)
            | Self::Assign(field, tag)
            | Self::Maximize(field, tag)
            | Self::Replace(field, tag, _) => Some((field, tag)),
            Self::Remove(_) | Self::Delete(_) | Self::Expire => None,
        }
    }

    /// Whether a read shows only one of its concurrent values.
    pub(super) fn has_single_winner(&self) -> bool {
        matches!(self, Self::Assign(..) | Self::Maximize(..))
    }

    /// Whether it removes this value if it has observed it.
    pub(super) fn targets(&self, field: Field, tag: Tag) -> bool {
        match self {
            Self::Assign(own_field, own_tag) => *own_field == field && *own_tag != tag,
            Self::Replace(_, _, tags) | Self::Remove(tags) => tags.contains(&tag),
            Self::Delete(target) => target.is_none_or(|target| target == field),
            Self::Add(..) | Self::Maximize(..) | Self::Expire => false,
        }
    }
}

/// How an operation ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Outcome {
    /// It succeeded at this time.
    Ok(u64),
    /// It was refused, and has no effect.
    Failed,
    /// It may take effect at any later time.
    #[default]
    Unknown,
}

/// A client's read or update of one key, or both in one atomic request. Times are on one clock for all clients.
#[derive(Clone, Debug, Default)]
pub struct Operation {
    pub key: u64,
    /// The session. Each of its operations starts later than the previous one ended.
    pub session: Option<u64>,
    /// When it was sent.
    pub start: u64,
    /// How it ended.
    pub outcome: Outcome,
    /// What it read, before its own update.
    pub read: Option<Tags>,
    /// What it changed.
    pub update: Option<Update>,
    /// If it read from a quorum: an ID of the set of replicas. Quorums with equal IDs intersect.
    pub read_quorum: Option<u64>,
    /// If a quorum acknowledged its update: the ID of the set of replicas.
    pub write_quorum: Option<u64>,
    /// It ran on a replica that is documented not to give session guarantees. It still extends its session.
    pub is_exempt_from_session: bool,
    /// Every disk that had its update may have been lost.
    pub may_be_lost: bool,
}

impl Operation {
    /// When it succeeded.
    pub(super) fn end(&self) -> Option<u64> {
        match self.outcome {
            Outcome::Ok(end) => Some(end),
            Outcome::Failed | Outcome::Unknown => None,
        }
    }

    pub(super) fn succeeded_before(&self, time: u64) -> bool {
        self.end().is_some_and(|end| end < time)
    }

    /// Whether it can have taken effect by this time.
    pub(super) fn may_apply_by(&self, time: u64) -> bool {
        self.outcome != Outcome::Failed && self.start <= time
    }
}

/// Why a read must reflect an earlier operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Guarantee {
    /// It is an update of the same session.
    ReadYourWrites,
    /// It is a read of the same session.
    MonotonicReads,
    /// It is another session's update, before an update that this session has seen.
    MonotonicWrites,
    /// It is another session's read, before an update that this session has seen.
    WritesFollowReads,
    /// It is an update whose quorum intersects that of the read.
    Quorum,
    /// The replicas have converged.
    Convergence,
}

/// A violation of the store's guarantees. Operations are named by their index in the history; `read` is `None` for a final value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Anomaly {
    /// A read returned a value that was never written, that was refused, or whose write began later.
    Unwritten {
        key: u64,
        read: Option<usize>,
        tag: Tag,
    },
    /// A read lacks a value that the `earlier` operation wrote or read, and nothing can have removed it.
    Missing {
        key: u64,
        read: Option<usize>,
        tag: Tag,
        earlier: usize,
        guarantee: Guarantee,
    },
    /// A read returned a value that the `earlier` operation removed, or found removed.
    Resurrected {
        key: u64,
        read: Option<usize>,
        tag: Tag,
        earlier: usize,
        guarantee: Guarantee,
    },
    /// Two replicas ended with different values.
    Diverged { key: u64, values: [Tags; 2] },
}

impl fmt::Display for Anomaly {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = |key, read: &Option<usize>| match read {
            Some(read) => format!("read {read} of key {key}"),
            None => format!("the final value of key {key}"),
        };
        match self {
            Self::Unwritten { key, read, tag } => {
                write!(f, "{} has {tag}, which was not written", name(key, read))
            }
            Self::Missing {
                key,
                read,
                tag,
                earlier,
                guarantee,
            } => {
                write!(
                    f,
                    "{guarantee:?}: {} lacks {tag}, which operation {earlier} wrote or read",
                    name(key, read)
                )
            }
            Self::Resurrected {
                key,
                read,
                tag,
                earlier,
                guarantee,
            } => {
                write!(
                    f,
                    "{guarantee:?}: {} has {tag}, which was removed as of operation {earlier}",
                    name(key, read)
                )
            }
            Self::Diverged {
                key,
                values: [one, other],
            } => write!(
                f,
                "key {key} is {one:?} on one replica and {other:?} on another"
            ),
        }
    }
}

impl std::error::Error for Anomaly {}
