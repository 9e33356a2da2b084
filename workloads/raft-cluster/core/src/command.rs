//! The command of the `/kv` API: conditions and operations, like an etcd transaction. PUT, DELETE
//! and batch all map to it.

use std::collections::BTreeSet;

use bytes::{Buf, Bytes};
use prost::Message;

use crate::header::MVCC_LEVEL;
use crate::lease::MAX_TTL_SECONDS;

/// A transaction. If all conditions hold, all operations are applied atomically under one revision.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Command {
    /// All are evaluated on the state before any operation.
    pub conditions: Vec<Condition>,
    /// The writes. No key occurs twice.
    pub operations: Vec<Operation>,
    /// Whether it came from a single-key request. That has another response format than a batch, so neither counts as a retry
    /// of the other.
    pub single: bool,
}

/// A comparison on a key (etcd's `Compare`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Condition {
    pub key: Bytes,
    /// The expected state of the key.
    pub expect: Expect,
}

/// The state that a [`Condition`] expects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expect {
    /// The key does not exist (`If-None-Match: *`).
    Missing,
    /// The key exists (`If-Match: *`).
    Exists,
    /// The key exists and was last changed at this revision (`If-Match: "7"`).
    Revision(u64),
}

impl Expect {
    /// Evaluates the condition. `found` is the key's `mod_revision`, or `None` if it does not exist.
    pub fn holds(self, found: Option<u64>) -> bool {
        match self {
            Self::Missing => found.is_none(),
            Self::Exists => found.is_some(),
            Self::Revision(wanted) => found == Some(wanted),
        }
    }
}

/// One write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Operation {
    /// Sets a key. It takes a revision even if the value is the same.
    Put {
        key: Bytes,
        /// Its new value.
        value: Bytes,
        /// The seconds after which the key is deleted, unless it is written again.
        ttl: Option<u64>,
    },
    /// Removes a key. Deleting a missing key changes nothing.
    Delete { key: Bytes },
}

impl Operation {
    /// The key that is written.
    pub fn key(&self) -> &Bytes {
        match self {
            Self::Put { key, .. } | Self::Delete { key } => key,
        }
    }
}

/// Why a command is invalid. A member stops at an undecodable one, and rejects the others without a change.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidCommand {
    /// The bytes are not a command that this version knows.
    #[error("the command cannot be decoded: {0}")]
    Undecodable(String),
    /// It has neither conditions nor operations.
    #[error("the command has neither conditions nor operations")]
    Empty,
    /// A key is written twice.
    #[error("operation {0} writes a key that an earlier operation writes")]
    DuplicateKey(usize),
}

impl Command {
    /// A command of one operation.
    pub fn single(conditions: Vec<Condition>, operation: Operation) -> Self {
        Self {
            conditions,
            operations: vec![operation],
            single: true,
        }
    }

    /// Encodes the command for the log. The encoding is deterministic, since sessions recognize a retry by its bytes.
    pub fn encode(&self) -> Bytes {
        let batch = wire::Batch {
            conditions: self.conditions.iter().map(wire::Condition::from).collect(),
            operations: self.operations.iter().map(wire::Operation::from).collect(),
            single: self.single,
        };
        wire::Command {
            kind: Some(wire::Kind::Batch(batch)),
        }
        .encode_to_vec()
        .into()
    }

    /// Decodes and validates arbitrary bytes. Zero-copy for `Bytes`.
    pub fn decode(bytes: impl Buf) -> Result<Self, InvalidCommand> {
        let length = bytes.remaining();
        let command = wire::Command::decode(bytes)
            .map_err(|error| InvalidCommand::Undecodable(error.to_string()))?;
        // Prost drops unknown fields. Members write the shortest encoding, so a dropped field shows in the length.
        if command.encoded_len() != length {
            return Err(InvalidCommand::Undecodable("a field is not known".into()));
        }
        let Some(wire::Kind::Batch(batch)) = command.kind else {
            return Err(InvalidCommand::Undecodable("its kind is not known".into()));
        };
        let command = Self {
            conditions: batch
                .conditions
                .into_iter()
                .map(Condition::try_from)
                .collect::<Result<_, _>>()?,
            operations: batch
                .operations
                .into_iter()
                .map(Operation::try_from)
                .collect::<Result<_, _>>()?,
            single: batch.single,
        };
        // Earlier versions cannot decode a TTL, so they could not reject the command either.
        let is_valid_ttl = |ttl| (1..=MAX_TTL_SECONDS).contains(&ttl);
        let checked = command.check();
        if command
            .ttls()
            .any(|ttl| checked.is_err() || !is_valid_ttl(ttl))
        {
            return Err(InvalidCommand::Undecodable(
                "it has a TTL and is invalid".into(),
            ));
        }
        checked?;
        Ok(command)
    }

    /// The feature level at which every member can apply it. The patterns name every field, so that a new one does not
    /// compile until it has a level.
    pub fn required_level(&self) -> u32 {
        let Self {
            conditions,
            operations,
            single: _,
        } = self;
        let conditions = conditions
            .iter()
            .map(|Condition { key: _, expect }| match expect {
                Expect::Missing | Expect::Exists | Expect::Revision(_) => 0,
            });
        let operations = operations.iter().map(|operation| match operation {
            Operation::Put {
                key: _,
                value: _,
                ttl,
            } => ttl.map_or(0, |_| MVCC_LEVEL),
            Operation::Delete { key: _ } => 0,
        });
        conditions.chain(operations).fold(0, u32::max)
    }

    /// Whether a log entry holds this command, which has tag 1, and not a [`crate::Proposal`].
    pub fn is_encoded_in(bytes: &[u8]) -> bool {
        bytes.first().is_some_and(|field| field >> 3 == 1)
    }

    pub(crate) fn needs_space(&self) -> bool {
        self.operations
            .iter()
            .any(|it| matches!(it, Operation::Put { .. }))
    }

    pub(crate) fn ttls(&self) -> impl Iterator<Item = u64> {
        self.operations
            .iter()
            .filter_map(|operation| match operation {
                Operation::Put { ttl, .. } => *ttl,
                Operation::Delete { .. } => None,
            })
    }

    /// Checks that the command is not empty and writes no key twice.
    pub fn check(&self) -> Result<(), InvalidCommand> {
        if self.conditions.is_empty() && self.operations.is_empty() {
            return Err(InvalidCommand::Empty);
        }
        if self.operations.len() == 1 {
            return Ok(());
        }
        let mut written = BTreeSet::new();
        match self
            .operations
            .iter()
            .position(|operation| !written.insert(operation.key()))
        {
            Some(at) => Err(InvalidCommand::DuplicateKey(at)),
            None => Ok(()),
        }
    }
}

impl From<&Condition> for wire::Condition {
    fn from(condition: &Condition) -> Self {
        let expect = match condition.expect {
            Expect::Missing => wire::Expect::Exists(false),
            Expect::Exists => wire::Expect::Exists(true),
            Expect::Revision(revision) => wire::Expect::Revision(revision),
        };
        Self {
            key: condition.key.clone(),
            expect: Some(expect),
        }
    }
}

impl TryFrom<wire::Condition> for Condition {
    type Error = InvalidCommand;

    fn try_from(condition: wire::Condition) -> Result<Self, InvalidCommand> {
        let expect = match condition.expect {
            Some(wire::Expect::Exists(true)) => Expect::Exists,
            Some(wire::Expect::Exists(false)) => Expect::Missing,
            Some(wire::Expect::Revision(revision)) => Expect::Revision(revision),
            None => {
                return Err(InvalidCommand::Undecodable(
                    "a condition is not known".into(),
                ));
            }
        };
        Ok(Self {
            key: condition.key,
            expect,
        })
    }
}

impl From<&Operation> for wire::Operation {
    fn from(operation: &Operation) -> Self {
        let write = match operation.clone() {
            Operation::Put { key, value, ttl } => {
                wire::OperationKind::Put(wire::Put { key, value, ttl })
            }
            Operation::Delete { key } => wire::OperationKind::Delete(wire::Delete { key }),
        };
        Self {
            operate: Some(write),
        }
    }
}

impl TryFrom<wire::Operation> for Operation {
    type Error = InvalidCommand;

    fn try_from(operation: wire::Operation) -> Result<Self, InvalidCommand> {
        match operation.operate {
            Some(wire::OperationKind::Put(put)) => Ok(Self::Put {
                key: put.key,
                value: put.value,
                ttl: put.ttl,
            }),
            Some(wire::OperationKind::Delete(delete)) => Ok(Self::Delete { key: delete.key }),
            None => Err(InvalidCommand::Undecodable(
                "an operation is not known".into(),
            )),
        }
    }
}

/// The protobuf format in the log. Never reuse a tag.
mod wire {
    use bytes::Bytes;

    #[derive(Clone, PartialEq, prost::Message)]
    pub struct Command {
        #[prost(oneof = "Kind", tags = "1")]
        pub kind: Option<Kind>,
    }

    #[derive(Clone, PartialEq, prost::Oneof)]
    pub enum Kind {
        #[prost(message, tag = "1")]
        Batch(Batch),
    }

    #[derive(Clone, PartialEq, prost::Message)]
    pub struct Batch {
        #[prost(message, repeated, tag = "1")]
        pub conditions: Vec<Condition>,
        #[prost(message, repeated, tag = "2")]
        pub operations: Vec<Operation>,
        #[prost(bool, tag = "3")]
        pub single: bool,
    }

    #[derive(Clone, PartialEq, prost::Message)]
    pub struct Condition {
        #[prost(bytes = "bytes", tag = "1")]
        pub key: Bytes,
        #[prost(oneof = "Expect", tags = "2, 3")]
        pub expect: Option<Expect>,
    }

    #[derive(Clone, PartialEq, prost::Oneof)]
    pub enum Expect {
        #[prost(bool, tag = "2")]
        Exists(bool),
        #[prost(uint64, tag = "3")]
        Revision(u64),
    }

    #[derive(Clone, PartialEq, prost::Message)]
    pub struct Operation {
        #[prost(oneof = "OperationKind", tags = "1, 2")]
        pub operate: Option<OperationKind>,
    }

    #[derive(Clone, PartialEq, prost::Oneof)]
    pub enum OperationKind {
        #[prost(message, tag = "1")]
        Put(Put),
        #[prost(message, tag = "2")]
        Delete(Delete),
    }

    #[derive(Clone, PartialEq, prost::Message)]
    pub struct Put {
        #[prost(bytes = "bytes", tag = "1")]
        pub key: Bytes,
        #[prost(bytes = "bytes", tag = "2")]
        pub value: Bytes,
        #[prost(uint64, optional, tag = "3")]
        pub ttl: Option<u64>,
    }

    #[derive(Clone, PartialEq, prost::Message)]
    pub struct Delete {
        #[prost(bytes = "bytes", tag = "1")]
        pub key: Bytes,
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::model::command;

    #[test]
    fn conditions_compare_existence_and_revision() {
        let table = [
            (Expect::Missing, None, true),
            (Expect::Missing, Some(3), false),
            (Expect::Exists, None, false),
            (Expect::Exists, Some(3), true),
            (Expect::Revision(3), Some(3), true),
            (Expect::Revision(3), Some(4), false),
            (Expect::Revision(3), None, false),
            // No key has revision 0: an entity tag "0" must not mean "missing".
            (Expect::Revision(0), None, false),
        ];
        for (expect, found, holds) in table {
            assert_eq!(expect.holds(found), holds, "{expect:?} of {found:?}");
        }
    }

    #[test]
    fn a_key_written_twice_is_invalid() {
        let key = Bytes::from_static(b"k");
        let put = Operation::Put {
            key: key.clone(),
            value: Bytes::new(),
            ttl: None,
        };
        let command = Command {
            conditions: vec![],
            operations: vec![put, Operation::Delete { key }],
            single: false,
        };
        assert_eq!(command.check(), Err(InvalidCommand::DuplicateKey(1)));
        assert_eq!(
            Command::decode(command.encode()),
            Err(InvalidCommand::DuplicateKey(1))
        );
    }

    #[test]
    fn batch_of_one_differs_from_a_single_key_request() {
        let key = Bytes::from_static(b"k");
        let single = Command::single(vec![], Operation::Delete { key });
        let batch = Command {
            single: false,
            ..single.clone()
        };
        assert_ne!(single.encode(), batch.encode());
        assert_eq!(Command::decode(single.encode()), Ok(single));
    }

    #[test]
    fn empty_command_is_invalid() {
        assert!(matches!(
            Command::decode(&b""[..]),
            Err(InvalidCommand::Undecodable(_))
        ));
        assert_eq!(
            Command::decode(Command::default().encode()),
            Err(InvalidCommand::Empty)
        );
    }

    proptest! {
        #[test]
        fn commands_round_trip(command in command()) {
            prop_assert_eq!(Command::decode(command.encode()), command.check().map(|()| command));
        }

        #[test]
        fn hostile_bytes_are_refused_not_panicked_on(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
            let _ = Command::decode(&bytes[..]);
        }

        #[test]
        fn damaged_commands_are_refused_not_panicked_on(command in command(), at in any::<prop::sample::Index>(), byte: u8) {
            let mut bytes = command.encode().to_vec();
            let at = at.index(bytes.len());
            bytes[at] = byte;
            let _ = Command::decode(&bytes[..]);
        }
    }
}
