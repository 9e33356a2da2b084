//! The Raft state machine: a key-value store that accepts a batch only on the exact version that it was computed from.
//!
//! Every placement, lease and usage record is part of such a batch. A deposed leader's plan names an older epoch, so all members
//! reject it when they apply it. The machine knows nothing of jobs, so members of different releases cannot diverge.

use bytes::{Bytes, BytesMut};
use prost::Message;
use quorate_multi_raft_core::metadata::{Get, Machine};
use quorate_multi_raft_core::{MIN_INDEX_JUMP, StateMachine, Txn, undecodable};
use quorate_store::StateError;

use crate::planted::planted;
use crate::proto::command::Kind;
use crate::proto::write::Operation;
use crate::proto::{Batch, Command, Part, Version};

/// The version of the stored rows, which is also the feature level of this build.
pub const FORMAT: u32 = 4;
/// The lowest feature level at which a leader takes over and writes. It reads the rows of every level.
pub const MIN_FEATURE_LEVEL: u32 = 4;
/// The level that applying a command needs. The machine does not look into the rows that it carries.
const COMMAND_LEVEL: u32 = 1;
const VERSION_KEY: &[u8] = b"version";
pub(crate) const MAX_PART_BYTES: usize = 1 << 20;

/// The row with the last ID and the last revision.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct Counters {
    pub last_id: u64,
    pub revision: u64,
    /// A time at which all running attempts still held their leases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub renewed_at: Option<u64>,
}

impl Counters {
    pub const KEY: &str = "row/counters";
}

/// The state machine. It responds to every command with the current [`Version`].
#[derive(Debug, Default)]
pub struct JobMachine;

/// The command that begins a new epoch.
pub(crate) fn take_over() -> Bytes {
    Command {
        kind: Some(Kind::TakeOver(COMMAND_LEVEL)),
    }
    .encode_to_vec()
    .into()
}

/// The commands of a batch. Each raises the version's sequence by one.
pub(crate) fn parts(
    batch: Batch,
    based_on: Version,
    max_bytes: usize,
) -> impl Iterator<Item = Bytes> {
    let mut writes = batch.writes.into_iter();
    let mut encoded = BytesMut::new();
    (0_u32..).map_while(move |index| {
        // Encoded batches concatenate to one, so a large batch is never in memory twice.
        while encoded.len() <= max_bytes
            && let Some(write) = writes.next()
        {
            let writes = vec![write];
            Batch { writes }
                .encode(&mut encoded)
                .expect("the buffer grows");
        }
        if encoded.is_empty() {
            return None;
        }
        let part = Part {
            based_on: Some(Version {
                sequence: based_on.sequence + u64::from(index),
                ..based_on
            }),
            data: encoded.split_to(encoded.len().min(max_bytes)).freeze(),
            index,
            last: encoded.is_empty(),
        };
        let kind = Some(Kind::Part(part));
        Some(Command { kind }.encode_to_vec().into())
    })
}

/// Decodes a message, and rejects unknown fields.
fn decode<M: Message + Default>(what: &str, bytes: Bytes) -> Result<M, StateError> {
    let length = bytes.len();
    let message = M::decode(bytes).map_err(|error| undecodable(what, error))?;
    (message.encoded_len() == length)
        .then_some(message)
        .ok_or_else(|| undecodable(what, "it has unknown fields"))
}

fn decode_command(bytes: Bytes) -> Result<Kind, StateError> {
    match decode::<Command>("the command", bytes)?.kind {
        Some(Kind::TakeOver(format)) if format > COMMAND_LEVEL => {
            Err(undecodable("the command", format_args!("format {format}")))
        }
        kind => kind.ok_or_else(|| undecodable("the command", "it is empty")),
    }
}

impl StateMachine for JobMachine {
    fn apply(
        &self,
        txn: &mut Txn<'_, '_>,
        index: u64,
        command: Bytes,
    ) -> Result<Bytes, StateError> {
        let mut version = Self::read(&|key| txn.get(key))?;
        match decode_command(command)? {
            Kind::TakeOver(_) => {
                delete_range(txn, &part_key(0), &part_key(u32::MAX))?;
                version = Version {
                    epoch: index,
                    sequence: 0,
                };
            }
            Kind::Part(part) => {
                let mut is_current = part.based_on == Some(version);
                if planted!(AcceptsDeposedLeader) {
                    is_current = true;
                }
                if is_current {
                    version = part.based_on.unwrap_or_default();
                    version.sequence += 1;
                    apply_part(txn, part)?;
                }
            }
        }
        let version = Bytes::from(version.encode_to_vec());
        txn.put(VERSION_KEY, version.clone());
        Ok(version)
    }

    /// Skips the IDs and revisions that were given out after the backup.
    fn finish_restore(&self, txn: &mut Txn<'_, '_>, _: u64) -> Result<(), StateError> {
        let stored = txn
            .get(Counters::KEY.as_bytes())?
            .map(|json| serde_json::from_slice(&json));
        let mut counters: Counters = stored
            .transpose()
            .map_err(|error| undecodable("the counters", error))?
            .unwrap_or_default();
        counters.last_id += MIN_INDEX_JUMP;
        counters.revision += MIN_INDEX_JUMP;
        txn.put(
            Counters::KEY.as_bytes(),
            serde_json::json!(counters).to_string().into(),
        );
        Ok(())
    }

    fn required_level(&self, command: &Bytes) -> Result<u32, StateError> {
        decode_command(command.clone()).map(|_| COMMAND_LEVEL)
    }

    fn min_level(&self) -> u32 {
        MIN_FEATURE_LEVEL
    }

    /// Every reply waits for a batch, so the leader refuses new work before it becomes part of one.
    fn needs_space(&self, _: &Bytes) -> bool {
        false
    }

    fn restore_value(&self, _: &[u8], value: Bytes, _: u64) -> Result<Bytes, StateError> {
        Ok(value)
    }
}

impl Machine for JobMachine {
    type State = Version;

    fn read(get: Get<'_>) -> Result<Version, StateError> {
        decode("the version", get(VERSION_KEY)?.unwrap_or_default())
    }
}

fn part_key(index: u32) -> String {
    format!("part/{index:08x}")
}

fn apply_part(txn: &mut Txn<'_, '_>, part: Part) -> Result<(), StateError> {
    if !part.last {
        txn.put(part_key(part.index).as_bytes(), part.data);
        return Ok(());
    }
    let mut batch = Vec::new();
    for key in (0..part.index).map(part_key) {
        let data = txn.get(key.as_bytes())?;
        batch.extend_from_slice(
            &data.ok_or_else(|| StateError::Corrupt(format!("{key} is missing")))?,
        );
        txn.delete(key.as_bytes());
    }
    batch.extend_from_slice(&part.data);
    for write in decode::<Batch>("the batch", batch.into())?.writes {
        match write.operation {
            Some(Operation::Put(value)) => txn.put(write.key.as_bytes(), value),
            Some(Operation::DeleteUntil(end)) => delete_range(txn, &write.key, &end)?,
            None => txn.delete(write.key.as_bytes()),
        }
    }
    Ok(())
}

fn delete_range(txn: &mut Txn<'_, '_>, start: &str, end: &str) -> Result<(), StateError> {
    let mut keys = Vec::new();
    txn.scan(start.as_bytes(), Some(end.as_bytes()), &mut |key, _| {
        keys.push(key.to_vec());
        true
    })?;
    keys.iter().for_each(|key| txn.delete(key));
    Ok(())
}

#[cfg(test)]
mod tests {
    use quorate_multi_raft_core::conformance::{assert_stops_at_command, assert_stops_at_state};

    use super::*;

    #[test]
    fn data_of_a_newer_release_stops_the_member() {
        let newer = Command {
            kind: Some(Kind::TakeOver(COMMAND_LEVEL + 1)),
        }
        .encode_to_vec();
        let unknown_field = [0x78, 1];
        for command in [newer, [&take_over()[..], &unknown_field].concat()] {
            assert_stops_at_command(&JobMachine, &take_over(), &command.into());
        }
        assert_stops_at_state(
            &JobMachine,
            &take_over(),
            VERSION_KEY,
            unknown_field.to_vec().into(),
        );
    }
}
