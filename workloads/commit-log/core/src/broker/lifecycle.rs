//! Broker lifecycle: registration, heartbeats, metadata updates, controlled shutdown and requests to the controller.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::{Broker, PartitionId};
use crate::Millis;
use crate::cluster::{
    BrokerHeartbeat, BrokerRegistration, BrokerSession, ClusterMetadata, Command, ControllerHint,
    ControllerRequest, Envelope, LogEnd, Message, Outcome, PartitionLogEnd, PartitionState,
    Register,
};
use crate::planted::planted;

/// How long a controller request is retried before it fails.
const CONTROLLER_TIMEOUT: Millis = 10_000;
/// After this many unanswered heartbeats, the broker probes another controller.
const MAX_MISSED_HEARTBEATS: Millis = 3;

/// The callback of a controller request. It gets `None` on a timeout.
pub type ControllerCallback = Box<dyn FnOnce(&mut Broker, Option<Vec<Outcome>>, Millis) + Send>;

/// A callback that waits for the first metadata.
type MetadataCallback = Box<dyn FnOnce(&mut Broker, Millis) + Send>;

struct PendingRequest {
    commands: Vec<Command>,
    deadline: Millis,
    then: ControllerCallback,
}

/// The broker's session with the controller, and its copy of the metadata.
pub struct BrokerLifecycle {
    /// A random id of this process.
    pub session: i64,
    /// The latest known metadata.
    pub metadata: Arc<ClusterMetadata>,
    /// Whether a controlled shutdown is in progress.
    is_shutting_down: bool,
    /// Whether this process was ever registered.
    was_registered: bool,
    controller: i32,
    controller_seen_at: Millis,
    /// When an active controller last responded.
    active_controller_seen_at: Millis,
    heartbeat_at: Millis,
    pending: BTreeMap<i64, PendingRequest>,
    last_request: i64,
    /// The callbacks that wait for the first metadata, with their deadlines.
    awaiting_metadata: Vec<(Millis, MetadataCallback)>,
    /// The last message number from each broker session.
    last_received: BTreeMap<(i32, i64), i64>,
    out: Vec<(i32, Message)>,
    last_message: i64,
}

impl BrokerLifecycle {
    /// The state of a new process.
    pub fn new(session: i64, now: Millis) -> Self {
        Self {
            session,
            metadata: Arc::default(),
            is_shutting_down: false,
            was_registered: false,
            controller: 0,
            controller_seen_at: now,
            active_controller_seen_at: now,
            heartbeat_at: now,
            pending: BTreeMap::new(),
            last_request: 0,
            awaiting_metadata: Vec::new(),
            last_received: BTreeMap::new(),
            out: Vec::new(),
            last_message: 0,
        }
    }

    /// Queues a message for a broker or its controller.
    pub fn send(&mut self, to: i32, message: Message) {
        self.out.push((to, message));
    }

    /// When the next heartbeat is due.
    pub fn deadline(&self) -> Millis {
        self.heartbeat_at
    }

    /// Makes the next heartbeat due now.
    pub fn heartbeat_now(&mut self, now: Millis) {
        self.heartbeat_at = now;
    }

    /// Whether a message is newer than all earlier ones from its session.
    fn is_new(&mut self, envelope: &Envelope) -> bool {
        let last = self
            .last_received
            .entry((envelope.from, envelope.session))
            .or_default();
        let is_new = envelope.number > *last;
        *last = envelope.number.max(*last);
        is_new
    }

    fn send_request(&mut self, number: i64, commands: Vec<Command>) {
        self.send(
            self.controller,
            Message::Request(ControllerRequest { number, commands }),
        );
    }
}

impl Broker {
    /// Whether this process is registered.
    pub fn is_registered(&self) -> bool {
        self.lifecycle
            .metadata
            .is_registered(self.settings.broker, self.lifecycle.session)
    }

    /// The latest metadata that this broker has.
    pub fn cluster_metadata(&self) -> &Arc<ClusterMetadata> {
        &self.lifecycle.metadata
    }

    /// The version of that metadata.
    pub fn version(&self) -> i64 {
        self.lifecycle.metadata.version
    }

    /// Whether another process has registered with this broker id. This process must then exit.
    pub fn is_replaced(&self) -> bool {
        self.lifecycle.was_registered && !self.is_registered()
    }

    /// Whether the disk belongs to different cluster metadata. The broker then keeps its topics but serves none.
    pub fn has_cluster_id_mismatch(&self) -> bool {
        let cluster_uid = self.identity.cluster_uid;
        self.is_registered()
            && cluster_uid != 0
            && cluster_uid != self.lifecycle.metadata.cluster_uid
    }

    /// The number of partitions that would fall below `min.insync.replicas` if this broker stopped, although they have spare
    /// replicas.
    pub fn at_min_isr_partitions(&self) -> usize {
        let own = self.settings.broker;
        self.count(|partition_state, min_isr| partition_state.is_needed_for_min_isr(own, min_isr))
    }

    /// The number of under-replicated partitions in which this broker is a follower outside the ISR.
    pub fn under_replicated_partitions(&self) -> usize {
        let own = self.settings.broker;
        self.count(|partition_state, _| partition_state.is_out_of_sync(own))
    }

    /// The number of partitions that prefer this broker but are led by another.
    pub fn non_preferred_leader_partitions(&self) -> usize {
        let own = self.settings.broker;
        self.count(|partition_state, _| {
            partition_state.replicas.first() == Some(&own)
                && ![own, PartitionState::NO_LEADER].contains(&partition_state.leader)
        })
    }

    /// This broker's count of the partitions that no live broker holds.
    pub fn partitions_without_live_replica(&self) -> usize {
        self.lifecycle
            .metadata
            .partitions_without_live_replica(self.settings.broker)
    }

    /// The partitions with a replica here that have no leader although this broker is live, by topic and index. Those in
    /// [`Broker::offline_replicas`] are left out.
    pub fn leaderless(&self) -> Vec<(&str, i32)> {
        let (state, own) = (&self.lifecycle.metadata, self.settings.broker);
        let mut found = Vec::new();
        if !self.is_registered() || !state.is_live(own) {
            return found;
        }
        for (name, topic) in &state.topics {
            for (index, partition_state) in (0..).zip(&topic.partitions) {
                let is_faulty = || {
                    let here = self.partitions.get(&PartitionId {
                        topic: topic.id,
                        index,
                    });
                    here.is_some_and(|here| here.fault().is_some())
                };
                if partition_state.leader == PartitionState::NO_LEADER
                    && partition_state.replicas.contains(&own)
                    && !is_faulty()
                {
                    found.push((name.as_str(), index));
                }
            }
        }
        found
    }

    pub(super) fn count(&self, predicate: impl Fn(&PartitionState, usize) -> bool) -> usize {
        let topics = self.lifecycle.metadata.topics.values();
        let counted = topics.map(|topic| {
            let min_isr = topic.min_isr as usize;
            let assigned = topic.partitions.iter();
            assigned
                .filter(|partition_state| predicate(partition_state, min_isr))
                .count()
        });
        counted.sum()
    }

    /// Starts a controlled shutdown: asks to be fenced, so that leadership moves away.
    pub fn begin_controlled_shutdown(&mut self, now: Millis) {
        self.lifecycle.is_shutting_down = true;
        self.lifecycle.heartbeat_now(now);
    }

    /// Whether this broker is fenced or unregistered, which completes a controlled shutdown.
    pub fn is_fenced(&self) -> bool {
        !self.lifecycle.metadata.is_live(self.settings.broker)
    }

    /// Handles a message from another broker. The caller routes messages for the controller separately.
    pub fn handle_message(&mut self, envelope: Envelope, now: Millis) {
        if !self.lifecycle.is_new(&envelope) {
            return;
        }
        let Envelope {
            from,
            session,
            message,
            ..
        } = envelope;
        match message {
            Message::ControllerHint(ControllerHint { broker }) => {
                self.update_controller(from, broker, now)
            }
            Message::Metadata(state) => self.update_metadata(state, now),
            Message::Response(response) => {
                if let Some(pending) = self.lifecycle.pending.remove(&response.number) {
                    (pending.then)(self, Some(response.outcomes), now);
                }
            }
            // Ignore an unregistered process, because its disk incarnation is unknown.
            _ if !self.lifecycle.metadata.is_registered(from, session) => {}
            Message::ReplicaFetch(follow) => self.handle_replica_fetch(from, session, follow, now),
            Message::ReplicaFetchResponse(feed) => {
                self.handle_replica_fetch_response(from, feed, now)
            }
            Message::Heartbeat(_) | Message::Request(_) => {}
        }
    }

    /// Queues a message under this broker's identity. The local controller sends through it.
    pub fn send_message(&mut self, to: i32, message: Message) {
        self.lifecycle.send(to, message);
    }

    /// Takes the outgoing messages, including those for the local controller.
    pub fn take_messages(&mut self) -> Vec<(i32, Envelope)> {
        self.respond_to_followers();
        self.fetch_from_leaders();
        let out = std::mem::take(&mut self.lifecycle.out);
        let sealed = out.into_iter().map(|(to, message)| {
            self.lifecycle.last_message += 1;
            let envelope = Envelope {
                from: self.settings.broker,
                session: self.lifecycle.session,
                number: self.lifecycle.last_message,
                message,
            };
            (to, envelope)
        });
        sealed.collect()
    }

    /// Sends commands to the controller, and retries until it responds or the request times out.
    pub(super) fn call_controller(
        &mut self,
        commands: Vec<Command>,
        now: Millis,
        then: ControllerCallback,
    ) {
        if commands.is_empty() {
            return then(self, Some(Vec::new()), now);
        }
        self.lifecycle.last_request += 1;
        let number = self.lifecycle.last_request;
        self.lifecycle.send_request(number, commands.clone());
        let until = now + CONTROLLER_TIMEOUT;
        let pending = PendingRequest {
            commands,
            deadline: until,
            then,
        };
        self.lifecycle.pending.insert(number, pending);
    }

    /// Calls `then` once the first metadata has arrived, or after a timeout.
    pub(super) fn await_metadata(&mut self, now: Millis, then: MetadataCallback) {
        self.lifecycle
            .awaiting_metadata
            .push((now + CONTROLLER_TIMEOUT, then));
    }

    fn run_metadata_callbacks(&mut self, now: Millis) {
        let is_known = self.lifecycle.metadata.version > 0;
        let ready = |early: &mut (Millis, MetadataCallback)| is_known || early.0 <= now;
        let ready: Vec<_> = self
            .lifecycle
            .awaiting_metadata
            .extract_if(.., ready)
            .collect();
        for (_, then) in ready {
            then(self, now);
        }
    }

    /// When a heartbeat is due: sends it, proposes ISR changes and retries pending requests.
    pub(super) fn tick_lifecycle(&mut self, now: Millis) {
        if now < self.lifecycle.heartbeat_at {
            return;
        }
        self.lifecycle.heartbeat_at = now + self.settings.heartbeat_interval;
        if now
            > self.lifecycle.controller_seen_at
                + MAX_MISSED_HEARTBEATS * self.settings.heartbeat_interval
        {
            self.lifecycle.controller =
                (self.lifecycle.controller + 1) % self.settings.controller_seeds();
        }
        let has_controller = now
            <= self.lifecycle.active_controller_seen_at
                + MAX_MISSED_HEARTBEATS * self.settings.heartbeat_interval;
        self.check_isolation(has_controller, now);
        if self.lifecycle.is_shutting_down {
            let leaving = Command::Fence(BrokerSession {
                broker: self.settings.broker,
                session: self.lifecycle.session,
            });
            self.lifecycle.send_request(0, vec![leaving]);
        } else {
            let version = self.lifecycle.metadata.version;
            let heartbeat = Message::Heartbeat(BrokerHeartbeat { version });
            self.lifecycle.send(self.lifecycle.controller, heartbeat);
            self.register();
        }
        let isr_changes = self.isr_proposals(now);
        if !isr_changes.is_empty() {
            self.lifecycle.send_request(0, isr_changes);
        }
        for (number, pending) in std::mem::take(&mut self.lifecycle.pending) {
            if pending.deadline <= now {
                (pending.then)(self, None, now);
            } else {
                self.lifecycle
                    .send_request(number, pending.commands.clone());
                self.lifecycle.pending.insert(number, pending);
            }
        }
        self.run_metadata_callbacks(now);
        self.repair(now);
    }

    fn register(&mut self) {
        if self.is_registered() || self.is_replaced() {
            return;
        }
        let own = &self.settings;
        let known = self.lifecycle.metadata.brokers.get(&own.broker);
        let register = Command::Register(Register {
            broker: own.broker,
            replaces: known.map_or(0, |known| known.session),
            ends: self.unverified_log_ends(),
            registration: BrokerRegistration {
                session: self.lifecycle.session,
                incarnation: self.identity.incarnation,
                host: own.host.clone(),
                port: own.port.into(),
                zone: own.zone.clone(),
                is_fenced: false,
            },
        });
        let is_first = own.broker == 0 || own.brokers == 1;
        let begins = is_first && self.lifecycle.metadata.version == 0;
        let begin = begins.then(|| Command::Bootstrap(self.bootstrap_metadata.clone()));
        let commands = begin.into_iter().chain([register]);
        self.lifecycle.send_request(0, commands.collect());
    }

    fn update_controller(&mut self, from: i32, controller: i32, now: Millis) {
        if from == self.lifecycle.controller {
            self.lifecycle.controller_seen_at = now;
        }
        if from == controller {
            self.lifecycle.active_controller_seen_at = now;
        }
        if controller >= 0 && controller != self.lifecycle.controller {
            self.lifecycle.controller = controller;
            // Resend the pending requests to the new controller.
            self.lifecycle.heartbeat_now(now);
        }
    }

    fn update_metadata(&mut self, state: Arc<ClusterMetadata>, now: Millis) {
        if state.version <= self.lifecycle.metadata.version {
            return;
        }
        self.lifecycle
            .last_received
            .retain(|(broker, session), _| state.is_registered(*broker, *session));
        let before = std::mem::replace(&mut self.lifecycle.metadata, state);
        self.register();
        if self.is_registered() {
            self.lifecycle.was_registered = true;
            self.shutdown_marker.mark_reported(&self.disk);
        }
        self.reconcile_replicas(&before, now);
        self.delete_offsets_of_deleted_topics(&before, now);
        self.run_metadata_callbacks(now);
    }

    /// The ends of all logs, if a power loss may have cost their tails.
    fn unverified_log_ends(&self) -> Option<Vec<PartitionLogEnd>> {
        if !self.shutdown_marker.may_have_lost_tails || planted!(PowerLossStaysInIsr) {
            return None;
        }
        let logs = self.partitions.iter();
        let ends = logs.filter_map(|(id, partition)| {
            let log = partition.log().ok()?;
            let log_end = LogEnd {
                last_epoch: log.last_epoch().unwrap_or(-1),
                end: log.end_offset(),
            };
            Some(PartitionLogEnd {
                topic: id.topic,
                index: id.index,
                log_end,
            })
        });
        Some(ends.collect())
    }
}
