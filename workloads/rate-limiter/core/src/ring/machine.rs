//! The RateLimiter's Raft state machine. It stores the hash ring (the member list), the rules and the tenant overrides.

use bytes::{Buf, Bytes};
use quorate_multi_raft_core::metadata::{self, Get};
use quorate_multi_raft_core::{MIN_INDEX_JUMP, StateMachine, Txn, undecodable};
use quorate_store::StateError;

use super::{Command, MIN_FEATURE_LEVEL, Ring};
use crate::overrides::OverrideSet;

const RING: &[u8] = b"ring";
/// The value is an 8-byte version followed by the rules' text.
const RULES: &[u8] = b"rules";
/// The value is an 8-byte version followed by an [`OverrideSet`] as JSON.
const OVERRIDES: &[u8] = b"overrides";

/// The state of the Raft group.
#[derive(Clone, Debug, Default)]
pub struct Metadata {
    /// The members that own counters.
    pub ring: Ring,
    /// The version and text of the rules. `None` until some are stored.
    pub rules: Option<(u64, Bytes)>,
    /// The version and JSON of the tenant overrides. `None` until the first change.
    pub overrides: Option<(u64, Bytes)>,
}

/// Applies ring and rule commands. Responses are empty: the proposer reads the state instead.
#[derive(Clone, Copy, Debug, Default)]
pub struct Machine;

impl Machine {
    /// Encodes a command for the Raft log.
    #[must_use]
    pub fn encode(command: &Command) -> Bytes {
        serde_json::to_vec(command)
            .expect("a command is JSON")
            .into()
    }
}

impl StateMachine for Machine {
    fn apply(&self, txn: &mut Txn<'_, '_>, _: u64, command: Bytes) -> Result<Bytes, StateError> {
        match decode(&command)? {
            Command::Rules { version, text } => {
                let known = versioned_text(txn.get(RULES)?)?;
                if known.is_none_or(|(known, _)| known < version) {
                    let stored = [&version.to_be_bytes()[..], text.as_bytes()].concat();
                    txn.put(RULES, stored.into());
                }
            }
            Command::Overrides { base, changes, now } => {
                let known = versioned_text(txn.get(OVERRIDES)?)?;
                let (version, text) = known.unwrap_or((0, Bytes::from_static(b"[]")));
                if version == base {
                    let mut set: OverrideSet = serde_json::from_slice(&text)
                        .map_err(|reason| undecodable("the stored overrides", reason))?;
                    set.apply(changes, now);
                    let mut stored = (version + 1).to_be_bytes().to_vec();
                    serde_json::to_writer(&mut stored, &set).expect("overrides are JSON");
                    txn.put(OVERRIDES, stored.into());
                }
            }
            command => {
                let mut ring = ring_in(txn.get(RING)?)?;
                if ring.apply(command) {
                    let bytes = serde_json::to_vec(&ring);
                    let bytes = bytes.map_err(|error| StateError::Corrupt(error.to_string()))?;
                    txn.put(RING, bytes.into());
                }
            }
        }
        Ok(Bytes::new())
    }

    fn required_level(&self, command: &Bytes) -> Result<u32, StateError> {
        Ok(decode(command)?.level())
    }

    fn min_level(&self) -> u32 {
        MIN_FEATURE_LEVEL
    }

    /// The metadata is small, and a restarted member cannot join the ring without it.
    fn needs_space(&self, _: &Bytes) -> bool {
        false
    }

    fn restore_value(&self, _: &[u8], value: Bytes, _: u64) -> Result<Bytes, StateError> {
        Ok(value)
    }

    /// A member ignores a ring that is older than its own.
    fn finish_rebuild(&self, txn: &mut Txn<'_, '_>, _: u64) -> Result<(), StateError> {
        let mut ring = ring_in(txn.get(RING)?)?;
        ring.version += MIN_INDEX_JUMP;
        txn.put(RING, serde_json::json!(ring).to_string().into());
        Ok(())
    }

    fn finish_restore(&self, _: &mut Txn<'_, '_>, _: u64) -> Result<(), StateError> {
        Ok(())
    }
}

impl metadata::Machine for Machine {
    type State = Metadata;

    fn read(get: Get<'_>) -> Result<Metadata, StateError> {
        let (ring, rules) = (ring_in(get(RING)?)?, versioned_text(get(RULES)?)?);
        let overrides = versioned_text(get(OVERRIDES)?)?;
        Ok(Metadata {
            ring,
            rules,
            overrides,
        })
    }
}

fn decode(bytes: &[u8]) -> Result<Command, StateError> {
    serde_json::from_slice(bytes).map_err(|reason| undecodable("the command", reason))
}

fn ring_in(bytes: Option<Bytes>) -> Result<Ring, StateError> {
    let Some(bytes) = bytes else {
        return Ok(Ring::default());
    };
    serde_json::from_slice(&bytes).map_err(|reason| undecodable("the stored ring", reason))
}

fn versioned_text(bytes: Option<Bytes>) -> Result<Option<(u64, Bytes)>, StateError> {
    let Some(mut text) = bytes else {
        return Ok(None);
    };
    let missing = |_| undecodable("the stored rule set", "it has no version");
    let version = text.try_get_u64().map_err(missing)?;
    Ok(Some((version, text)))
}

#[cfg(test)]
mod tests {
    use quorate_multi_raft_core::conformance::{
        apply_command, assert_stops_at_command, assert_stops_at_state,
    };
    use quorate_multi_raft_core::{FIRST_LEVEL, Refused, check_command};

    use super::*;

    /// Commands as earlier releases write them.
    const JOIN: &str = r#"{"Join":{"id":{"name":"a-0","incarnation":1},"replaces":null}}"#;
    const LEAVE: &str = r#"{"Leave":{"name":"a-0","incarnation":1}}"#;
    const SET_RULES: &str = r#"{"Rules":{"version":1,"text":""}}"#;

    #[test]
    fn an_undecodable_command_stops_the_machine() {
        for unknown in [
            r#"{"Drain":{"name":"a-0"}}"#,
            r#"{"Rules":{"version":1,"text":"","dryRun":true}}"#,
            r#"{"Leave":{"name":"a-0","incarnation":1,"zone":"z"}}"#,
            r#"{"Rules":{"version":1,"text":""}}{}"#,
            "",
        ] {
            assert_stops_at_command(&Machine, &JOIN.into(), &unknown.into());
        }
    }

    #[test]
    fn undecodable_state_stops_the_machine() {
        let newer = r#"{"version":1,"members":{},"weights":{}}"#;
        assert_stops_at_state(&Machine, &JOIN.into(), RING, newer.into());
        assert_stops_at_state(&Machine, &SET_RULES.into(), RULES, "short".into());
    }

    #[test]
    fn a_delayed_override_does_not_undo_a_later_change() {
        let put = r#"{"Overrides":{"base":0,"now":0,"changes":[{"Put":{"rule":"a","key":"k","tenant":"t","limit":1}}]}}"#;
        let delete =
            r#"{"Overrides":{"base":1,"now":0,"changes":[{"Delete":{"rule":"a","tenant":"t"}}]}}"#;
        let store = quorate_store::MapStore::default();
        for command in [put, delete, put] {
            apply_command(&Machine, &store, metadata::GROUP, command.into()).unwrap();
        }
        let state = metadata::applied::<Machine>(&store).unwrap().unwrap();
        assert_eq!(state.overrides, Some((2, "[]".into())));
    }

    #[test]
    fn rules_are_read_under_each_stored_name_and_written_under_the_latest() {
        let store = quorate_store::MapStore::default();
        for (version, name) in (1..).zip(["Rules", "RulesV2", "RulesV3"]) {
            let command = format!(r#"{{"{name}":{{"version":{version},"text":"{name}"}}}}"#);
            apply_command(&Machine, &store, metadata::GROUP, command.into()).unwrap();
            let state = metadata::applied::<Machine>(&store).unwrap().unwrap();
            assert_eq!(state.rules, Some((version, name.into())));
        }
        let command = Command::Rules {
            version: 1,
            text: String::new(),
        };
        assert_eq!(
            Machine::encode(&command),
            r#"{"RulesV3":{"version":1,"text":""}}"#
        );
    }

    #[test]
    fn a_command_above_the_feature_level_is_refused() {
        for command in [JOIN, LEAVE].map(Bytes::from) {
            let refused = Refused::TooNew {
                needed: 1,
                level: 0,
            };
            assert_eq!(check_command(&Machine, &command, 0), Err(refused));
            assert_eq!(check_command(&Machine, &command, FIRST_LEVEL), Ok(1));
        }
        for command in [
            r#"{"RulesV3":{"version":1,"text":""}}"#,
            r#"{"Overrides":{"base":0,"changes":[],"now":0}}"#,
        ] {
            assert!(check_command(&Machine, &command.into(), 2).is_err());
            assert_eq!(check_command(&Machine, &command.into(), 3), Ok(3));
        }
    }
}
