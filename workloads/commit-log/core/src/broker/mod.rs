//! The Kafka-compatible CommitLog broker, without I/O. It composes these parts:
//!
//! | part | owns | calls |
//! |---|---|---|
//! | [`Clients`] | connections and the order of their responses | nothing |
//! | [`ClusterChannel`] | peer messages and controller requests | nothing |
//! | [`BrokerLifecycle`] | registration, heartbeats and the metadata | the channel |
//! | [`ReplicaManager`] | partitions, replication, delayed produces and fetches | nothing; it queues effects |
//! | [`GroupCoordinator`] | consumer groups and committed offsets | the replica manager and the clients |
//! | [`TransactionCoordinator`] | transactional ids and their transactions | the replica manager; it queues outputs |
//!
//! A coordinator gets its requests from the table in `apis`, its acknowledgements and leadership changes from
//! `Broker::run_effects`, and the time from [`Broker::tick`].

mod apis;
mod authentication;
mod cluster;
mod external_listener;
mod markers;
mod queries;
mod relay;
mod request_size;
#[cfg(test)]
pub(crate) mod tests;
mod verification;

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use quorate_kafka::apis::{MetadataRequest, OffsetCommitRequest, ProduceRequest, Quorum};
use quorate_kafka::{ErrorCode, Request};
use quorate_store::{Disk, LogError};

use crate::clients::{ClientId, Clients, Frame, RequestContext};
use crate::cluster::{Outcome, PartitionId};
use crate::declarations::Declarations;
use crate::executor::{Executor, Sequential};
use crate::group_coordinator::GroupCoordinator;
use crate::lifecycle::{BrokerLifecycle, ClusterChannel};
use crate::log::{CleanJob, Flush, Scrub};
use crate::replica_manager::{
    Effect, Flushes, ProduceOutcome, ReadJob, ReplicaManager, SalvageJob,
};
use crate::security::{Identity, Policy, Session, Users};
use crate::settings::Settings;
use crate::transaction_coordinator::{Output, TransactionCoordinator};
use crate::tuning::Tuning;
use crate::{Millis, Offset};

pub use apis::{BadRequest, supported_apis};
pub use authentication::TokenLogin;
pub use queries::{IsrStats, ProducerStats};

/// The callback of a controller request. It gets `None` on a timeout.
type ControllerCallback = Box<dyn FnOnce(&mut Broker, Option<Vec<Outcome>>, Millis) + Send>;

/// The outcomes of a controller request, in the order of its commands. There are none after a timeout.
type Outcomes = std::vec::IntoIter<Outcome>;

/// A sans-I/O Kafka broker.
pub struct Broker {
    settings: Settings,
    clients: Clients,
    /// `None` if clients need not authenticate.
    policy: Option<Policy>,
    users: Users,
    /// The logins that the shell has not taken yet.
    token_logins: BTreeMap<ClientId, TokenLogin>,
    external_addresses: external_listener::ExternalAddresses,
    relay: relay::Relay,
    declarations: Arc<Declarations>,
    /// The last report of the metadata group's leader, and when it arrived.
    quorum: Option<(Millis, Quorum)>,
    channel: ClusterChannel<ControllerCallback>,
    /// The size of the clients' commands that the controller has not answered yet.
    forwarded_bytes: usize,
    lifecycle: BrokerLifecycle,
    replicas: ReplicaManager,
    groups: GroupCoordinator,
    transactions: TransactionCoordinator,
    verifications: verification::Verifications,
    markers: markers::PendingMarkers,
    /// Generates topic ids.
    rng: fastrand::Rng,
    /// The unused part of this broker's producer id block.
    producer_ids: Range<i64>,
    /// The requests that wait for the first metadata, with their deadlines.
    awaiting_metadata: Vec<(Millis, RequestContext, MetadataRequest)>,
}

impl Broker {
    /// Opens the logs on the disk. A corrupt partition stays offline. The others are served once the metadata assigns their
    /// roles.
    ///
    /// # Errors
    /// An I/O error, or a corrupt identity or manifest file.
    pub fn open(disk: Disk, settings: Settings, now: Millis) -> Result<Self, LogError> {
        Self::open_with(disk, settings, Tuning::default(), &Sequential, now)
    }

    /// Like [`Broker::open`], with memory limits that already apply to the logs that `executor` opens.
    ///
    /// # Errors
    /// As for [`Broker::open`].
    pub fn open_with(
        disk: Disk,
        settings: Settings,
        tuning: Tuning,
        executor: &impl Executor,
        now: Millis,
    ) -> Result<Self, LogError> {
        let mut rng = fastrand::Rng::with_seed(settings.seed);
        let lifecycle = BrokerLifecycle::open(Arc::clone(&disk), settings.clone(), &mut rng, now)?;
        Ok(Self {
            clients: Clients::default(),
            policy: None,
            relay: Default::default(),
            declarations: Arc::default(),
            external_addresses: Default::default(),
            quorum: None,
            forwarded_bytes: 0,
            users: Users::default(),
            token_logins: BTreeMap::new(),
            channel: ClusterChannel::new(lifecycle.session(), now),
            replicas: ReplicaManager::open(
                disk,
                settings.clone(),
                tuning,
                executor,
                lifecycle.session(),
                now,
            )?,
            groups: GroupCoordinator::new(settings.clone(), rng.fork(), now),
            verifications: verification::Verifications::new(lifecycle.session()),
            lifecycle,
            settings,
            rng,
            producer_ids: 0..0,
            transactions: Default::default(),
            markers: Default::default(),
            awaiting_metadata: Vec::new(),
        })
    }

    /// Closes all logs cleanly, so that the next start is fast. Later metadata no longer applies to this process.
    ///
    /// # Errors
    /// An I/O error.
    pub fn close(&mut self) -> Result<(), LogError> {
        self.close_with(&Sequential)
    }

    /// Like [`Broker::close`], with the logs closed by `executor`.
    ///
    /// # Errors
    /// An I/O error.
    pub fn close_with(&mut self, executor: &impl Executor) -> Result<(), LogError> {
        self.lifecycle.end_session();
        match self.replicas.close(executor)? {
            true => self.lifecycle.mark_clean_shutdown(),
            false => Ok(()),
        }
    }

    /// Registers a connection with no host.
    pub fn connect(&mut self) -> ClientId {
        self.connect_from(Identity::default(), false)
    }

    /// Registers a connection from a host. A user in `identity` is already authenticated.
    pub fn connect_from(&mut self, identity: Identity, is_encrypted: bool) -> ClientId {
        self.clients.connect(Session::new(identity, is_encrypted))
    }

    /// Removes a connection.
    pub fn disconnect(&mut self, client: ClientId) {
        self.token_logins.remove(&client);
        self.clients.disconnect(client);
    }

    /// Takes the clients whose connections must be closed.
    pub fn clients_to_disconnect(&mut self) -> Vec<ClientId> {
        self.clients.take_stalled()
    }

    /// Whether a request may start while earlier ones of its connection are in flight. All others run one at a time, as in Kafka:
    /// they must see earlier effects, and their responses may be large.
    pub fn is_pipelined(frame: &[u8]) -> bool {
        let api = frame.first_chunk().map(|api| i16::from_be_bytes(*api));
        api.is_some_and(|api| [ProduceRequest::KEY, OffsetCommitRequest::KEY].contains(&api))
    }

    /// The number of in-flight requests on a connection.
    pub fn in_flight(&self, client: ClientId) -> usize {
        self.clients.in_flight(client)
    }

    /// Whether a connection's next request must wait for a response, even if it could be pipelined.
    pub fn is_blocked(&self, client: ClientId) -> bool {
        self.clients.is_blocked(client)
    }

    /// Handles a request frame without its length prefix.
    ///
    /// # Errors
    /// The caller must close the connection: the request is malformed, or it failed and has no response.
    pub fn request(
        &mut self,
        client: ClientId,
        frame: Bytes,
        now: Millis,
    ) -> Result<(), BadRequest> {
        let served = apis::request(self, client, frame, now);
        self.run_effects(now);
        served
    }

    /// Takes the responses that are ready to send.
    pub fn take_responses(&mut self) -> Vec<(ClientId, Frame)> {
        self.clients.take_responses()
    }

    /// Takes the outcomes of the produce requests completed since the last call, for metrics.
    pub fn take_produce_outcomes(&mut self) -> Vec<ProduceOutcome> {
        self.replicas.take_produce_outcomes()
    }

    /// Takes the number of responses that had each error code.
    pub fn take_response_errors(&mut self) -> BTreeMap<ErrorCode, u64> {
        std::mem::take(&mut self.clients.errors)
    }

    /// Takes the reason why new partitions were refused. After a failed auto-creation, the response
    /// says only that the topic is unknown.
    pub fn take_partition_limit_refusal(&mut self) -> Option<String> {
        self.clients.partition_limit.take()
    }

    /// Whether a client of this broker has given up records in an unclean election since the last call.
    pub fn take_unclean_election(&mut self) -> bool {
        std::mem::take(&mut self.clients.has_unclean_election)
    }

    /// Sets how far the machine's clock is ahead of `now`. A record timestamp is valid if it is valid by either clock.
    pub fn set_clock_skew(&mut self, skew: Millis) {
        self.replicas.set_clock_skew(skew);
    }

    /// Sets how many more record bytes responses may use until the next call. At 0, fetches wait.
    pub fn set_fetch_budget(&mut self, bytes: usize) {
        self.replicas.set_fetch_budget(bytes);
    }

    /// Replaces the default batch sizes, for simulations.
    pub fn set_tuning(&mut self, tuning: Tuning) {
        self.replicas.tuning = tuning;
    }

    /// Whether any partition may need a flush.
    pub fn is_dirty(&self) -> bool {
        self.replicas.is_dirty()
    }

    /// Starts a flush of every partition with new records.
    pub fn begin_flush(&mut self, now: Millis) -> Flushes {
        let flushes = self.replicas.begin_flush(now);
        self.run_effects(now);
        flushes
    }

    /// Applies the result of a flush from [`Broker::begin_flush`].
    pub fn end_flush(
        &mut self,
        id: PartitionId,
        flush: Flush,
        result: io::Result<()>,
        now: Millis,
    ) {
        self.replicas.end_flush(id, flush, result, now);
        self.run_effects(now);
    }

    /// Starts the next read of cold data. [`ReadJob::run`] does the work. Call it after [`Broker::take_messages`].
    pub fn begin_read(&mut self, now: Millis) -> Option<ReadJob> {
        self.replicas.begin_read(now)
    }

    /// Applies the result of a read.
    pub fn end_read(&mut self, job: ReadJob, now: Millis) {
        self.replicas.end_read(job, now);
        self.run_effects(now);
    }

    /// Starts a compaction of the next partition that needs one. [`CleanJob::run`] does the work.
    pub fn begin_clean(&mut self, now: Millis) -> Option<(PartitionId, CleanJob)> {
        self.replicas.begin_clean(now)
    }

    /// Applies the result of a compaction step. Returns the job if more steps remain.
    pub fn end_clean(
        &mut self,
        id: PartitionId,
        clean: CleanJob,
        result: Result<(), LogError>,
        now: Millis,
    ) -> Option<CleanJob> {
        let next = self.replicas.end_clean(id, clean, result, now);
        self.run_effects(now);
        next
    }

    /// Starts the next scrub step if one is due. [`Scrub::run`] does the work.
    pub fn begin_scrub(&mut self, now: Millis) -> Option<(PartitionId, Scrub)> {
        self.replicas.begin_scrub(now)
    }

    /// Applies the result of a scrub step. Returns the error if the replica is offline.
    pub fn end_scrub(&mut self, id: PartitionId, scrub: &Scrub, now: Millis) -> Option<&LogError> {
        self.replicas.end_scrub(id, scrub, now);
        self.run_effects(now);
        self.replicas.partitions().get(&id)?.fault()
    }

    /// Starts the truncation of a corrupt log that an administrator has requested. [`SalvageJob::run`] does the work.
    pub fn begin_salvage(&mut self, now: Millis) -> Option<SalvageJob> {
        self.replicas.begin_salvage(now)
    }

    /// Brings the truncated log online, and returns its end offset.
    pub fn end_salvage(&mut self, job: SalvageJob, now: Millis) -> Option<Offset> {
        let end = self.replicas.end_salvage(job)?;
        self.reconcile_replicas(now);
        Some(end)
    }

    /// Runs the timers that are due. Returns the next deadline.
    pub fn tick(&mut self, now: Millis) -> Millis {
        self.replicas.expire_delayed(now);
        self.groups.expire_delayed(&mut self.clients, now);
        self.run_effects(now);
        if self.replicas.has_pending_logs() {
            self.reconcile_replicas(now);
        }
        if self.lifecycle.begin_heartbeat(now) {
            self.heartbeat(now);
        }
        self.transactions.tick(&mut self.replicas, now);
        self.run_effects(now);
        let replicas_due = self.replicas.tick(now);
        let groups_due = self.groups.tick(&mut self.replicas, &mut self.clients, now);
        let next = self.lifecycle.deadline().min(replicas_due).min(groups_due);
        self.deadline().map_or(next, |due| next.min(due))
    }

    /// The earliest deadline of a delayed operation.
    pub fn deadline(&self) -> Option<Millis> {
        let deadlines = [
            self.replicas.deadline(),
            self.groups.deadline(),
            self.transactions.deadline(),
        ];
        deadlines.into_iter().flatten().min()
    }

    /// Delivers the replica manager's effects to the other parts. It must follow every call that can queue one.
    fn run_effects(&mut self, now: Millis) {
        while let Some(effect) = self.replicas.next_effect() {
            match effect {
                Effect::Respond(request_id, response) => self.clients.respond(request_id, response),
                Effect::Progress(request_id) => self.clients.record_progress(request_id),
                Effect::Acknowledged(request_id, slot, error) => {
                    self.groups
                        .acknowledge(&mut self.clients, request_id, slot, error)
                }
                Effect::PartitionChanged(id) => {
                    self.groups.on_partition_changed(
                        &mut self.replicas,
                        &mut self.clients,
                        id,
                        now,
                    );
                    self.complete_markers(id);
                    self.transactions
                        .on_partition_changed(&mut self.replicas, id, now);
                }
                Effect::Heartbeat => self.lifecycle.heartbeat_now(now),
            }
        }
        while let Some(output) = self.transactions.next_output() {
            match output {
                Output::Respond(request_id, response) => self.clients.respond(request_id, response),
                Output::Send(to, message) => self.channel.send(to, message),
            }
        }
        if self.transactions.begin_allocation() {
            self.allocate_transactional_ids(now);
        }
    }
}
