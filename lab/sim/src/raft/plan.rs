//! Runs a plan's registers and sets on the key-value store. A set has one key per element.

use anyhow::Result;
use bytes::Bytes;
use fastrand::Rng;
use quorate_lab_plan::{FaultAction, Plan, Reads, WorkloadName, Writes};
use quorate_multi_raft_core::{Input, Outcome, Reply, Request, Write, read_state};
use quorate_raft_cluster_core::{
    Command, CommandResponse, Condition, Expect, Operation, PageQuery, Verdict, View,
};
use serde_json::{Value, json};

use super::parameters::{MAX_MEMBERS, Parameters};
use super::state::{Admin, Raft, Requester, World};
use crate::harness::{Action, Call, DataShape, GROUP, Kind, Response};
use crate::plan::{Features, Setup, Spec, Target, largest_size, numbered};

impl Target for Raft {
    const FEATURES: Features = Features {
        workloads: &[WorkloadName::Register, WorkloadName::Set],
        reads: &[Reads::Linearizable, Reads::Stale],
        writes: &[Writes::Quorum],
        faults: &[
            "power-loss",
            "disk-slow",
            "disk-full",
            "disk-error",
            "disk-corrupt",
            "scale",
        ],
        has_cas: true,
        ..Features::NONE
    };

    fn configure(plan: &Plan, spec: &mut Spec, rng: &mut Rng) -> Result<Setup<Self>> {
        let members = spec.count("members", 3, 1..=MAX_MEMBERS)?;
        let nodes = largest_size(plan, members, 1..=MAX_MEMBERS)?;
        let (mut kind, _) = Self::new(DataShape::PLAIN, rng);
        kind.parameters = Parameters {
            members,
            nodes: MAX_MEMBERS,
            has_small_limits: false,
            lag_bound: 20,
            crashes: false,
            partial_partition: false,
            overlapping_changes: false,
            slow_installs: false,
            slow_snapshots: None,
            max_apply_bytes: None,
            snapshot_damage: None,
            rebuild: None,
            batch_delay: 0,
            request_timeout_ms: 600,
            // A plan writes far more than a random seed, and must not be throttled by tiny limits.
            compact_after_entries: spec.take("snapshots.compactAfterEntries")?.unwrap_or(200),
            compact_after_bytes: spec.take("snapshots.compactAfterBytes")?.unwrap_or(1 << 20),
            keep_entries: 50,
            pending_bytes: 1 << 20,
            segment_bytes: 16 << 10,
            chunk_bytes: 64 << 10,
            ..kind.parameters
        };
        kind.admin = Admin::new(members);
        kind.clients.clear();
        Ok(Setup {
            config: kind.parameters.config(),
            kind,
            names: numbered("n", nodes),
        })
    }

    fn call(world: &mut World, slot: usize, call: Call) {
        let is_stale = world.script().workload.reads == Some(Reads::Stale);
        let request = match call.action {
            Action::Write | Action::Delete | Action::Add => {
                return world.write_for(slot, call, None);
            }
            Action::Read | Action::ReadSet if is_stale => Request::StaleRead,
            _ => Request::Read,
        };
        world.send_request(slot, Requester::Plan(call), request);
    }

    fn servers(world: &World) -> Vec<usize> {
        world.kind.admin.wanted.iter().copied().collect()
    }

    fn set_fault(world: &mut World, slot: usize, action: &FaultAction, is_on: bool) {
        match action {
            FaultAction::DiskFull => world.push_input(slot, Input::ReadOnly(is_on)),
            FaultAction::DiskCorrupt { .. } if is_on => world.corrupt_log(slot),
            _ => {}
        }
    }

    fn scale(world: &mut World, by: i32) {
        let wanted = &mut world.kind.admin.wanted;
        *wanted = (0..wanted.len().saturating_add_signed(by as isize)).collect();
    }
}

/// A register's key, or the prefix of a set's keys.
fn key_of(call: Call) -> String {
    format!("{}/", call.key)
}

impl World {
    /// Writes or deletes a call's key. With a revision, only if the key still has it.
    fn write_for(&mut self, slot: usize, call: Call, revision: Option<u64>) {
        let value = call.id.to_string();
        let key = Bytes::from(
            key_of(call)
                + if call.action == Action::Add {
                    &value
                } else {
                    ""
                },
        );
        let condition = revision.map(|revision| Condition {
            key: key.clone(),
            expect: Expect::Revision(revision),
        });
        let put = Operation::Put {
            ttl: None,
            key,
            value: value.into(),
        };
        let mut command = Command::single(Vec::from_iter(condition), put);
        if call.action == Action::Delete {
            // The reference model needs unique commands, so it also deletes a key that never exists.
            command.operations = [key_of(call), call.id.to_string()]
                .map(|key| Operation::Delete { key: key.into() })
                .into();
        }
        let command = command.encode();
        self.send_request(
            slot,
            Requester::Plan(call),
            Request::Write(Write {
                session: None,
                command,
            }),
        );
    }

    pub(super) fn on_plan_reply(&mut self, slot: usize, call: Call, reply: Reply) {
        let response = match reply {
            Reply::Ready | Reply::Stale { .. } => return self.read_for(slot, call),
            Reply::Outcome {
                outcome: Outcome::Response(bytes),
                ..
            } => match CommandResponse::from_bytes(&bytes) {
                Ok((_, Verdict::Applied(_))) if matches!(call.action, Action::Cas { .. }) => {
                    Response::Ok(json!(true))
                }
                Ok((_, Verdict::Applied(_))) => Response::Ok(Value::Null),
                // Values are unique, so another revision has another value.
                Ok((_, Verdict::Failed(_))) => Response::Ok(json!(false)),
                other => panic!("{other:?} is not a valid response to {call:?}"),
            },
            Reply::Refused(why) => Response::Fail(format!("{why:?}")),
            Reply::Unknown => Response::Info("the outcome is unknown".into()),
            reply => panic!("{reply:?} is not a valid reply to {call:?}"),
        };
        self.respond(call.id, response);
    }

    /// Reads a member's state. That ends a read, and is the first half of a compare-and-set.
    fn read_for(&mut self, slot: usize, call: Call) {
        let query = PageQuery {
            prefix: key_of(call).into(),
            limit: usize::MAX,
            bytes: usize::MAX,
            ..PageQuery::default()
        };
        let page = read_state(&self.nodes[slot].disk.raft.store, GROUP).and_then(|state| {
            state
                .map(|state| View::new(state.as_ref(), GROUP).page(&query))
                .transpose()
        });
        let Some(page) = page.expect("the store is readable") else {
            return self.respond(
                call.id,
                Response::Fail("a snapshot is being installed".into()),
            );
        };
        let values = page
            .entries
            .iter()
            .map(|entry| serde_json::from_slice(&entry.record.value));
        let values: Vec<u64> = values
            .collect::<Result<_, _>>()
            .expect("clients write numbers");
        let result = match call.action {
            Action::Cas { expected } if values == [expected] => {
                return self.write_for(slot, call, Some(page.entries[0].record.mod_revision));
            }
            Action::Cas { .. } => json!(false),
            Action::ReadSet => json!(values),
            _ => json!(values.first()),
        };
        self.respond(call.id, Response::Ok(result));
    }
}
