//! The Raft state machine that stores the Cache's cluster map (nodes, shards and slots).

use bytes::Bytes;
use quorate_multi_raft_core::metadata::{Get, Machine};
use quorate_multi_raft_core::{MIN_INDEX_JUMP, StateMachine, Txn, undecodable};
use quorate_store::StateError;

use super::{ClusterMap, Command};
use crate::cluster::bus::MIN_FEATURE_LEVEL;
use crate::cluster::wire::{decode, encode};

const MAP: &[u8] = b"map";

/// Applies batches of commands to the map. The response is the resulting map version.
#[derive(Clone, Copy, Debug, Default)]
pub struct MapStateMachine;

impl MapStateMachine {
    /// Encodes a batch. Each command is accepted or rejected independently.
    pub fn encode(commands: Vec<Command>) -> Bytes {
        encode(&commands)
    }

    /// Applies an encoded batch and returns the response. An undecodable batch is an error and changes nothing.
    pub fn run(map: &mut ClusterMap, commands: Bytes) -> Result<Bytes, StateError> {
        for command in decode_batch(commands)? {
            map.apply(command);
        }
        Ok(Bytes::copy_from_slice(&map.version.to_be_bytes()))
    }

    /// The map version in a response.
    pub fn version(response: &[u8]) -> u64 {
        response.try_into().map_or(0, u64::from_be_bytes)
    }
}

impl StateMachine for MapStateMachine {
    fn apply(&self, txn: &mut Txn<'_, '_>, _: u64, command: Bytes) -> Result<Bytes, StateError> {
        let mut map = Self::read(&|key| txn.get(key))?;
        let before = map.version;
        let response = MapStateMachine::run(&mut map, command)?;
        if map.version != before {
            txn.put(MAP, encode(&map));
        }
        Ok(response)
    }

    fn required_level(&self, command: &Bytes) -> Result<u32, StateError> {
        let commands = decode_batch(command.clone())?;
        Ok(commands.iter().map(Command::level).max().unwrap_or(0))
    }

    fn min_level(&self) -> u32 {
        MIN_FEATURE_LEVEL
    }

    /// The map is small, and failovers depend on it.
    fn needs_space(&self, _: &Bytes) -> bool {
        false
    }

    fn restore_value(&self, _: &[u8], value: Bytes, _: u64) -> Result<Bytes, StateError> {
        Ok(value)
    }

    /// A node ignores a map that is older than its own, and discards keys from a later epoch.
    fn finish_rebuild(&self, txn: &mut Txn<'_, '_>, _: u64) -> Result<(), StateError> {
        let mut map = Self::read(&|key| txn.get(key))?;
        map.version += MIN_INDEX_JUMP;
        for shard in &mut map.shards {
            shard.epoch += MIN_INDEX_JUMP;
        }
        txn.put(MAP, encode(&map));
        Ok(())
    }

    fn finish_restore(&self, _: &mut Txn<'_, '_>, _: u64) -> Result<(), StateError> {
        Ok(())
    }
}

impl Machine for MapStateMachine {
    type State = ClusterMap;

    fn read(get: Get<'_>) -> Result<ClusterMap, StateError> {
        let map = get(MAP)?.map_or(Ok(ClusterMap::default()), decode);
        map.map_err(|reason| undecodable("the stored slot map", reason))
    }
}

fn decode_batch(bytes: Bytes) -> Result<Vec<Command>, StateError> {
    decode(bytes).map_err(|reason| undecodable("the command", reason))
}

#[cfg(test)]
mod tests {
    use quorate_multi_raft_core::conformance::{assert_stops_at_command, assert_stops_at_state};
    use quorate_multi_raft_core::{FIRST_LEVEL, Refused, check_command};

    use super::super::ProcessId;
    use super::*;

    fn known() -> Bytes {
        let controller = ProcessId {
            name: "a".into(),
            incarnation: 1,
        };
        MapStateMachine::encode(vec![Command::Activate {
            controller,
            token: 1,
        }])
    }

    #[test]
    fn an_undecodable_command_stops_the_machine() {
        let known = known();
        let newer_format = [&[2][..], &known[1..]].concat();
        let unknown_second_command = [&[1, 2][..], &known[2..], &[99]].concat();
        let trailing_field = [&known[..], &[0]].concat();
        for unknown in [newer_format, unknown_second_command, trailing_field, vec![]] {
            assert_stops_at_command(&MapStateMachine, &known, &unknown.into());
        }
    }

    #[test]
    fn an_undecodable_map_stops_the_machine() {
        let newer = [&encode(&ClusterMap::default())[..], &[0]].concat();
        assert_stops_at_state(&MapStateMachine, &known(), MAP, newer.into());
    }

    #[test]
    fn a_command_above_the_feature_level_is_refused() {
        let refused = Refused::TooNew {
            needed: 1,
            level: 0,
        };
        assert_eq!(check_command(&MapStateMachine, &known(), 0), Err(refused));
        assert_eq!(
            check_command(&MapStateMachine, &known(), FIRST_LEVEL),
            Ok(1)
        );
    }
}
