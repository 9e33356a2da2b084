//! Which workloads and options a store can express, and how they are checked by default.

use std::fmt::Display;

use anyhow::{Result, bail, ensure};
use quorate_check::Checker;
use quorate_lab_plan::WorkloadName::{
    self, Bank, Counter, ListAppend, Lock, Mixed, Queue, Register, Set,
};
use quorate_lab_plan::{Reads, Routing, Writes};

use crate::config::Config;

const MAX_KEYS: u64 = 100_000;
/// One transaction opens all accounts, and servers limit its size.
const MAX_ACCOUNTS: u64 = 100;

/// What a store supports.
pub(crate) struct Features {
    pub workloads: &'static [WorkloadName],
    pub reads: &'static [Reads],
    pub writes: &'static [Writes],
    pub routing: &'static [Routing],
    /// Without it, the register workload has no compare-and-set.
    pub has_cas: bool,
}

impl Features {
    /// A store with transactions, of which any node serves any request.
    pub const TRANSACTIONAL: Self = Self {
        workloads: &[Register, Counter, Set, Queue, Bank, ListAppend, Lock],
        reads: &[Reads::Linearizable, Reads::Stale],
        writes: &[Writes::Quorum],
        routing: &[Routing::Pinned, Routing::Random],
        has_cas: true,
    };

    pub(super) fn validate(&self, config: &Config) -> Result<()> {
        let Config {
            system, workload, ..
        } = config;
        let name = workload.name;
        allow(system, "type", Some(name), self.workloads)?;
        allow(system, "reads", workload.reads, self.reads)?;
        allow(system, "writes", workload.writes, self.writes)?;
        allow(system, "routing", workload.routing, self.routing)?;
        allow(system, "tolerance", workload.tolerance, &[])?;
        ensure!(
            workload.reads.is_none() || !matches!(name, Queue | Lock),
            "workload.reads: the {name} workload has no reads; remove the option"
        );
        ensure!(
            workload.reads.is_none() || name != Mixed,
            "workload.reads: the mixed workload reads at every level; remove the option"
        );
        ensure!(
            !workload.deletes || name == Register,
            "workload.deletes: only the register workload has this option"
        );
        ensure!(
            !workload.timeout.is_zero(),
            "workload.timeout: must be positive"
        );
        let (min, max) = if name == Bank {
            (2, MAX_ACCOUNTS)
        } else {
            (1, MAX_KEYS)
        };
        ensure!(
            workload.keys.is_none_or(|keys| (min..=max).contains(&keys)),
            "workload.keys: must be from {min} to {max} for the {name} workload"
        );
        Ok(())
    }
}

fn allow<T: PartialEq + Display>(
    system: &str,
    field: &str,
    value: Option<T>,
    allowed: &[T],
) -> Result<()> {
    let Some(value) = value.filter(|value| !allowed.contains(value)) else {
        return Ok(());
    };
    ensure!(
        !allowed.is_empty(),
        "workload.{field}: {system} has no such option; remove it"
    );
    let allowed: Vec<_> = allowed.iter().map(T::to_string).collect();
    bail!(
        "workload.{field}: {system} does not support `{value}`; it supports {}",
        allowed.join(", ")
    )
}

/// The checkers for a store that claims to behave like a single copy.
pub(crate) fn checkers(config: &Config) -> Vec<Checker> {
    vec![match config.workload.name {
        Register => Checker::Linearizable,
        Counter => Checker::Counter,
        Set => Checker::Set,
        Queue => Checker::Queue,
        Bank => Checker::Bank,
        ListAppend => Checker::StrictSerializable,
        Lock => Checker::Lock,
        WorkloadName::Watch => Checker::Watch,
        Mixed => return vec![Checker::MixedLevels, Checker::Convergence],
        _ => return Vec::new(),
    }]
}
