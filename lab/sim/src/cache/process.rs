//! A simulated Cache server process. It passes inputs to the production node state machine and performs its I/O.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_cache_core::Snapshot;
use quorate_cache_core::aof::{Batch, Checkpoint, DamagedLog, LogFile, Provenance};
use quorate_cache_core::change::{Change, frames};
use quorate_cache_core::cluster::control::Controller;
use quorate_cache_core::cluster::member::{Barrier, Effect, Input, Node, Release};
use quorate_cache_core::cluster::{
    ControllerRequest, ControllerResponse, Endpoint, Envelope, Keepalive, Message, Name, Payload,
    Position, ProcessId, ReplicationMessage, Role,
};
use quorate_multi_raft_core::metadata::Driver;

use super::op::Op;
use super::parameters::MAX_STALL;
use super::state::{Event, FAILOVER, IN_SYNC_CHANGE, MIGRATION, MIGRATION_COMMIT, RESYNC, World};
use super::store::{Store, Value};
use crate::harness::{Phase, metered};
use crate::queue::{Time, ms};
use crate::trace::fingerprint;

/// A running process. Its memory is lost when it exits.
pub struct Process {
    pub node: Node,
    pub store: Store,
    pub log: Option<OpenLog>,
    /// The shard whose keys it has loaded, until it takes a role or discards them.
    pub loaded_shard: Option<u32>,
    /// Until it is repaired: the damaged log, and when the damage was found.
    pub damaged_log: Option<(DamagedLog, Time)>,
    /// While it has a complete copy: the shard, and a hash of its function libraries.
    pub libraries: Option<(u32, u64)>,
    pub controller: Option<Driver<Controller>>,
    pub replies: Vec<PendingReply>,
    pub keepalive: Keepalive,
    /// The nodes that its controller has polled under the current map, with their answers.
    pub polled: BTreeMap<usize, Option<(ProcessId, Option<Position>)>>,
    /// The evictions that the oracle knows of.
    pub evicted: u64,
    /// As a primary: its offset after the latest imported frames.
    pub imported_offset: u64,
    /// While a long command blocks the node: the events that wait for it.
    pub stalled: Option<Vec<Event>>,
    /// The inputs that waited for a long command, and that it has not read yet.
    pub unread_inputs: usize,
    /// The replication or import stream that it has requested last.
    pub stream: Option<Stream>,
    /// The version of its map after the previous event.
    pub map_version: u64,
    pub reported: Option<ReportedPosition>,
    /// When its shutdown began, and whether it was a primary with an in-sync replica then.
    stopping_since: Option<(Time, bool)>,
}

/// A stream, as its receiver's messages show it.
#[derive(Clone, Copy, Debug)]
pub struct Stream {
    pub id: u64,
    /// The sender's epoch.
    pub epoch: u64,
    /// Set for an import.
    pub migration: Option<u64>,
    /// The messages before this one are acknowledged.
    pub acked: u64,
    /// During a copy: the receiver's clock at the latest chunk.
    pub chunk_at: Option<Duration>,
}

/// The position in a node's latest heartbeat.
#[derive(Clone, Copy, Debug)]
pub struct ReportedPosition {
    pub position: Position,
    /// Whether the controller may choose a primary by it.
    pub is_for_recovery: bool,
}

/// The log of a persistent node that has loaded its keys.
pub struct OpenLog {
    pub file: LogFile,
    pub synced: Checkpoint,
    /// The clock at the first write since then.
    pub unsynced_since: Option<Duration>,
    pub in_flight: Option<Vec<Batch>>,
    /// The snapshot in progress, with its frames so far.
    pub saving: Option<(Snapshot, Vec<u8>)>,
}

/// A reply that waits for replication and a valid lease.
#[derive(Debug)]
pub struct PendingReply {
    pub client: usize,
    pub op: Op,
    pub value: Value,
    pub barrier: Barrier,
    /// The replication offset after the request.
    pub offset: u64,
    pub owner: Owner,
}

/// The key's owner in the committed map when a request was executed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Owner {
    /// The node's shard, of this number.
    Own(u32),
    /// The node's shard, which has since migrated all its slots and been removed.
    Removed,
    /// Another shard's.
    Another,
}

impl World {
    pub(super) fn new_process(&mut self, at: usize) -> Process {
        let (clock, host) = (self.clock(at), &self.nodes[at]);
        let id = ProcessId {
            name: host.name.clone(),
            incarnation: self.rng.u64(..),
        };
        let endpoint = Endpoint {
            host: host.name.to_string(),
            zone: format!("z-{}", at % 3),
            ..Endpoint::default()
        };
        let settings = &self.kind.parameters.settings;
        let controller = || Driver::new(Controller::new(id.clone(), settings.clone(), clock));
        Process {
            controller: host.member.is_some().then(controller),
            store: Store::new(id.incarnation, &self.kind.parameters, host.clock.wall(0)),
            node: Node::new(id, endpoint, settings.clone(), clock),
            log: None,
            loaded_shard: None,
            damaged_log: None,
            libraries: None,
            polled: BTreeMap::new(),
            evicted: 0,
            imported_offset: 0,
            replies: Vec::new(),
            keepalive: Keepalive::new(settings, Duration::from_micros(MAX_STALL)),
            stalled: None,
            unread_inputs: 0,
            stream: None,
            map_version: 0,
            reported: None,
            stopping_since: None,
        }
    }

    /// The id of a node's running process.
    pub(super) fn id(&self, at: usize) -> Option<ProcessId> {
        let process = self.nodes[at].process.as_ref();
        process.map(|process| process.node.id().clone())
    }

    /// Gives a node an input.
    pub(super) fn step_node(&mut self, at: usize, input: Input) {
        let (now, clock) = (self.now(), self.clock(at));
        let Some(process) = &mut self.nodes[at].process else {
            return;
        };
        if let Some(events) = &mut process.stalled {
            process.unread_inputs += 1;
            return events.push(Event::Input { at, input });
        }
        self.kind.changed_nodes.push(at);
        let mut effects = Vec::new();
        let mut data = process.store.data(now);
        let transfers = process.node.transfer_statistics();
        let role = process.node.role();
        let position = process.node.position();
        let map = process.node.map().clone();
        let is_data = matches!(
            input,
            Input::Message {
                message: Message::Replication(ReplicationMessage::Data { .. }),
                ..
            }
        );
        if let Input::Loaded(Provenance::Shard { shard, .. }) = input {
            process.loaded_shard = Some(shard);
        }
        process.node.step(input, clock, &mut data, &mut effects);
        if is_data && process.node.position() != position {
            process.imported_offset = process.node.offset();
        }
        let has_new_map = process.node.map().version != map.version;
        let has_moved = process.node.role() != role
            || has_new_map
                && process.node.shard().map(|it| &it.slots) != role.shard(&map).map(|it| &it.slots);
        if process.node.role() != role {
            process.stream = None;
            process.reported = None;
        }
        if has_moved {
            process.store.disconnect_blocked(now);
        }
        if !effects.iter().any(|it| matches!(it, Effect::Fatal(_))) {
            self.record_evictions(at);
            self.check_loaded_keys(at);
            self.check_step(at, role, position);
            self.check_lease_end(at);
            if is_data || has_moved {
                self.check_libraries(at);
            }
            if is_data {
                self.record_received(at, transfers);
            }
            if has_new_map || role.shard(&map).is_some_and(|it| it.migration.is_some()) {
                self.check_served_slots(at);
            }
            if has_moved {
                self.record_all_keys(at);
            }
        }
        self.apply_effects(at, effects);
        self.end_round_soon(at);
    }

    pub(super) fn end_round_soon(&mut self, at: usize) {
        let delay = self.rng.u64(..200);
        self.wake_at(at, self.now() + delay);
    }

    /// Ends a round (one event-loop iteration): sends to the replicas first, and then releases replies.
    pub(super) fn end_round(&mut self, at: usize) {
        if self.stalled_events(at).is_some() {
            return self.tick_controller(at);
        }
        let imports = self.expiring_imports(at);
        let (now, clock) = (self.now(), self.clock(at));
        let Some(process) = &mut self.nodes[at].process else {
            return;
        };
        let mut effects = Vec::new();
        let mut data = process.store.data(now);
        metered(|| {
            data.engine.tick(data.now);
            process.node.flush(clock, &mut data, &mut effects);
            process.node.poll_failures(clock, &mut effects);
        });
        for effect in &effects {
            if let Effect::Send {
                message: Message::Request(request),
                ..
            } = effect
            {
                process.keepalive.on_request(request, clock);
            }
        }
        let deadline = process.node.deadline();
        self.kind.changed_nodes.push(at);
        self.check_imports_kept(at, &imports);
        self.record_evictions(at);
        self.check_drained(at);
        self.apply_effects(at, effects);
        self.tick_controller(at);
        self.release_replies(at);
        self.start_log_write(at);
        self.wake_at_deadline(at, deadline);
    }

    /// Sends, keeps or discards each pending reply.
    fn release_replies(&mut self, at: usize) {
        let clock = self.clock(at);
        let Some(Process { node, replies, .. }) = &mut self.nodes[at].process else {
            return;
        };
        let mut leaving = Vec::new();
        for reply in std::mem::take(replies) {
            match node.release(reply.barrier, clock) {
                Release::Wait => replies.push(reply),
                Release::Discard => self.counters.add("replies discarded"),
                Release::Send => leaving.push(reply),
            }
        }
        for reply in leaving {
            self.check_wait(at, &reply);
            self.check_logged(at, &reply);
            self.acknowledge(at, &reply);
        }
    }

    pub(super) fn apply_effects(&mut self, at: usize, effects: Vec<Effect>) {
        let now = self.now();
        for effect in effects {
            match effect {
                Effect::Send { to, message } => self.send_to(at, &to, message),
                Effect::RoleChanged(role) => {
                    self.in_progress(FAILOVER, [at, self.group_leader().unwrap_or(at)]);
                    self.trace
                        .event(now, &[1, at as u64], || format!("n-{at} becomes {role:?}"));
                    self.counters
                        .add_if("primaries", matches!(role, Role::Primary { .. }));
                }
                Effect::ShutdownComplete => {
                    self.counters.add("graceful shutdowns");
                    self.check_handover(at);
                    self.close_log(at);
                    self.kill(at);
                    let delay = ms(self.rng.u64(..100));
                    self.start_after(delay, at);
                }
                Effect::Fatal(why) => {
                    self.counters.add("fatal exits");
                    assert!(!why.contains("replication"), "divergence: n-{at} {why}");
                    self.trace
                        .event(now, &[2, at as u64], || format!("n-{at} ends: {why}"));
                    self.kill(at);
                    self.start_after(ms(5), at);
                }
            }
        }
    }

    pub(super) fn send_to(&mut self, at: usize, to: &Name, message: Message) {
        let Some(from) = self.id(at) else { return };
        let Some(target) = self.node_named(to) else {
            panic!("{from} sends to {to}, which does not exist")
        };
        if let Message::Replication(ReplicationMessage::Data { payload, .. }) = &message {
            match payload {
                Payload::PartialResync { .. } => self.counters.add("partial resyncs"),
                Payload::FullResync { .. } => self.counters.add("full resyncs started"),
                Payload::SlotResync { .. } => self.counters.add("slot resyncs"),
                Payload::SnapshotEnd => self.counters.add("snapshots completed"),
                _ => {}
            }
        }
        let is_resend = matches!(
            message,
            Message::Replication(ReplicationMessage::Resend { .. })
        );
        self.counters.add_if("gaps in a copy repaired", is_resend);
        let is_resumed = matches!(
            message,
            Message::Replication(ReplicationMessage::ResumeSnapshot { .. })
        );
        self.counters
            .add_if("requests to resume a copy", is_resumed);
        self.check_message(&from, [at, target], &message);
        self.report_progress([at, target], &message);
        match &message {
            Message::Replication(message) => self.record_sent([at, target], message),
            Message::Request(request) => self.record_heartbeat(at, request),
            _ => {}
        }
        let envelope = Envelope { from, message };
        if self.rng.u8(..16) == 0 {
            let decoded = Envelope::decode(envelope.encode());
            assert!(decoded.as_ref() == Ok(&envelope), "codec: {envelope:?}");
        }
        let is_grant = matches!(
            envelope.message,
            Message::Response(ControllerResponse::Lease { .. })
        );
        if is_grant && at != target && std::mem::take(&mut self.kind.isolates_after_grant) {
            return self.isolate_after(at, target, envelope);
        }
        if !self.send(at, target, envelope) && self.rng.bool() {
            let name = to.clone();
            self.after_on(ms(2), at, Event::Disconnected { at, name });
        }
    }

    /// Reports the operation that a message belongs to, and the keys that it copies.
    fn report_progress(&mut self, nodes @ [from, to]: [usize; 2], message: &Message) {
        match message {
            Message::Request(ControllerRequest::Resign { .. }) => self.in_progress(FAILOVER, nodes),
            Message::Request(ControllerRequest::UpdateInSync { .. }) => {
                self.in_progress(IN_SYNC_CHANGE, nodes)
            }
            Message::Request(ControllerRequest::FinishMigration { shard, .. }) => {
                let map = &self.kind.map;
                let importer = map
                    .shard(*shard)
                    .and_then(|it| map.shard(it.migration.as_ref()?.to)?.primary.as_ref());
                let importer = importer.and_then(|id| self.node_named(&id.name));
                self.in_progress(MIGRATION_COMMIT, [from, importer.unwrap_or(to)]);
            }
            Message::Replication(ReplicationMessage::Data {
                payload: Payload::Frames(bytes),
                ..
            }) if self.nodes[to]
                .process
                .as_ref()
                .is_some_and(|it| !it.node.is_complete()) =>
            {
                let mut changes = frames(bytes).flat_map(|frame| frame.changes());
                self.counters.add_if(
                    "results derived during a copy",
                    changes.any(|it| matches!(it, Ok(Change::Derive { .. }))),
                );
            }
            Message::Replication(ReplicationMessage::Data {
                payload: Payload::Snapshot(chunk),
                ..
            }) => {
                let is_import = self.nodes[to]
                    .process
                    .as_ref()
                    .is_some_and(|it| matches!(it.node.role(), Role::Primary { .. }));
                self.in_progress(if is_import { MIGRATION } else { RESYNC }, nodes);
                if is_import
                    && self.kind.parameters.flushes
                    && self.phase == Phase::Faults
                    && self.rng.u8(..16) == 0
                {
                    self.counters.add("flushes during a migration");
                    self.after_on(0, from, Event::Flush { at: from });
                }
                for change in frames(chunk).flat_map(|frame| frame.changes()) {
                    match change {
                        Ok(Change::Put {
                            database,
                            key,
                            value,
                            ..
                        }) => {
                            self.counters
                                .add_if("keys resynced in another database", database > 0);
                            self.count_copy(to, "the key with hash", fingerprint(key));
                            // A copy in pieces starts with an empty collection.
                            let counter = if is_import {
                                "collections migrated in pieces"
                            } else {
                                "collections resynced in pieces"
                            };
                            self.counters.add_if(counter, value.is_empty());
                        }
                        Ok(Change::Edit { .. }) => self.counters.add("pieces of collections"),
                        _ => {}
                    }
                }
            }
            _ => {}
        }
    }

    /// Delivers a grant, often late, and cuts the primary off from the controller alone. It serves until its lease expires.
    fn isolate_after(&mut self, controller: usize, primary: usize, grant: Envelope) {
        let max_delay = if self.rng.bool() { ms(1) } else { ms(200) };
        let delay = self.rng.u64(..max_delay);
        self.deliver_after(delay, controller, primary, grant);
        if self.phase == Phase::Faults {
            self.counters.add("primaries isolated after a lease grant");
            self.network.cut_link(controller, primary);
            self.network.cut_link(primary, controller);
            self.restore_links_after(ms(600));
        }
    }

    /// Fault: a graceful restart, cut short by a kill after the grace period.
    pub(super) fn restart(&mut self, at: usize) {
        let generation = self.nodes[at].generation;
        let now = self.now();
        if let Some(process) = &mut self.nodes[at].process {
            let was_primary = can_hand_over(&process.node);
            process.stopping_since.get_or_insert((now, was_primary));
        }
        self.step_node(at, Input::Shutdown);
        self.after(ms(1500), Event::Kill { at, generation });
    }

    /// Checks that a primary exits only after its handover, or after it has tried for longer than a lease.
    fn check_handover(&mut self, at: usize) {
        if let Some(Process {
            node,
            stopping_since: Some((since, true)),
            ..
        }) = &self.nodes[at].process
        {
            let has_timed_out =
                u128::from(self.now() - since) > self.kind.parameters.settings.lease.as_micros();
            assert!(
                has_timed_out || !can_hand_over(node),
                "handover: n-{at} exits as a primary"
            );
            self.counters.add_if(
                "primaries that handed over before they exited",
                !has_timed_out && !matches!(node.role(), Role::Primary { .. }),
            );
        }
    }

    /// Fault: a primary is asked to step down.
    pub(super) fn step_down(&mut self, at: usize) {
        self.step_node(at, Input::StepDown);
    }
}

fn can_hand_over(node: &Node) -> bool {
    matches!(node.role(), Role::Primary { .. })
        && node.shard().is_some_and(|shard| shard.in_sync.len() > 1)
}
