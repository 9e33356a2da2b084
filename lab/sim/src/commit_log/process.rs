//! A broker process in the CommitLog simulation: drives its timers, flushes, compactions and scrubs, and sends its messages and
//! responses.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_commit_log_core::cluster::control::Controller;
use quorate_commit_log_core::cluster::{Command, Envelope, Message, ReplicaAction};
use quorate_commit_log_core::{
    Broker, ClientId, Flushes, Millis, OFFSETS_RETENTION, Settings, TopicSettings,
};
use quorate_kafka::Batch;
use quorate_multi_raft_core::metadata::Driver;

use super::bulk;
use super::offset_queries;
use super::state::{Event, ISR_CHANGE, REPLICA_COPY, TRANSACTION_END, TRUNCATION, World};
use crate::harness::{Phase, metered};
use crate::queue::{Time, ms};

/// A running broker process.
pub struct Process {
    pub broker: Broker,
    /// Only a Raft member has a controller.
    pub controller: Option<Driver<Controller>>,
    /// The connection of each simulated client.
    pub clients: BTreeMap<usize, ClientId>,
    /// Whether a flush round is in flight.
    is_flushing: bool,
}

impl World {
    /// Opens a broker on the node's disk.
    pub(super) fn start_broker(&mut self, at: usize) -> Process {
        let (parameters, disk, seed) = (
            &self.kind.parameters,
            &self.nodes[at].disk,
            self.rng.u64(..),
        );
        let settings = Settings {
            cluster: "c".into(),
            broker: at as i32,
            host: "there".into(),
            port: at as u16,
            zone: format!("z-{}", at / 2),
            brokers: parameters.brokers as i32,
            heartbeat_interval: (parameters.session_timeout / 1000 / 6) as Millis,
            max_replica_lag: 300,
            partitions: parameters.partitions,
            auto_create_topics: true,
            max_request_bytes: 4 << 20,
            max_partitions: 100,
            max_fetch_bytes: 2000,
            move_bytes_per_second: 200_000,
            initial_rebalance_delay: 0,
            scrub_interval: 200,
            retention_check_interval: 100,
            offsets_retention: parameters
                .offsets_retention
                .map_or(OFFSETS_RETENTION, |time| (time / ms(1)) as Millis),
            topic: TopicSettings {
                segment_bytes: parameters.segment_bytes,
                min_isr: parameters.min_isr,
                compacts: parameters.compacts,
                delete_retention: 200,
                is_unflushed: parameters.is_unflushed,
                ..TopicSettings::default()
            },
            boot_id: u128::from(disk.power_losses) + 1,
            seed,
        };
        self.counters
            .add_if("starts on a full volume", self.is_full(at));
        self.counters
            .add_if("starts with a skewed clock", parameters.clock_skew);
        let open = || {
            Broker::open(
                Arc::new(disk.fs.clone()),
                settings.clone(),
                self.broker_time(at),
            )
        };
        // Without even its reserve, a broker may exit until the volume is enlarged.
        let opened = open().or_else(|_| {
            disk.fs.fail_after(None);
            open()
        });
        let session_timeout = Duration::from_micros(parameters.session_timeout);
        let controller = Controller::new(at as i32, session_timeout, self.clock(at));
        Process {
            broker: opened.unwrap_or_else(|error| panic!("broker {at} cannot start: {error}")),
            controller: (at < parameters.voters()).then(|| Driver::new(controller)),
            clients: BTreeMap::new(),
            is_flushing: false,
        }
    }

    /// A node's wall clock, which its broker uses.
    pub(super) fn broker_time(&self, at: usize) -> Millis {
        self.nodes[at].clock.wall(self.now()).as_millis() as Millis + self.kind.skipped_ms
    }

    /// Calls a node's broker, if it is running, and sends its output.
    pub(super) fn with_broker(&mut self, at: usize, call: impl FnOnce(&mut Broker, Millis)) {
        let now = self.broker_time(at);
        if let Some(process) = &mut self.nodes[at].process {
            call(&mut process.broker, now);
            self.drain_output(at);
        }
    }

    /// Runs a compaction, a scrub step and the broker's timers.
    pub(super) fn tick_broker(&mut self, at: usize) {
        let now = self.broker_time(at);
        let Some(Process { broker, .. }) = &mut self.nodes[at].process else {
            return;
        };
        let has_compacted = self.phase < Phase::Draining && clean(broker, now);
        self.counters.add_if("partitions compacted", has_compacted);
        let has_found = scrub(broker, now) == Some(true);
        self.counters
            .add_if("corruptions found by scrubbing", has_found);
        let delay = (metered(|| broker.tick(now)) - now).max(1);
        self.wake_at(at, self.now() + ms(delay as u64));
        self.drain_output(at);
    }

    /// Runs all scrub steps that are due, and repeats that until the given time.
    pub(super) fn scrub_until(&mut self, at: usize, until: Time) {
        let mut has_found = false;
        self.with_broker(at, |broker, now| {
            has_found = std::iter::from_fn(|| scrub(broker, now)).any(|is_corrupt| is_corrupt);
        });
        self.counters
            .add_if("corruptions found by scrubbing", has_found);
        if self.now() < until {
            self.after_on(ms(5), at, Event::Scrub { at, until });
        }
    }

    /// Sends a broker's pending messages and responses, and schedules its flush.
    pub(super) fn drain_output(&mut self, at: usize) {
        let now = self.broker_time(at);
        let Some(process) = &mut self.nodes[at].process else {
            return;
        };
        let messages = process.broker.take_messages();
        let responses = process.broker.take_responses();
        let reads: Vec<_> = std::iter::from_fn(|| process.broker.begin_read(now)).collect();
        let begins_flush = process.broker.is_dirty() && !process.is_flushing;
        process.is_flushing |= begins_flush;
        let deadline = process.broker.deadline();
        let responses = responses.into_iter().filter_map(|(id, frame)| {
            let mut clients = process.clients.iter();
            let (client, _) = clients.find(|(_, known)| **known == id)?;
            Some((*client, Bytes::from(frame.concat()).slice(4..)))
        });
        let responses: Vec<_> = responses.collect();
        let is_leader = self.leads_group(at);
        for (client, frame) in responses {
            if client == offset_queries::CONNECTION {
                self.on_offsets_response(frame);
                continue;
            }
            if client == bulk::CONNECTION {
                self.on_bulk_response(at, frame);
                continue;
            }
            let delay = self.rng.u64(100..1000);
            let response = Event::Response {
                client,
                frame,
                is_leader,
            };
            self.after(delay, response);
        }
        for (to, envelope) in messages {
            self.send_envelope(at, to as usize, envelope);
        }
        for job in reads {
            self.counters.add("cold reads");
            let delay = self.rng.u64(50..2000);
            self.after_on(delay, at, Event::Read { at, job });
        }
        if begins_flush {
            let delay = self.rng.u64(20..400);
            self.after_on(delay, at, Event::Flush { at });
        }
        if let Some(deadline) = deadline {
            let delay = (deadline - self.broker_time(at)).max(0);
            self.wake_at(at, self.now() + ms(delay as u64));
        }
    }

    pub(super) fn begin_flush(&mut self, at: usize) {
        let mut flushes = Flushes::new();
        self.with_broker(at, |broker, now| flushes = broker.begin_flush(now));
        let stall = self.nodes[at]
            .disk
            .sync_stalled_until
            .saturating_sub(self.now());
        let delay = stall + self.rng.u64(100..1500) + self.nodes[at].disk.begin_sync();
        self.after_on(delay, at, Event::Flushed { at, flushes });
    }

    pub(super) fn end_flush(&mut self, at: usize, flushes: Flushes) {
        if let Some(process) = &mut self.nodes[at].process {
            process.is_flushing = false;
        }
        self.with_broker(at, |broker, now| {
            for (id, mut flush) in flushes {
                let result = flush.run();
                broker.end_flush(id, flush, result, now);
            }
        });
    }

    fn send_envelope(&mut self, at: usize, to: usize, envelope: Envelope) {
        if self.rng.u8(..16) == 0 {
            let decoded = Envelope::decode(envelope.encode());
            assert!(decoded.as_ref() == Ok(&envelope), "codec: {envelope:?}");
        }
        if let Message::ReplicaFetchResponse(response) = &envelope.message {
            for data in &response.partitions {
                self.counters.add(match data.action {
                    ReplicaAction::Append(_) => "replica appends sent",
                    ReplicaAction::Truncate(_) => "follower truncations",
                    ReplicaAction::TruncateFully(_) => "full follower truncations",
                });
            }
        }
        self.report_progress([at, to], &envelope.message);
        if !self.is_blocked(at, to, &envelope.message) && !self.delay_isr_expansion(at, &envelope) {
            self.send(at, to, envelope);
        }
    }

    /// Reports the operation that a message belongs to, and the batches that it copies.
    fn report_progress(&mut self, nodes @ [_, to]: [usize; 2], message: &Message) {
        match message {
            Message::WriteMarkers(_) | Message::MarkersWritten(_) => {
                self.in_progress(TRANSACTION_END, nodes)
            }
            Message::Request(request)
                if request
                    .commands
                    .iter()
                    .any(|it| matches!(it, Command::AlterIsr(_))) =>
            {
                self.in_progress(ISR_CHANGE, nodes)
            }
            Message::ReplicaFetchResponse(response) => {
                for data in &response.partitions {
                    let ReplicaAction::Append(batches) = &data.action else {
                        self.in_progress(TRUNCATION, nodes);
                        continue;
                    };
                    if !self.is_catching_up() && !self.aims_at(REPLICA_COPY) {
                        continue;
                    }
                    for offset in Batch::all(batches).map(|batch| batch.header.base_offset) {
                        self.count_copy(
                            to,
                            "the batch with hash",
                            data.topic as u64 ^ (data.index as u64) << 32 ^ offset as u64,
                        );
                        if offset < data.high_watermark {
                            self.in_progress(REPLICA_COPY, nodes);
                        }
                    }
                }
            }
            _ => {}
        }
    }

    /// Whether a broker leads the group's offsets partition.
    fn leads_group(&self, at: usize) -> bool {
        let topic = self.kind.metadata.topics.get("__consumer_offsets");
        let partition_state =
            topic.and_then(|topic| topic.partitions.get(super::client::OFFSETS_PARTITION));
        partition_state.is_some_and(|partition_state| partition_state.leader == at as i32)
    }
}

/// Compacts the next partition that needs it. Returns whether there was one.
fn clean(broker: &mut Broker, now: Millis) -> bool {
    let Some((id, clean)) = broker.begin_clean(now) else {
        return false;
    };
    let mut next = Some(clean);
    while let Some(mut clean) = next {
        let result = clean.run();
        next = broker.end_clean(id, clean, result, now);
    }
    true
}

/// Runs one scrub step, if one is due. Returns whether it found corruption.
fn scrub(broker: &mut Broker, now: Millis) -> Option<bool> {
    let (id, mut scrub) = broker.begin_scrub(now)?;
    metered(|| scrub.run());
    Some(broker.end_scrub(id, &scrub, now).is_some())
}
