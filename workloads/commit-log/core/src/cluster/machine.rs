//! The raft state machine that holds the cluster metadata.

use bytes::Bytes;
use quorate_group_core::{GroupId, StateMachine, Txn, machine_prefix, undecodable};
use quorate_store::{Read, StateError};

use super::state::{Command, Outcome, State, level_of};
use super::wire::{decode, encode};

const STATE: &[u8] = b"state";

/// Applies each command of a batch independently and returns their outcomes.
#[derive(Clone, Copy, Debug, Default)]
pub struct Machine;

impl Machine {
    /// Encodes a batch of commands.
    pub fn encode(commands: &Vec<Command>) -> Bytes {
        encode(commands)
    }

    /// Applies an encoded batch and returns the encoded outcomes.
    ///
    /// # Errors
    /// The batch cannot be decoded. The state is unchanged.
    pub fn run(state: &mut State, commands: Bytes) -> Result<Bytes, StateError> {
        let commands = decode_batch(commands)?;
        let outcomes = commands.into_iter().map(|command| state.apply(command));
        Ok(encode(&outcomes.collect::<Vec<_>>()))
    }

    /// Decodes the outcomes of a batch.
    pub fn outcomes(answer: Bytes) -> Vec<Outcome> {
        decode(answer).unwrap_or_default()
    }
}

impl StateMachine for Machine {
    fn apply(&self, txn: &mut Txn<'_, '_>, _: u64, command: Bytes) -> Result<Bytes, StateError> {
        let mut state = stored(txn.get(STATE)?)?;
        let before = state.version;
        let answer = Self::run(&mut state, command)?;
        if state.version != before {
            txn.put(STATE, encode(&state));
        }
        Ok(answer)
    }

    fn required_level(&self, command: &Bytes) -> Result<u32, StateError> {
        Ok(level_of(&decode_batch(command.clone())?))
    }
}

fn decode_batch(bytes: Bytes) -> Result<Vec<Command>, StateError> {
    decode(bytes).map_err(|why| undecodable("the command", why))
}

fn stored(bytes: Option<Bytes>) -> Result<State, StateError> {
    let state = bytes.map_or(Ok(State::default()), decode);
    state.map_err(|why| undecodable("the stored cluster metadata", why))
}

/// Reads the cluster metadata from a group's store.
///
/// # Errors
/// The data cannot be read.
pub fn read_state(read: &dyn Read, group: GroupId) -> Result<State, StateError> {
    stored(read.get(&[&machine_prefix(group)[..], STATE].concat())?)
}

#[cfg(test)]
mod tests {
    use quorate_group_core::conformance::{assert_stops_at_command, assert_stops_at_state};
    use quorate_group_core::{Refused, check_command};

    use super::super::state::Elect;
    use super::*;

    fn known() -> Bytes {
        Machine::encode(&vec![Command::Begin(State::default())])
    }

    #[test]
    fn an_undecodable_command_stops_the_machine() {
        let known = known();
        let newer_format = [&[0, 99][..], &known[2..]].concat();
        let unknown_second_command = [&known[..5], &[2], &known[6..], &[99]].concat();
        let trailing_field = [&known[..], &[0]].concat();
        for unknown in [newer_format, unknown_second_command, trailing_field, vec![]] {
            assert_stops_at_command(&Machine, &known, &unknown.into());
        }
    }

    #[test]
    fn undecodable_metadata_stops_the_machine() {
        let newer = [&encode(&State::default())[..], &[0]].concat();
        assert_stops_at_state(&Machine, &known(), STATE, newer.into());
    }

    #[test]
    fn a_command_above_the_feature_level_is_refused() {
        let elect = Command::Elect(Elect { topic: 7, index: 0 });
        let batch = Machine::encode(&vec![Command::Begin(State::default()), elect]);
        let refused = Refused::TooNew {
            needed: 2,
            level: 1,
        };
        assert_eq!(check_command(&Machine, &batch, 1), Err(refused));
        assert_eq!(check_command(&Machine, &batch, 2), Ok(2));
    }
}
