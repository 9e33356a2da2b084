//! Runs a plan's sends and polls on the CommitLog. Each key is a partition of one topic.

use anyhow::Result;
use bytes::Bytes;
use fastrand::Rng;
use quorate_kafka::apis::*;
use quorate_kafka::{Batch, ErrorCode, NewRecord, ProducerStamp, build_batch};
use quorate_lab_plan::{FaultAction, Plan, Workload, WorkloadName, Writes};
use serde_json::json;

use super::client::keys::value_of;
use super::client::state::{Client, TOPIC};
use super::codec::{encode, read};
use super::oracle::Oracle;
use super::parameters::Parameters;
use super::state::{CommitLog, World};
use crate::harness::{Action, Call, DataShape, Kind, Response};
use crate::plan::{Features, Setup, Spec, Target, numbered};
use crate::queue::ms;

/// The connection of the plan's first client. It is above those of all other clients.
pub const FIRST_CONNECTION: usize = 1 << 30;

impl Target for CommitLog {
    const FEATURES: Features = Features {
        workloads: &[WorkloadName::Log],
        writes: &[Writes::One, Writes::All],
        faults: &[
            "terminate",
            "power-loss",
            "disk-slow",
            "disk-full",
            "disk-corrupt",
        ],
        has_owners: true,
        fixed_keys: Some(32),
        ..Features::NONE
    };

    fn configure(plan: &Plan, spec: &mut Spec, rng: &mut Rng) -> Result<Setup<Self>> {
        let brokers = spec.count("brokers", 1, 1..=7)?;
        let (mut kind, mut config) = Self::new(DataShape::PLAIN, rng);
        kind.parameters = Parameters {
            brokers,
            partitions: Self::FEATURES.keys(plan) as i32,
            min_isr: 2,
            segment_bytes: 16 << 10,
            // One consumer stays. It creates the topic, and checks the high watermarks.
            producers: 0,

            think_time: ms(20),
            new_disks: plan
                .actions()
                .iter()
                .any(|it| matches!(it, FaultAction::DiskCorrupt { .. })),
            stale_disks: false,
            loses_volume: false,
            damaged_tails: false,
            damaged_sole_replica: false,
            compacts: false,
            delayed_isr_expansions: false,
            is_unflushed: false,
            clock_skew: false,
            transactions: false,
            bulk_client: false,
            long_copies: false,
            full_volumes: plan.actions().contains(&FaultAction::DiskFull),
            group: None,
            commits_offsets: true,
            backups: false,
            awaits_preferred_leaders: true,
            slowness: 0,
            session_timeout: ms(400),
            max_replica_lag: ms(300),
            max_fetch_bytes: 2000,
            tuning: Default::default(),
            small_raft_limits: false,
            offsets_retention: None,
            expires_transactions: false,
            retention_bytes: None,
            aborts_transactions: false,
            deletes_offsets: false,
            upgrade_at: 0,
            stored_users: false,
            declares_factor: false,
            transfer_rate: None,
            administration: false,
            ..kind.parameters
        };
        (kind.clients, kind.oracle) = (Client::all(&kind.parameters), Oracle::new(false));
        let group = config
            .group
            .as_mut()
            .expect("the brokers have a Raft group");
        (group.members, group.upgrade_at) = (kind.parameters.voters(), 0);
        Ok(Setup {
            kind,
            config,
            names: numbered("n", brokers),
        })
    }

    fn call(world: &mut World, at: usize, call: Call) {
        let frame = match call.action {
            Action::Poll { offset } => encode(call.id as i32, 12, &fetch(call, offset)),
            _ => encode(call.id as i32, 9, &produce(call, &world.script().workload)),
        };
        world.reconnect_and_deliver(FIRST_CONNECTION + call.process, at, frame);
    }

    fn owner(world: &World, key: u64) -> Option<usize> {
        let topic = world.kind.metadata.topics.get(TOPIC)?;
        topic.partitions[key as usize].leader.try_into().ok()
    }

    fn not_ready(world: &World) -> Option<String> {
        let is_served = world.are_all_registered() && Self::owner(world, 0).is_some();
        world
            .not_ready()
            .or((!is_served)
                .then(|| "a broker is not registered, or the topic has no leader".into()))
    }

    fn set_fault(world: &mut World, at: usize, action: &FaultAction, is_on: bool) {
        match action {
            FaultAction::Terminate if is_on => world.controlled_shutdown(at),
            FaultAction::DiskCorrupt { .. } if is_on => {
                world.damage(at);
                world.kill(at);
            }
            FaultAction::DiskFull if is_on => world.nodes[at].disk.fs.set_available(0),
            _ => {}
        }
    }
}

fn produce(call: Call, workload: &Workload) -> ProduceRequest {
    let value = call.id.to_string();
    let record = NewRecord {
        value: Some(value.as_bytes()),
        ..NewRecord::default()
    };
    let records = Some(build_batch(&[record], ProducerStamp::NONE).into());
    let partitions = vec![ProducePartition {
        index: call.key as i32,
        records,
    }];
    let topics = vec![ProduceTopic {
        name: TOPIC.into(),
        partitions,
    }];
    let acks = if workload.writes == Some(Writes::One) {
        1
    } else {
        -1
    };
    let timeout_ms = workload.timeout.as_millis().try_into().unwrap_or(i32::MAX);
    ProduceRequest {
        acks,
        timeout_ms,
        topics,
        ..ProduceRequest::default()
    }
}

fn fetch(call: Call, offset: i64) -> FetchRequest {
    let (index, max_bytes) = (call.key as i32, 64 << 10);
    let partitions = vec![FetchPartition {
        index,
        leader_epoch: -1,
        offset,
        max_bytes,
        ..FetchPartition::default()
    }];
    let topics = vec![FetchTopic {
        name: TOPIC.into(),
        id: 0,
        partitions,
    }];
    FetchRequest {
        max_bytes,
        topics,
        ..FetchRequest::default()
    }
}

fn polled(response: &FetchResponse, offset: i64) -> Response {
    let partition = &response.topics[0].partitions[0];
    if partition.error != ErrorCode::NONE {
        return Response::Fail(format!("{:?}", partition.error));
    }
    let (mut rest, mut records) = (partition.records.as_deref().unwrap_or_default(), Vec::new());
    while let Ok(batch) = Batch::parse(rest) {
        let new = batch
            .records()
            .map_while(Result::ok)
            .filter(|record| record.offset >= offset);
        records.extend(new.map(|record| (record.offset, value_of(&record))));
        rest = &rest[batch.bytes.len()..];
    }
    Response::Ok(json!(records))
}

impl World {
    pub(super) fn on_plan_response(&mut self, frame: Bytes) {
        let id = u32::from_be_bytes(
            *frame
                .first_chunk()
                .expect("a response has a correlation ID"),
        );
        let Some(call) = self.open_call(id.into()) else {
            return;
        };
        if let Action::Poll { offset } = call.action {
            return self.respond(call.id, polled(&read::<FetchRequest>(frame, 12), offset));
        }
        let response = read::<ProduceRequest>(frame, 9);
        let partition = &response.topics[0].partitions[0];
        // A leader that is deposed after the append reports an error too.
        if partition.error != ErrorCode::NONE {
            return self.respond(call.id, Response::Info(format!("{:?}", partition.error)));
        }
        if self.script().workload.writes != Some(Writes::One) {
            self.kind.oracle.acknowledged(
                call.process,
                (call.key as i32, partition.base_offset),
                &[call.id],
            );
        }
        self.respond(call.id, Response::Ok(json!(partition.base_offset)));
    }
}
