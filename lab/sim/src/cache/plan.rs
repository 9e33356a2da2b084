//! Runs a plan's registers and sets on the Cache. A set is a string or list that clients append to.

use anyhow::{Context, Result};
use fastrand::Rng;
use quorate_cache_core::aof::AppendFsync;
use quorate_cache_core::cluster::Acknowledge;
use quorate_lab_plan::{FaultAction, Plan, WorkloadName};
use quorate_wire::cache::VOTERS;
use serde_json::{Value, json};

use super::op::{Kind, Op, Reply};
use super::parameters::{MAX_LEASE, Parameters};
use super::state::{Cache, World};
use super::store::{FIRST_EXPIRING_KEY, slot_of};
use crate::harness::{Action, Call, DataShape, Kind as _, Response};
use crate::plan::{Features, Setup, Spec, Target, largest_size, numbered};

const MAX_SHARDS: usize = 8;

impl Target for Cache {
    const FEATURES: Features = Features {
        workloads: &[WorkloadName::Register, WorkloadName::Set],
        faults: &["terminate", "power-loss", "disk-slow", "scale"],
        has_owners: true,
        fixed_keys: Some(FIRST_EXPIRING_KEY as u64),
        ..Features::NONE
    };

    fn configure(plan: &Plan, spec: &mut Spec, rng: &mut Rng) -> Result<Setup<Self>> {
        let mode: Option<String> = spec.take("mode")?;
        let is_unsharded = mode.as_deref() == Some("Replicated");
        anyhow::ensure!(
            is_unsharded || mode.as_deref() == Some("Cluster"),
            "target.spec.mode: the simulator has only `Cluster` and `Replicated`; set one, or run without --sim"
        );
        let limit = if is_unsharded { 1 } else { MAX_SHARDS };
        let shards = spec.count("shards", 1, 1..=limit)?;
        let replicas = spec.count("replicas", 2, 0..=4)?;
        let voters = VOTERS as usize;
        let max_shards = largest_size(plan, shards, voters.div_ceil(1 + replicas)..=limit)?;
        let (mut kind, _) = Self::new(DataShape::PLAIN, rng);
        (kind.layout.shards, kind.layout.replicas) = (shards as u32, replicas as u32);
        kind.parameters = Parameters {
            layout: kind.layout,
            memory: memory(spec)?,
            fsync: fsync(spec)?,
            scales: 0,
            scales_back: false,
            latency: 0,
            transfer_rate: None,
            aborts_scripts: false,
            has_functions: false,
            has_pipelines: false,
            segment_bytes: 16 << 10,
            save_odds: 100,
            leader_changes: false,
            skew: false,
            is_unsharded,
            one_crash: false,
            loses_volumes: false,
            ..kind.parameters
        };
        let settings = &mut kind.parameters.settings;
        settings.lease = MAX_LEASE;
        settings.send_window = 16;
        settings.is_persistent = kind.parameters.fsync.is_some();
        settings.group = numbered("n", voters).into_iter().map(Into::into).collect();
        (settings.backlog, settings.snapshot_chunk_bytes) = (64 << 10, 16 << 10);
        let variants: &[_] = match replicas {
            0 => &[Acknowledge::Primary],
            _ => &[Acknowledge::Replica, Acknowledge::Primary],
        };
        settings.acknowledge = spec.variant("replication.acknowledge", variants)?;
        kind.clients.clear();
        Ok(Setup {
            config: kind.parameters.config(),
            kind,
            names: numbered("n", max_shards * (1 + replicas)),
        })
    }

    fn call(world: &mut World, at: usize, call: Call) {
        let (now, key) = (world.now(), call.key as u8);
        let kind = match call.action {
            Action::Write | Action::Add => Kind::Write {
                appends: call.action == Action::Add,
            },
            _ => Kind::Read,
        };
        let floor = world.kind.oracle.floor(key);
        world.request(
            call.process,
            Op {
                number: call.id,
                key,
                kind,
                floor,
            },
            at,
        );
        // The reply waits for the replicas, but has the value of this moment.
        if kind == Kind::Read
            && let Some(process) = &mut world.nodes[at].process
        {
            let writes = process.store.writes(key, now).into_iter();
            let values: Vec<u64> = writes
                .map(|write| world.kind.oracle.requests[&write])
                .collect();
            let result = if call.action == Action::Read {
                json!(values.last())
            } else {
                json!(values)
            };
            world.kind.read_results.insert(call.id, result);
        }
    }

    fn owner(world: &World, key: u64) -> Option<usize> {
        let mut shards = world.kind.map.shards.iter();
        let shard = shards.find(|shard| shard.slots.contains(slot_of(key as u8)))?;
        world.node_named(&shard.primary.as_ref()?.name)
    }

    fn not_ready(world: &World) -> Option<String> {
        let mut processes = world.nodes.iter().filter_map(|node| node.process.as_ref());
        let shards = &world.kind.map.shards;
        // Until a restart is noticed, the map lists the previous process as in sync.
        let behind = processes.find(|it| {
            !it.node.is_complete() || !shards.iter().any(|shard| shard.has_in_sync(it.node.id()))
        });
        world
            .not_ready()
            .or(behind.map(|it| format!("{} is not in sync", it.node.id())))
    }

    fn set_fault(world: &mut World, at: usize, action: &FaultAction, is_on: bool) {
        if is_on && *action == FaultAction::Terminate {
            world.restart(at);
        }
    }

    fn scale(world: &mut World, by: i32) {
        let layout = &mut world.kind.layout;
        layout.generation += 1;
        layout.shards = layout.shards.saturating_add_signed(by);
    }
}

fn fsync(spec: &mut Spec) -> Result<Option<AppendFsync>> {
    let persistence = spec.take::<Value>("persistence")?;
    let persistence = persistence.filter(|it| *it != json!({}));
    let mut spec = Spec(json!({ "persistence": persistence }));
    let is_enabled = spec.take("persistence.enabled")?.unwrap_or(true);
    let fsync = spec.variant(
        "persistence.appendFsync",
        &[AppendFsync::EverySecond, AppendFsync::Always],
    )?;
    spec.finish()?;
    Ok(is_enabled.then_some(fsync))
}

fn memory(spec: &mut Spec) -> Result<u64> {
    let text = spec.take("memory")?.unwrap_or(String::from("256Mi"));
    let in_unit = |(unit, bytes): (&str, u64)| {
        text.strip_suffix(unit)?
            .parse::<u64>()
            .ok()?
            .checked_mul(bytes)
    };
    let bytes = [("Mi", 1 << 20), ("Gi", 1 << 30)]
        .into_iter()
        .find_map(in_unit);
    bytes.context("target.spec.memory: the simulator needs a whole number of Mi or Gi")
}

impl World {
    pub(super) fn on_plan_reply(&mut self, op: Op, reply: Reply) {
        let result = self.kind.read_results.remove(&op.number);
        let response = match reply {
            Reply::Done => Response::Ok(result.unwrap_or(Value::Null)),
            Reply::Moved(_) => Response::Moved,
            Reply::Failed => Response::Fail("the shard is unavailable".into()),
        };
        self.respond(op.number, response);
    }
}
