//! Runs a plan's requests on the RateLimiter. Each key is one counter of one rule.

use std::num::NonZeroU32;

use anyhow::{Context, Result, ensure};
use fastrand::Rng;
use quorate_lab_plan::{FaultAction, Plan, WorkloadName};
use quorate_rate_limiter_core::ring::SLOTS;
use quorate_rate_limiter_core::{
    Action, Algorithm, CounterOp, Descriptor, Effect, OnPartition, OpResult, Quota, Rule, Rules,
    Sharing, Unit, Window,
};
use quorate_wire::rate_limiter::VOTERS;
use serde_json::{Value, json};

use super::oracle::Oracle;
use super::parameters::HANDOVER_BATCH_WITHOUT_PAUSE;
use super::process::Request;
use super::state::{Event, RateLimiter, World};
use crate::harness::{Call, DataShape, Kind, Response};
use crate::plan::{Features, Setup, Spec, Target, numbered};

impl Target for RateLimiter {
    const FEATURES: Features = Features {
        workloads: &[WorkloadName::Rate],
        faults: &["terminate", "power-loss", "disk-slow"],
        default_keys: 20,
        fixed_keys: Some(1000),
        ..Features::NONE
    };

    fn configure(plan: &Plan, spec: &mut Spec, rng: &mut Rng) -> Result<Setup<Self>> {
        spec.require("mode", "Cluster")?;
        let members = spec.count("replicas", 1, 1..=9)?;
        let voters = members.min(VOTERS.into());
        let (mut kind, mut config) = Self::new(DataShape::PLAIN, rng);
        config
            .group
            .as_mut()
            .expect("the members have a Raft group")
            .members = voters;
        (kind.parameters.members, kind.parameters.voters) = (members, voters);
        kind.admission = None;
        kind.parameters.slots = SLOTS;
        kind.parameters.latency = 0;
        kind.parameters.overdraft = false;
        kind.parameters.overrides = false;
        kind.parameters.full_disks = false;
        kind.parameters.full_queues = false;
        kind.parameters.transfer_rate = None;
        kind.parameters.handover_batch = HANDOVER_BATCH_WITHOUT_PAUSE;
        kind.parameters.max_counters = 10_000;
        // The check for early refusals assumes the small limits and short pauses of random seeds.
        kind.oracle = Oracle::new(false, true);

        let rules = spec.length("rules").max(1);
        ensure!(
            Self::FEATURES.keys(plan) >= rules as u64,
            "workload.keys: the simulator needs one for each of the {rules} rules"
        );
        kind.plan_limits = (0..rules)
            .map(|index| rule(plan, spec, index))
            .collect::<Result<_>>()?;
        kind.rules = Rules::new(
            kind.plan_limits
                .iter()
                .map(|(rule, _)| rule.clone())
                .collect(),
            (1, 2),
        );
        for index in 0..rules as u64 {
            ensure!(
                kind.ops_of(index).len() == 1,
                "target.spec.rules.{index}: its requests match another rule too; the simulator needs another `by` or `domain`"
            );
        }
        Ok(Setup {
            kind,
            config,
            names: numbered("n", members),
        })
    }

    fn call(world: &mut World, at: usize, call: Call) {
        if !world.has_joined(at) {
            return world.respond(call.id, Response::Fail("the member is not ready".into()));
        }
        let ops = world.kind.ops_of(call.key);

        world.handle_request(
            at,
            Request {
                ops,
                begun: world.now(),
                call: Some(call.id),
            },
        );
    }

    fn limit(world: &World, key: u64) -> Value {
        world.kind.rule_of(key).1.clone()
    }

    fn not_ready(world: &World) -> Option<String> {
        let is_settled = |at: usize| {
            world.nodes[at]
                .process
                .as_ref()
                .is_some_and(|it| it.ownership().is_settled(world.clock(at)))
        };
        let waiting = (0..world.nodes.len()).find(|at| !is_settled(*at));
        world
            .not_ready()
            .or(waiting.map(|at| format!("n-{at} has not settled")))
    }

    fn set_fault(world: &mut World, at: usize, action: &FaultAction, is_on: bool) {
        if *action != FaultAction::Terminate {
            world.kind.oracle.losses.allow_loss();
        } else if is_on {
            world.after_on(0, at, Event::Leave { at });
        }
    }
}

/// Takes a rule from the spec, with its limit as the `rate` checker reads it.
fn rule(plan: &Plan, spec: &mut Spec, index: usize) -> Result<(Rule, Value)> {
    let path = |field| format!("rules.{index}.{field}");
    let missing = |field| {
        format!(
            "target.spec.{}: the simulator needs this field",
            path(field)
        )
    };
    // The oracle counts requests in a sliding window.
    spec.require(&path("algorithm"), "SlidingLog")?;
    let limit: u32 = spec
        .take(&path("limit"))?
        .with_context(|| missing("limit"))?;
    let window = Window {
        count: spec.take(&path("every"))?.unwrap_or(NonZeroU32::MIN),
        unit: spec.variant(
            &path("unit"),
            &[Unit::Second, Unit::Minute, Unit::Hour, Unit::Day],
        )?,
    };
    let rule = Rule {
        name: spec.take(&path("name"))?.with_context(|| missing("name"))?,
        domain: spec.take(&path("domain"))?,
        when: Vec::new(),
        by: spec
            .take::<Vec<String>>(&path("by"))?
            .filter(|by| !by.is_empty())
            .with_context(|| missing("by"))?,
        by_network: None,
        effect: Effect::Limit(Quota::new(Algorithm::SlidingLog, limit, window)),
        overdraft: false,
        original_limit: None,
        replaces: Vec::new(),
        sharing: spec.variant(
            &path("sharing"),
            &[Sharing::Owner, Sharing::Lease, Sharing::Gossip],
        )?,
        on_partition: spec.variant(
            &path("onPartition"),
            &[OnPartition::Local, OnPartition::Deny, OnPartition::Allow],
        )?,
    };
    let (seconds, tolerance) = (
        window.length() / 1_000_000,
        plan.workload.tolerance.unwrap_or(0),
    );
    Ok((
        rule,
        json!({ "limit": limit, "seconds": seconds, "tolerance": tolerance }),
    ))
}

impl RateLimiter {
    fn rule_of(&self, key: u64) -> &(Rule, Value) {
        &self.plan_limits[key as usize % self.plan_limits.len()]
    }

    fn ops_of(&self, key: u64) -> Vec<CounterOp> {
        let ((rule, _), user) = (self.rule_of(key), key.to_string());
        let entries: Vec<_> = rule
            .by
            .iter()
            .map(|name| (name.as_str(), user.as_str()))
            .collect();
        let domain = rule.domain.as_deref().unwrap_or("lab");
        let descriptor = Descriptor {
            domain,
            entries: &entries,
            cost: 1,
            action: Action::Consume,
            limit_override: None,
        };
        let mut ops = Vec::new();
        self.rules.append_ops(0, &descriptor, &mut ops);
        ops
    }
}

impl World {
    /// Tells a plan's client whether its request is allowed.
    pub(super) fn answer(&mut self, request: &Request, results: &[OpResult]) {
        self.charge_overdraft(request, results);
        if let Some(id) = request.call {
            self.respond(
                id,
                Response::Ok(results.iter().all(|it| it.is_within_limit).into()),
            );
        }
    }
}
