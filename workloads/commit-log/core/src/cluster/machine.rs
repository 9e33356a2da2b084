//! The Raft state machine that holds a CommitLog cluster's metadata: brokers, topics and partition states.

use bytes::Bytes;
use quorate_multi_raft_core::metadata::{Get, Machine};
use quorate_multi_raft_core::{MIN_INDEX_JUMP, StateMachine, Txn, undecodable};
use quorate_store::StateError;

use super::applied_requests::AppliedRequests;
use super::state::{ClusterMetadata, Command, MIN_FEATURE_LEVEL, Outcome, level_of};
use super::wire::{decode, encode};

const STATE: &[u8] = b"state";
const REQUESTS: &[u8] = b"requests";
/// Far more leader changes than a member can miss, and far below the limit of an `i32`.
const LEADER_EPOCH_JUMP: i32 = 100_000;

/// Applies each command of a batch independently and returns their outcomes.
#[derive(Clone, Copy, Debug, Default)]
pub struct MetadataMachine;

impl MetadataMachine {
    /// Encodes a batch of commands.
    pub fn encode(commands: &Vec<Command>) -> Bytes {
        encode(commands)
    }

    /// Applies an encoded batch and returns the encoded outcomes.
    ///
    /// # Errors
    /// The batch cannot be decoded. The state is unchanged.
    pub fn run(
        state: &mut ClusterMetadata,
        requests: &mut AppliedRequests,
        commands: Bytes,
    ) -> Result<Bytes, StateError> {
        let commands = decode_batch(commands)?;
        Ok(encode(&requests.apply_batch(
            state,
            commands,
            ClusterMetadata::apply,
        )))
    }

    /// Decodes a batch of commands.
    ///
    /// # Errors
    /// It is malformed, or has a command of a newer build.
    pub fn commands(batch: Bytes) -> Result<Vec<Command>, StateError> {
        decode_batch(batch)
    }

    /// Decodes the outcomes of a batch.
    pub fn outcomes(response: Bytes) -> Vec<Outcome> {
        decode(response).unwrap_or_default()
    }
}

impl StateMachine for MetadataMachine {
    fn apply(&self, txn: &mut Txn<'_, '_>, _: u64, command: Bytes) -> Result<Bytes, StateError> {
        let mut state = Self::read(&|key| txn.get(key))?;
        let before = state.version;
        let known = txn
            .get(REQUESTS)?
            .map_or(Ok(AppliedRequests::default()), decode);
        let known = known.map_err(|reason| undecodable("the applied requests", reason))?;
        let mut requests = known.clone();
        let response = Self::run(&mut state, &mut requests, command)?;
        if requests != known {
            txn.put(REQUESTS, encode(&requests));
        }
        if state.version != before {
            txn.put(STATE, encode(&state));
        }
        Ok(response)
    }

    fn required_level(&self, command: &Bytes) -> Result<u32, StateError> {
        Ok(level_of(&decode_batch(command.clone())?))
    }

    fn min_level(&self) -> u32 {
        MIN_FEATURE_LEVEL
    }

    /// The metadata is small, and deleting topics or shortening their retention depends on it.
    fn needs_space(&self, _: &Bytes) -> bool {
        false
    }

    fn restore_value(&self, _: &[u8], value: Bytes, _: u64) -> Result<Bytes, StateError> {
        Ok(value)
    }

    /// Brokers ignore older metadata, and the logs may have records of later epochs and producers.
    fn finish_rebuild(&self, txn: &mut Txn<'_, '_>, _: u64) -> Result<(), StateError> {
        let mut state = Self::read(&|key| txn.get(key))?;
        // Version 0 means that the metadata still awaits its bootstrap.
        if state.version == 0 {
            return Ok(());
        }
        let jump = MIN_INDEX_JUMP.cast_signed();
        state.version += jump;
        state.next_producer += jump;
        for partition in state.topics.values_mut().flat_map(|it| &mut it.partitions) {
            partition.epoch += LEADER_EPOCH_JUMP;
            partition.revision += i64::from(LEADER_EPOCH_JUMP);
        }
        txn.put(STATE, encode(&state));
        Ok(())
    }

    fn finish_restore(&self, _: &mut Txn<'_, '_>, _: u64) -> Result<(), StateError> {
        Ok(())
    }
}

impl Machine for MetadataMachine {
    type State = ClusterMetadata;

    fn read(get: Get<'_>) -> Result<ClusterMetadata, StateError> {
        let state = get(STATE)?.map_or(Ok(ClusterMetadata::default()), decode);
        state.map_err(|reason| undecodable("the stored cluster metadata", reason))
    }
}

fn decode_batch(bytes: Bytes) -> Result<Vec<Command>, StateError> {
    decode(bytes).map_err(|reason| undecodable("the command", reason))
}

#[cfg(test)]
mod tests {
    use quorate_multi_raft_core::conformance::{assert_stops_at_command, assert_stops_at_state};
    use quorate_multi_raft_core::{Refused, check_command};

    use super::super::state::BeginRequest;
    use super::*;

    fn known() -> Bytes {
        MetadataMachine::encode(&vec![Command::Bootstrap(ClusterMetadata::default())])
    }

    #[test]
    fn an_undecodable_command_stops_the_machine() {
        let known = known();
        let newer_format = [&[0, 99][..], &known[2..]].concat();
        let unknown_second_command = [&known[..5], &[2], &known[6..], &[99]].concat();
        let trailing_field = [&known[..], &[0]].concat();
        for unknown in [newer_format, unknown_second_command, trailing_field, vec![]] {
            assert_stops_at_command(&MetadataMachine, &known, &unknown.into());
        }
    }

    #[test]
    fn undecodable_metadata_stops_the_machine() {
        let newer = [&encode(&ClusterMetadata::default())[..], &[0]].concat();
        assert_stops_at_state(&MetadataMachine, &known(), STATE, newer.into());
    }

    #[test]
    fn a_batch_in_an_earlier_format_is_decoded() {
        let allocate = vec![Command::AllocateProducerIds(Default::default())];
        let earlier = [&[0, 3][..], &MetadataMachine::encode(&allocate)[2..]].concat();
        assert_eq!(decode_batch(earlier.into()).unwrap(), allocate);
    }

    #[test]
    fn a_command_above_the_feature_level_is_refused() {
        let begin = Command::BeginRequest(BeginRequest::default());
        let batch =
            MetadataMachine::encode(&vec![Command::Bootstrap(ClusterMetadata::default()), begin]);
        let refused = Refused::TooNew {
            needed: 8,
            level: 7,
        };
        assert_eq!(check_command(&MetadataMachine, &batch, 7), Err(refused));
        assert_eq!(check_command(&MetadataMachine, &batch, 8), Ok(8));
    }
}
