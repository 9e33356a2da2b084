//! Runs a plan's registers, counters and sets on the GeoStore.

use std::time::Duration;

use anyhow::{Result, ensure};
use bytes::Bytes;
use fastrand::Rng;
use quorate_geo_store_core::api::{
    self, Command, Error, Operation, Outcome, ReadLevel, Request, WriteLevel,
};
use quorate_geo_store_core::node::Input;
use quorate_lab_plan::{FaultAction, Plan, Reads, Workload, WorkloadName, Writes};
use serde_json::{Value, json};

use super::keys::{get, step, text};
use super::parameters::{Parameters, REGIONS};
use super::state::{GeoStore, World};
use crate::harness::{Action, Call, Config, Response};
use crate::plan::{Features, Setup, Spec, Target, largest_size, numbered};

const MAX_MEMBERS: usize = 7;

impl Target for GeoStore {
    const FEATURES: Features = Features {
        workloads: &[
            WorkloadName::Register,
            WorkloadName::Counter,
            WorkloadName::Set,
            WorkloadName::Crdt,
        ],
        reads: &[Reads::Stale, Reads::Quorum, Reads::Session],
        writes: &[Writes::One, Writes::Quorum, Writes::All],
        faults: &[
            "power-loss",
            "disk-full",
            "clock-skew",
            "clock-jump",
            "scale",
        ],
        ..Features::NONE
    };

    fn configure(plan: &Plan, spec: &mut Spec, rng: &mut Rng) -> Result<Setup<Self>> {
        let listed = spec.length("regions");
        ensure!(
            listed <= REGIONS.len(),
            "target.spec.regions: the simulator has at most {} regions",
            REGIONS.len()
        );
        let replicas = spec.count("replicas", 1, 1..=MAX_MEMBERS)?;
        let scaling = plan
            .actions()
            .iter()
            .any(|action| matches!(action, FaultAction::Scale { .. }));
        let (mut names, mut regions, mut max_members) = (Vec::new(), Vec::new(), 0);
        for (index, default) in REGIONS
            .iter()
            .enumerate()
            .filter(|(index, _)| listed == 0 || *index < listed)
        {
            let path = |field| format!("regions.{index}.{field}");
            ensure!(
                !scaling || spec.0["regions"][index]["members"].is_null(),
                "target.spec.{}: the simulator scales all regions; use `replicas` instead",
                path("members")
            );
            names.push(spec.take(&path("name"))?.unwrap_or(default.to_string()));
            let members = spec.count(&path("members"), replicas, 1..=MAX_MEMBERS)?;
            let factor = spec.count(&path("replicationFactor"), 3, 1..=MAX_MEMBERS)?;
            regions.push((members as u32, factor as u32));
            max_members = largest_size(plan, members, 1..=MAX_MEMBERS)?.max(max_members);
        }
        let parameters = Parameters {
            regions,
            max_members: max_members as u32,
            separate_resources: false,
            request_timeout: Duration::from_millis(spec.take("requestTimeoutMs")?.unwrap_or(3000)),
            session_timeout: Duration::from_millis(spec.take("sessionTimeoutMs")?.unwrap_or(2000)),
            wan_delay: 0,
            clients: 0,
            active_keys: 0,
            scaling,
            ..Parameters::draw(rng)
        };
        let names = names
            .iter()
            .flat_map(|name| numbered(&format!("geo-{name}"), max_members))
            .collect();
        Ok(Setup {
            kind: Self::with(parameters, rng),
            config: Config::default(),
            names,
        })
    }

    fn call(world: &mut World, at: usize, call: Call) {
        let Workload { reads, writes, .. } = world.script().workload;
        // A final read at quorum would repair the replica that it is meant to check.
        let reads = reads.filter(|_| !call.is_final);
        let has_session = !call.is_final && world.script().workload.keeps_session(call.process);
        let (data_type, value) = (None, text(call.id));
        let operation = match call.action {
            Action::Write => Operation::Set {
                data_type,
                value,
                context: None,
                timestamp_ms: None,
            },
            Action::Add => Operation::Add {
                data_type,
                elements: vec![value],
            },
            Action::Remove { element } => Operation::Remove(vec![text(element)]),
            Action::Delete => Operation::Delete,
            Action::Increment { by } => Operation::Increment {
                data_type,
                by,
                idempotency_key: None,
            },
            _ => get().operation,
        };
        let request = Request {
            command: Command::Key {
                key: text(call.key),
                steps: vec![step(&[], operation)],
            },
            write: match writes {
                Some(Writes::One) => WriteLevel::One,
                Some(Writes::Quorum) | None => WriteLevel::Quorum,
                Some(Writes::All) => WriteLevel::All,
            },
            read: if reads == Some(Reads::Quorum) {
                ReadLevel::Quorum
            } else {
                ReadLevel::One
            },
            session: has_session.then(|| {
                world
                    .kind
                    .plan_sessions
                    .entry(call.process)
                    .or_default()
                    .clone()
            }),
            reply_room: None,
        };
        world.step(at, Input::Request(call.id, request));
    }

    fn preamble(plan: &Plan) -> Option<quorate_history::Operation> {
        let workload = &plan.workload;
        let sessions = (0..plan.concurrency).filter(|it| workload.keeps_session(*it));
        let quorum = workload.reads == Some(Reads::Quorum) && workload.writes != Some(Writes::One);
        let value = json!({ "sessions": Vec::from_iter(sessions), "quorum": quorum });
        let stated =
            quorate_history::Operation::new(plan.concurrency as u64, "guarantees", "", value);
        (workload.name == WorkloadName::Crdt).then(|| stated.ok(()))
    }

    fn servers(world: &World) -> Vec<usize> {
        let regions = world.kind.regions.iter().enumerate();
        regions
            .flat_map(|(index, region)| {
                world
                    .kind
                    .parameters
                    .nodes_of(index)
                    .take(region.desired.members as usize)
            })
            .collect()
    }

    fn not_ready(world: &World) -> Option<String> {
        world.not_ready().or_else(|| world.not_healed())
    }

    fn set_fault(world: &mut World, at: usize, action: &FaultAction, is_on: bool) {
        match *action {
            FaultAction::DiskFull => world.set_disk_full(at, is_on),
            FaultAction::ClockSkew { offset_ms } | FaultAction::ClockJump { offset_ms, .. } => {
                world.set_clock_offset(at, if is_on { offset_ms } else { 0 });
            }
            _ => {}
        }
    }

    fn scale(world: &mut World, by: i32) {
        for region in &mut world.kind.regions {
            region.desired.members = region.desired.members.saturating_add_signed(by);
        }
    }
}

impl World {
    pub(super) fn on_plan_response(&mut self, id: u64, result: Result<api::Response, Error>) {
        let Some(call) = self.open_call(id) else {
            return;
        };
        let response = match result {
            Ok(response) => {
                self.kind
                    .plan_sessions
                    .extend(response.session.map(|token| (call.process, token)));
                Response::Ok(result_of(call, &response.outcomes[0]))
            }
            Err(error @ Error::Timeout(_)) => Response::Info(error.to_string()),
            Err(error @ (Error::Unavailable(_) | Error::Loading | Error::SessionTimeout)) => {
                Response::Fail(error.to_string())
            }
            Err(error) => panic!("a valid request fails: {error}: {call:?}"),
        };
        self.respond(id, response);
    }
}

fn result_of(call: Call, outcome: &Outcome) -> Value {
    let number =
        |bytes: &Bytes| serde_json::from_slice::<Value>(bytes).expect("clients write numbers");
    match (outcome, call.action) {
        (Outcome::Value(Some(item)), _) => match &item.value {
            api::Value::Counter(sum) => json!(*sum as i64),
            api::Value::Register(value) => number(value),
            api::Value::Set(elements) => elements.iter().map(number).collect(),
            other => panic!("{call:?} reads {other:?}"),
        },
        (_, Action::ReadSet) => json!([]),
        (_, Action::ReadCounter) => json!(0),
        _ => Value::Null,
    }
}
