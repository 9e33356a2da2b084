//! A broker process in the CommitLog simulation: drives its timers, flushes, compactions and scrubs, and sends its messages and
//! responses.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_commit_log_core::cluster::control::Controller;
use quorate_commit_log_core::cluster::{Command, Envelope, Message, ReplicaAction};
use quorate_commit_log_core::{
    Broker, CleanJob, ClientId, Flushes, Millis, OFFSETS_RETENTION, PartitionId, Settings,
    TopicSettings,
};
use quorate_kafka::Batch;
use quorate_multi_raft_core::metadata::Driver;
use quorate_store::LogError;

use super::state::{
    COMPACTION, ControllerHistory, Event, ISR_CHANGE, QUERY_CONNECTION, REPLICA_COPY, ReplicaView,
    TRANSACTION_END, TRUNCATION, World,
};
use super::users::state::Login;
use super::{bulk, offset_deletion, users};
use crate::harness::{Phase, metered};
use crate::queue::{Time, ms};

/// A running broker process.
pub struct Process {
    pub broker: Broker,
    /// Only a Raft member has a controller.
    pub controller: Option<Driver<Controller>>,
    /// The connection of each simulated client.
    pub clients: BTreeMap<usize, ClientId>,
    /// The open connections of stored users.
    pub logins: Vec<Login>,
    /// The number of its responses to clients.
    pub responses_sent: usize,
    /// Whether a flush round is in flight.
    is_flushing: bool,
    is_cleaning: bool,
    /// Its replicas as they were last checked.
    pub views: Vec<Option<ReplicaView>>,
    pub controller_history: ControllerHistory,
}

impl World {
    pub(super) fn broker_settings(&mut self, at: usize) -> Settings {
        let parameters = &self.kind.parameters;
        Settings {
            cluster: "c".into(),
            broker: at as i32,
            host: "there".into(),
            port: at as u16,
            zone: format!("z-{}", at / 2),
            brokers: parameters.brokers as i32,
            heartbeat_interval: (parameters.session_timeout / 1000 / 6) as Millis,
            max_replica_lag: (parameters.max_replica_lag / ms(1)) as Millis,
            partitions: parameters.partitions,
            auto_create_topics: true,
            max_request_bytes: 4 << 20,
            max_partitions: 100,
            max_fetch_bytes: parameters.max_fetch_bytes,
            move_bytes_per_second: 200_000,
            initial_rebalance_delay: 0,
            scrub_interval: if parameters.new_disks { 200 } else { 1000 },
            retention_check_interval: 100,
            offsets_retention: parameters
                .offsets_retention
                .map_or(OFFSETS_RETENTION, |time| (time / ms(1)) as Millis),
            topic: TopicSettings {
                segment_bytes: parameters.segment_bytes,
                min_isr: parameters.min_isr,
                compacts: parameters.compacts,
                delete_retention: (parameters.delete_retention / ms(1)) as Millis,
                is_unflushed: parameters.is_unflushed,
                ..TopicSettings::default()
            },
            boot_id: u128::from(self.nodes[at].disk.power_losses) + 1,
            seed: self.rng.u64(..),
        }
    }

    /// Opens a broker on the node's disk.
    pub(super) fn start_broker(&mut self, at: usize) -> Process {
        let settings = self.broker_settings(at);
        self.note_new_clock();
        let parameters = &self.kind.parameters;
        let disk = &self.nodes[at].disk;
        // A clean shutdown excuses only the power losses until this start.
        let known = self.kind.faults.known_power_losses.entry(at).or_default();
        *known = disk.power_losses.min(*known);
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
        let mut controller = Controller::new(at as i32, session_timeout, self.clock(at));
        controller.tuning = parameters.tuning;
        let mut broker = opened.unwrap_or_else(|error| panic!("broker {at} cannot start: {error}"));
        broker.set_tuning(parameters.tuning);
        if parameters.stored_users {
            users::require_authentication(&mut broker);
        }
        Process {
            broker,
            controller: (at < parameters.voters()).then(|| Driver::new(controller)),
            clients: BTreeMap::new(),
            logins: Vec::new(),
            responses_sent: 0,
            is_flushing: false,
            is_cleaning: false,
            views: Vec::new(),
            controller_history: ControllerHistory {
                inactive_at: self.now(),
                ..Default::default()
            },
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
        let may_clean = self.kind.parameters.compacts && self.phase < Phase::Draining;
        if may_clean && self.rng.u8(..8) == 0 {
            self.request_compaction(at);
        }
        let Some(Process {
            broker,
            is_cleaning,
            ..
        }) = &mut self.nodes[at].process
        else {
            return;
        };
        let clean = if may_clean && !*is_cleaning {
            broker.begin_clean(now)
        } else {
            None
        };
        *is_cleaning |= clean.is_some();
        let has_found = scrub(broker, now) == Some(true);
        self.counters
            .add_if("corruptions found by scrubbing", has_found);
        let delay = (metered(|| broker.tick(now)) - now).max(1);
        self.wake_at(at, self.now() + ms(delay as u64));
        self.drain_output(at);
        if let Some((id, job)) = clean {
            self.schedule_clean(at, id, job, None);
        }
    }

    fn schedule_clean(
        &mut self,
        at: usize,
        id: PartitionId,
        job: CleanJob,
        result: Option<Result<(), LogError>>,
    ) {
        let max = if self.rng.u8(..16) == 0 {
            ms(60)
        } else {
            ms(2)
        };
        let delay = self.rng.u64(..max);
        let job = Box::new(job);
        self.after_on(
            delay,
            at,
            Event::Clean {
                at,
                id,
                job,
                result,
            },
        );
    }

    /// Runs a compaction step, or applies its result. The log may change in between.
    pub(super) fn step_clean(
        &mut self,
        at: usize,
        id: PartitionId,
        mut job: CleanJob,
        result: Option<Result<(), LogError>>,
    ) {
        let Some(result) = result else {
            let result = job.run();
            self.in_progress(COMPACTION, [at, at]);
            return self.schedule_clean(at, id, job, Some(result));
        };
        let mut next = None;
        self.with_broker(at, |broker, now| {
            next = broker.end_clean(id, job, result, now)
        });
        if let Some(job) = next {
            self.schedule_clean(at, id, job, None);
        } else if let Some(process) = &mut self.nodes[at].process {
            process.is_cleaning = false;
            self.check_records(at, id);
            self.check_cleaned_range(at, id);
            self.counters.add("partitions compacted");
        }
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
        self.observe_replicas(at);
        let now = self.broker_time(at);
        let Some(process) = &mut self.nodes[at].process else {
            return;
        };
        let messages = process.broker.take_messages();
        let responses = process.broker.take_responses();
        process.responses_sent += responses.len();
        let is_heartbeat = |(_, it): &(i32, Envelope)| matches!(it.message, Message::Heartbeat(_));
        if !process.logins.is_empty() && messages.iter().any(is_heartbeat) {
            self.kind.heartbeats.push((at, process.broker.version()));
        }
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
        for (client, frame) in responses {
            if client == QUERY_CONNECTION {
                self.kind.query_response = Some(frame);
                continue;
            }
            if client == bulk::CONNECTION {
                self.on_bulk_response(at, frame);
                continue;
            }
            if client == offset_deletion::CONNECTION {
                self.on_deletion_response(frame);
                continue;
            }
            if client == users::CONNECTION {
                self.on_admin_response(frame);
                continue;
            }
            let delay = self.rng.u64(100..1000);
            let response = Event::Response {
                client,
                frame,
                is_leader: self.leads_group(at),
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
        // Only a late sync shows who acknowledges without waiting for it.
        let hiccup = if self.phase == Phase::Faults && !self.is_scripted() && self.rng.u8(..32) == 0
        {
            self.rng.u64(..ms(15))
        } else {
            0
        };
        let delay = stall + hiccup + self.rng.u64(100..1500) + self.nodes[at].disk.begin_sync();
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
        if self.rng.u8(..64) == 0 {
            let decoded = Envelope::decode(envelope.encode());
            assert!(decoded.as_ref() == Ok(&envelope), "codec: {envelope:?}");
        }
        if let Message::ReplicaFetchResponse(response) = &envelope.message {
            for data in &response.partitions {
                if let ReplicaAction::Append(batches) = &data.action {
                    let id = PartitionId {
                        topic: data.topic,
                        index: data.index,
                    };
                    self.note_copied_horizons(id, batches);
                }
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

/// Runs one scrub step, if one is due. Returns whether it found corruption.
fn scrub(broker: &mut Broker, now: Millis) -> Option<bool> {
    let (id, mut scrub) = broker.begin_scrub(now)?;
    metered(|| scrub.run());
    Some(broker.end_scrub(id, &scrub, now).is_some())
}
