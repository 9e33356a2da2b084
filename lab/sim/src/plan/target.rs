//! What a simulation provides so that it can run a plan.

use std::ops::RangeInclusive;

use anyhow::{Context, Result};
use fastrand::Rng;
use quorate_history::Operation;
use quorate_lab_plan::{FaultAction, Plan, Reads, WorkloadName, Writes};
use serde_json::Value;

use super::spec::Spec;
use crate::harness::{Call, Config, Kind, World};

/// The settings of a plan that a simulation can honor.
pub struct Features {
    pub workloads: &'static [WorkloadName],
    pub reads: &'static [Reads],
    pub writes: &'static [Writes],
    /// The faults besides kills, pauses, partitions and delays.
    pub faults: &'static [&'static str],
    /// Whether registers have compare-and-set, and can be deleted.
    pub has_cas: bool,
    /// Whether clients call [`Target::owner`] instead of any server.
    pub has_owners: bool,
    pub default_keys: u64,
    /// The most keys, if they stay the same for a whole run. Otherwise old keys retire.
    pub fixed_keys: Option<u64>,
}

impl Features {
    pub const NONE: Self = Self {
        workloads: &[],
        reads: &[],
        writes: &[],
        faults: &[],
        has_cas: false,
        has_owners: false,
        default_keys: 4,
        fixed_keys: None,
    };

    /// The number of keys in use at a time.
    pub fn keys(&self, plan: &Plan) -> u64 {
        plan.workload.keys.unwrap_or(self.default_keys)
    }
}

/// A simulation with the size that a plan asks for.
pub struct Setup<K: Kind> {
    pub kind: K,
    pub config: Config<K>,
    /// The name of each node in the plan and in the history.
    pub names: Vec<String>,
}

/// A simulation that can be the target of a plan.
pub trait Target: Kind {
    const FEATURES: Features;

    /// Takes the fields that it models from the spec. The seed draws the internal limits.
    fn configure(plan: &Plan, spec: &mut Spec, rng: &mut Rng) -> Result<Setup<Self>>;

    /// Handles a call at a running process. [`World::respond`] completes it.
    fn call(world: &mut World<Self>, at: usize, call: Call);

    /// The first operation of the history, if the checker needs parameters.
    fn preamble(_plan: &Plan) -> Option<Operation> {
        None
    }

    /// The nodes that serve clients.
    fn servers(world: &World<Self>) -> Vec<usize> {
        (0..world.nodes.len())
            .filter(|at| world.nodes[*at].is_wanted)
            .collect()
    }

    /// The other nodes that a fault can hit.
    fn workers(_world: &World<Self>) -> Vec<usize> {
        Vec::new()
    }

    /// The node that serves a key. A client remembers it until a call fails.
    fn owner(world: &World<Self>, _key: u64) -> Option<usize> {
        world.group_leader()
    }

    /// The rate limit of a key, as the `rate` checker reads it.
    fn limit(_world: &World<Self>, _key: u64) -> Value {
        Value::Null
    }

    /// Describes why the load or a fault with `awaitReady` must still wait.
    fn not_ready(world: &World<Self>) -> Option<String> {
        world.not_ready()
    }

    /// Begins or ends the kind's own part of a fault on a node.
    fn set_fault(_world: &mut World<Self>, _at: usize, _action: &FaultAction, _is_on: bool) {}

    /// Changes the desired size.
    fn scale(_world: &mut World<Self>, _by: i32) {
        unreachable!("`scale` is not among the features")
    }
}

/// `PREFIX-0`, `PREFIX-1` and so on.
pub fn numbered(prefix: &str, count: usize) -> Vec<String> {
    (0..count)
        .map(|index| format!("{prefix}-{index}"))
        .collect()
}

/// The change of size that faults make together.
pub(super) fn scaled_by<'a>(actions: impl Iterator<Item = &'a FaultAction>) -> i32 {
    actions.fold(0, |sum, action| match action {
        FaultAction::Scale { by } => sum.saturating_add(*by),
        _ => sum,
    })
}

/// The largest size to which a plan scales. Fails if any is out of range.
pub fn largest_size(plan: &Plan, size: usize, range: RangeInclusive<usize>) -> Result<usize> {
    plan.nemeses.iter().try_fold(size, |largest, nemesis| {
        let by = scaled_by(nemesis.faults.iter().map(|fault| &fault.action));
        let scaled = size
            .checked_add_signed(by as isize)
            .filter(|it| range.contains(it));
        let scaled = scaled.with_context(|| {
            format!(
                "nemeses: cannot scale {size} by {by}; the simulator needs {} to {}",
                range.start(),
                range.end()
            )
        })?;
        Ok(largest.max(scaled))
    })
}
