//! Connects a CommitLog broker to the rest of its cluster: routes peer messages, publishes new metadata and runs the heartbeat.

use std::ops::Range;
use std::sync::Arc;

use quorate_kafka::Request;
use quorate_kafka::apis::Quorum;

use super::{Broker, ControllerCallback, Outcomes, apis};
use crate::Millis;
use crate::clients::RequestContext;
use crate::cluster::{
    AllocateProducerIds, ClusterMetadata, Command, ControllerHint, Envelope, Message, Outcome,
    PartitionId, ReplicaFailed,
};
use crate::internal_apis::{PauseRequest, PauseResponse};
use crate::lifecycle::BrokerLifecycle;

impl Broker {
    /// The latest metadata that this broker has.
    pub fn cluster_metadata(&self) -> &Arc<ClusterMetadata> {
        self.lifecycle.metadata()
    }

    /// The version of that metadata.
    pub fn version(&self) -> i64 {
        self.lifecycle.metadata().version
    }

    /// The broker's registration and the identity of its disk.
    pub fn lifecycle(&self) -> &BrokerLifecycle {
        &self.lifecycle
    }

    /// Starts a controlled shutdown: asks to be fenced, so that leadership moves away.
    pub fn begin_controlled_shutdown(&mut self, now: Millis) {
        self.lifecycle.begin_controlled_shutdown(now);
    }

    /// Handles a message from another broker. The caller routes messages for the controller separately.
    pub fn handle_message(&mut self, envelope: Envelope, now: Millis) {
        if !self.channel.is_new(&envelope) {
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
                if self.channel.update_controller(from, broker, now) {
                    // Resend the pending requests to the new controller.
                    self.lifecycle.heartbeat_now(now);
                }
            }
            Message::Metadata(state) => self.update_metadata(state, now),
            Message::Response(response) => {
                if let Some(callback) = self.channel.complete_request(response.number) {
                    callback(self, Some(response.outcomes), now);
                }
            }
            // Ignore an unregistered process, because its disk incarnation is unknown.
            _ if !self.lifecycle.metadata().is_registered(from, session) => {}
            Message::ReplicaFetch(fetch) => self
                .replicas
                .handle_replica_fetch(from, session, fetch, now),
            Message::ReplicaFetchResponse(response) => self
                .replicas
                .handle_replica_fetch_response(from, response, now),
            Message::VerifyTransaction(request) => {
                self.transactions
                    .verify(&mut self.replicas, from, &request, now)
            }
            Message::TransactionVerified(response) => self.on_verified(&response, now),
            Message::Quorum(quorum) => self.quorum = Some((now, quorum)),
            Message::ExternalAddress(address) => self.external_addresses.insert(from, address),
            Message::RelayRequest(request) => self.serve_relayed(from, session, request, now),
            Message::RelayResponse(response) => self.on_relayed_response(response),
            Message::WriteMarkers(write) => self.write_markers(from, write, now),
            Message::MarkersWritten(written) => {
                self.transactions
                    .on_markers_written(&mut self.replicas, &written, now)
            }
            Message::Heartbeat(_) | Message::Request(_) => {}
        }
        self.run_effects(now);
    }

    /// Queues a message under this broker's identity. The local controller sends through it.
    pub fn send_message(&mut self, to: i32, message: Message) {
        self.channel.send(to, message);
    }

    /// Tells all live brokers the state of the metadata group, which this broker leads.
    pub fn publish_quorum(&mut self, quorum: &Quorum) {
        let metadata = self.lifecycle.metadata();
        for to in metadata
            .brokers
            .keys()
            .filter(|one| metadata.is_live(**one))
        {
            self.channel.send(*to, Message::Quorum(quorum.clone()));
        }
    }

    /// Takes the outgoing messages, including those for the local controller.
    pub fn take_messages(&mut self) -> Vec<(i32, Envelope)> {
        self.send_relayed_responses();
        for (to, message) in self.replicas.take_messages() {
            self.channel.send(to, message);
        }
        self.channel
            .take_messages(self.settings.broker, self.lifecycle.session())
    }

    /// Sends a client's commands to the controller, and then responds with the result of `then`.
    pub(super) fn forward<R: Request + 'static>(
        &mut self,
        call: &RequestContext,
        commands: Vec<Command>,
        now: Millis,
        then: impl FnOnce(&mut Broker, Outcomes) -> R::Response + Send + 'static,
    ) {
        let bytes = match self.admit_commands(&commands) {
            Ok(bytes) => bytes,
            Err(refusal) => {
                let outcomes = vec![refusal; commands.len()];
                drop(commands);
                let response = then(self, outcomes.into_iter());
                self.clients.respond_with::<R>(call, &response);
                return;
            }
        };
        self.forwarded_bytes += bytes;
        let call = call.clone();
        let respond = move |broker: &mut Broker, outcomes: Option<Vec<Outcome>>, _: Millis| {
            broker.forwarded_bytes -= bytes;
            let outcomes = outcomes.unwrap_or_default();
            if let Some(outcome) = outcomes.iter().find(|it| it.is_partition_limit()) {
                broker.clients.partition_limit.clone_from(&outcome.message);
            }
            let response = then(broker, outcomes.into_iter());
            broker.clients.respond_with::<R>(&call, &response);
        };
        self.call_controller(commands, now, Box::new(respond));
    }

    /// Sends commands to the controller, and retries until it responds or the request times out.
    fn call_controller(&mut self, commands: Vec<Command>, now: Millis, then: ControllerCallback) {
        match commands.is_empty() {
            true => then(self, Some(Vec::new()), now),
            false => self.channel.call_controller(commands, then, now),
        }
    }

    /// Sends commands to the controller. `then` gets their outcomes, or `None` after a timeout.
    pub fn submit(
        &mut self,
        commands: Vec<Command>,
        now: Millis,
        then: impl FnOnce(Option<Vec<Outcome>>) + Send + 'static,
    ) {
        let then = |_: &mut Broker, outcomes: Option<Vec<Outcome>>, _: Millis| then(outcomes);
        self.call_controller(commands, now, Box::new(then));
    }

    /// A linearizable read of the metadata. `then` is dropped after a failure.
    pub fn read_metadata(
        &mut self,
        then: Box<dyn FnOnce(Arc<ClusterMetadata>) + Send>,
        now: Millis,
    ) {
        // The barrier is a write that every released controller knows; its ids are discarded.
        // `next_producer` only grows, so metadata that is past the block includes every command
        // that was committed before this call.
        let barrier = Command::AllocateProducerIds(AllocateProducerIds {});
        let then = |broker: &mut Broker, outcomes: Option<Vec<Outcome>>, _| {
            let metadata = broker.cluster_metadata();
            if allocated_ids(outcomes).is_some_and(|ids| ids.start < metadata.next_producer) {
                then(Arc::clone(metadata));
            }
        };
        self.call_controller(vec![barrier], now, Box::new(then));
    }

    /// Applies a backup's pause.
    pub(super) fn pause(&mut self, request: &PauseRequest, now: Millis) -> PauseResponse {
        self.replicas.pause_compaction(request, now);
        self.transactions
            .pause_markers(&self.replicas, request, now)
    }

    /// Gets a block of producer ids for the transaction coordinator.
    pub(super) fn allocate_transactional_ids(&mut self, now: Millis) {
        let then = |broker: &mut Broker, outcomes: Option<Vec<Outcome>>, _| {
            let ids = allocated_ids(outcomes).unwrap_or(0..0);
            broker.transactions.end_allocation(ids);
        };
        self.call_controller(
            vec![Command::AllocateProducerIds(AllocateProducerIds {})],
            now,
            Box::new(then),
        );
    }

    /// Sends a heartbeat, proposes ISR changes, retries controller requests and reports failed replicas.
    pub(super) fn heartbeat(&mut self, now: Millis) {
        let has_controller = self.channel.check_controller(&self.settings, now);
        self.replicas.has_controller = has_controller;
        if has_controller {
            self.clients.clear_stalls();
        } else {
            let delayed = self
                .replicas
                .delayed_requests()
                .chain(self.groups.delayed_requests())
                .chain(self.transactions.delayed_requests())
                .chain(self.verifications.delayed_requests());
            self.clients
                .check_stalls(delayed, self.settings.heartbeat_interval, now);
        }
        self.lifecycle
            .send_heartbeat(&mut self.channel, || self.replicas.log_ends());
        if self.replicas.needs_new_epoch() {
            self.lifecycle.request_fencing(&mut self.channel);
        }
        let isr_changes = self.replicas.isr_proposals(now);
        if !isr_changes.is_empty() {
            self.channel.notify_controller(isr_changes);
        }
        for callback in self.channel.retry_requests(now) {
            callback(self, None, now);
        }
        apis::complete_awaiting_metadata(self, now);
        self.retry_verifications(now);
        self.relay.expire(now);
        self.close_ended_sessions(now);
        self.clients.usage.expire(now);
        if self.lifecycle.is_registered() {
            self.publish_external_address();
            let has_reset = self.replicas.reset_awaiting_replicas(now);
            if self.replicas.retry_log_creation(now) || has_reset {
                self.reconcile_replicas(now);
            }
            self.report_failed_replicas(now);
            self.hand_over_full_partitions(now);
        }
    }

    /// Applies the current metadata to the local replicas.
    pub(super) fn reconcile_replicas(&mut self, now: Millis) {
        let is_member = self.lifecycle.join_cluster();
        let metadata = Arc::clone(self.lifecycle.metadata());
        self.replicas.apply_metadata(metadata, is_member, now);
        self.run_effects(now);
    }

    fn update_metadata(&mut self, metadata: Arc<ClusterMetadata>, now: Millis) {
        let log_ends = || self.replicas.log_ends();
        let Some(before) = self
            .lifecycle
            .update_metadata(metadata, &mut self.channel, log_ends)
        else {
            return;
        };
        self.reconcile_replicas(now);
        self.groups
            .delete_offsets_of_deleted_topics(&mut self.replicas, &before, now);
        apis::complete_awaiting_metadata(self, now);
    }

    /// Reports offline replicas to the controller. If another replica has all acknowledged records, the log is emptied and
    /// replicated again.
    fn report_failed_replicas(&mut self, now: Millis) {
        for id in self.replicas.take_failed_replicas() {
            let report = self.leave_isr(id);
            let then = move |broker: &mut Broker, outcomes: Option<Vec<Outcome>>, now| {
                let outcome = outcomes.and_then(|mut outcomes| outcomes.pop());
                let may_reset = outcome.is_some_and(|outcome| outcome.has_changed_partition());
                if may_reset && broker.replicas.reset_replica(id, now) {
                    broker.reconcile_replicas(now);
                }
            };
            self.call_controller(vec![report], now, Box::new(then));
        }
    }

    /// Lets another replica lead where the volume has no room for producers. The log stays, and rejoins the ISR if it keeps up.
    fn hand_over_full_partitions(&mut self, now: Millis) {
        let full = self.replicas.take_handovers(now);
        if !full.is_empty() {
            let commands = full.into_iter().map(|id| self.leave_isr(id)).collect();
            self.channel.notify_controller(commands);
        }
    }

    fn leave_isr(&self, id: PartitionId) -> Command {
        Command::ReplicaFailed(ReplicaFailed {
            topic: id.topic,
            index: id.index,
            broker: self.settings.broker,
            session: self.lifecycle.session(),
        })
    }
}

fn allocated_ids(outcomes: Option<Vec<Outcome>>) -> Option<Range<i64>> {
    outcomes?.iter().find_map(Outcome::producer_ids)
}
