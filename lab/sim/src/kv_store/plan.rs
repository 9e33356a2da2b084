//! Runs a plan's workload on the table `default`.

use std::time::Duration;

use anyhow::{Result, ensure};
use fastrand::Rng;
use quorate_history::Operation;
use quorate_kv_store_core::api::ReadLevel;
use quorate_kv_store_core::eventual::EventualConfig;
use quorate_kv_store_core::keys::{self, Class};
use quorate_kv_store_core::placement;
use quorate_lab_plan::WorkloadName::{Bank, Counter, ListAppend, Mixed, Register, Set};
use quorate_lab_plan::{FaultAction, Plan, Reads};
use quorate_wire::{Limit, kv_store as limits};

use super::calls::{OpenCall, Table, open_accounts};
use super::parameters::{MAX_REPLICATION_FACTOR, Parameters};
use super::state::{KvStore, Requester, World};
use crate::harness::{Call, Response};
use crate::plan::{Features, Setup, Spec, Target, largest_size, numbered};

const TABLE: &str = "default";

impl Target for KvStore {
    const FEATURES: Features = Features {
        workloads: &[Register, Mixed, Counter, Set, Bank, ListAppend],
        reads: &[Reads::Linearizable, Reads::Stale],
        faults: &[
            "terminate",
            "power-loss",
            "disk-slow",
            "disk-full",
            "clock-skew",
            "clock-jump",
            "scale",
        ],
        has_cas: true,
        default_keys: 8,
        ..Features::NONE
    };

    fn configure(plan: &Plan, spec: &mut Spec, rng: &mut Rng) -> Result<Setup<Self>> {
        let (name, plan_class) = (plan.workload.name, table_class(spec)?);
        ensure!(
            name != Mixed || plan_class == Class::Mixed,
            "workload.type: `mixed` needs a Mixed table `{TABLE}`"
        );
        ensure!(
            plan.workload.reads != Some(Reads::Stale) || matches!(name, Register | Counter | Set),
            "workload.reads: the simulator has no `stale` for `{name}`; remove it"
        );
        let parameters = parameters(plan, spec, rng)?;
        let (config, names) = (parameters.config(), numbered("n", parameters.max_members));
        let mut kind = Self::with(parameters);
        kind.plan_class = plan_class;
        Ok(Setup {
            kind,
            config,
            names,
        })
    }

    fn preamble(plan: &Plan) -> Option<Operation> {
        (plan.workload.name == Bank).then(|| open_accounts(Self::FEATURES.keys(plan)))
    }

    fn call(world: &mut World, at: usize, call: Call) {
        if !world.is_ready(at) {
            return world.respond(call.id, Response::Fail("the member is not ready".into()));
        }
        let is_stale = world.script().workload.reads == Some(Reads::Stale);
        let table = Table {
            prefix: keys::table_key(world.kind.plan_class, TABLE, b""),
            reads: if is_stale {
                ReadLevel::Local
            } else {
                ReadLevel::Strong
            },
            majority: world.kind.parameters.majority() as u32,
        };
        let open = Box::new(OpenCall::new(call, table));
        let request = open.first_request();
        world.send_request(at, Requester::Call(open, None), request);
    }

    fn servers(world: &World) -> Vec<usize> {
        (0..world.kind.size.replicas as usize).collect()
    }

    fn set_fault(world: &mut World, at: usize, action: &FaultAction, is_on: bool) {
        match *action {
            FaultAction::Terminate if is_on => world.terminate(at),
            FaultAction::DiskFull => world.set_disk_full(at, is_on),
            FaultAction::ClockSkew { offset_ms } | FaultAction::ClockJump { offset_ms, .. } => {
                world.kind.machines[at].clock_offset_ms = if is_on { offset_ms } else { 0 };
            }
            _ => {}
        }
    }

    fn scale(world: &mut World, by: i32) {
        world.resize(world.kind.size.replicas.saturating_add_signed(by) as usize);
    }
}

fn table_class(spec: &mut Spec) -> Result<Class> {
    if spec.length("tables") == 0 {
        return Ok(Class::Mixed);
    }
    spec.require("tables.0.name", TABLE)?;
    spec.variant("tables.0.writes", &[Class::Mixed, Class::Strong])
}

fn parameters(plan: &Plan, spec: &mut Spec, rng: &mut Rng) -> Result<Parameters> {
    let replication_factor = spec.count("replicationFactor", 3, 1..=MAX_REPLICATION_FACTOR)?;
    ensure!(
        !replication_factor.is_multiple_of(2),
        "target.spec.replicationFactor: must be 1, 3 or 5"
    );
    let drawn = Parameters {
        replication_factor,
        ..Parameters::draw(rng)
    };
    let sizes = drawn.metadata_voters()..=limits::MAX_MEMBERS;
    let members = spec.count("replicas", 3, sizes.clone())?;
    let mut limit = |it: Limit| {
        spec.count(
            it.field,
            it.default as usize,
            it.min as usize..=it.max as usize,
        )
        .map(|count| count as u64)
    };
    let placement = placement::Config {
        replication_factor,
        split_bytes: limit(limits::SPLIT_BYTES)?,
        split_requests_per_second: limit(limits::SPLIT_REQUESTS_PER_SECOND)?,
        merge_bytes: limit(limits::MERGE_BYTES)?,
        replace_after: Duration::from_millis(limit(limits::REPLACE_AFTER_MS)?),
        load_window: Duration::from_secs(1),
        merge_delay: Duration::from_secs(3),
        ..drawn.placement.clone()
    };
    ensure!(
        4 * placement.merge_bytes <= placement.split_bytes,
        "target.spec.ranges.mergeBytes: must be at most a quarter of splitBytes"
    );
    let eventual = EventualConfig::default();
    Ok(Parameters {
        members,
        max_members: largest_size(plan, members, sizes)?,
        zones: 1,
        has_failures: true,
        fatal_step: None,
        request_timeout: Duration::from_millis(limit(limits::REQUEST_TIMEOUT_MS)?),
        transaction_timeout: Duration::from_millis(500),
        fold_interval: eventual.fold_interval,
        hint_lifetime: eventual.hint_lifetime,
        tombstone_lifetime: eventual.tombstone_lifetime,
        batch_bytes: eventual.batch_bytes,
        max_log_bytes: 1 << 20,
        placement,
        ..drawn
    })
}
