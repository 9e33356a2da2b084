//! The state machine of a Cache cluster node: its role (primary or replica), its lease as a primary, and the replication of its
//! writes.

mod backlog;
mod controller_client;
mod damage;
mod durability;
mod engine_handle;
mod final_position;
mod health;
mod history;
mod importing;
mod migrating;
mod primary;
mod primary_round;
mod receiver;
mod replica;
mod replica_link;
#[cfg(test)]
mod replica_link_tests;
mod role;
mod shutdown;
mod staleness;
mod stall;
#[cfg(test)]
mod tests;
mod transfers;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

pub use damage::Damage;
pub use engine_handle::EngineHandle;
pub use final_position::FinalPosition;
pub use health::Health;
pub use transfers::TransferStatistics;

use self::controller_client::ControllerClient;
use self::durability::{LogProgress, Startup};
use self::health::FailureReport;
use self::history::ReplicationState;
use self::importing::Importing;
use self::migrating::Migrating;
use self::primary::Primary;
use self::replica::Replica;
use self::shutdown::Handover;
use self::staleness::ReadIndexes;
use self::transfers::Transfers;
use super::bus::{ControllerRequest, ControllerResponse, Message, Position, ReplicationMessage};
use super::map::{ClusterMap, Endpoint, Name, ProcessId, Role, Shard};
use super::settings::{Acknowledge, Settings};
use crate::aof::{LogBuffer, Provenance};
use crate::planted::planted;

/// An input to the node.
#[derive(Clone, Debug)]
pub enum Input {
    /// The deadline has passed.
    Tick,
    /// A bus message.
    Message {
        /// The sender.
        from: ProcessId,
        message: Message,
    },
    /// The connection to this node broke, or none could be opened.
    Disconnected(Name),
    /// Start a graceful shutdown.
    Shutdown,
    /// Fail over to a replica, if this is a primary.
    StepDown,
    /// The engine of a persistent node has loaded its keys, and started its log. For any other
    /// node it can only be the first input, with the keys of a former standalone member.
    Loaded(Provenance),
    /// The volume of a persistent node cannot be loaded. `Loaded` follows once it is repaired or emptied.
    Damaged,
    /// What an earlier process stored on the damaged volume when it stopped.
    PreviousStop(FinalPosition),
}

/// An action for the node's driver.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Send a message.
    Send {
        /// The receiving node, in whichever incarnation.
        to: Name,
        message: Message,
    },
    /// The node has a new role.
    RoleChanged(Role),
    /// The process can exit.
    ShutdownComplete,
    /// The process must exit immediately and be restarted.
    Fatal(&'static str),
}

/// Where a slot is served.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Route<'a> {
    /// On this node.
    Here,
    /// On another node.
    Moved(&'a Endpoint),
    /// The slot is not served during the last step of its migration.
    TryAgain,
    /// The slot has no primary.
    Down,
}

/// Why a request is rejected before execution. The text is the Redis error.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AdmitError {
    /// Another node may be the primary by now.
    #[error("CLUSTERDOWN The primary has no lease")]
    NoLease,
    /// No replica in sync would acknowledge it.
    #[error("NOREPLICAS Not enough good replicas to write.")]
    NoReplicas,
}

/// Why `WAIT` cannot count replicas. The text is the Redis error.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WaitError {
    /// This node is not a primary.
    #[error("ERR WAIT cannot be used with replica instances.")]
    NotPrimary,
    /// A failover may have lost the write.
    #[error(
        "UNBLOCKED force unblock from blocking operation, instance state changed (master -> replica?)"
    )]
    EpochChanged,
}

/// The condition for sending a reply: the epoch, replication offset and log batch that it depends
/// on. The default has no dependency.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Barrier {
    epoch: u64,
    offset: u64,
    log_sequence: u64,
}

impl Barrier {
    /// The barrier of a standalone member's latest write.
    pub fn of_log(log: &LogBuffer) -> Self {
        Self {
            log_sequence: log.reply_sequence(),
            ..Self::default()
        }
    }

    /// Whether the log has committed the write.
    pub fn is_logged(self, log: &LogBuffer) -> bool {
        self.log_sequence <= log.committed()
    }
}

/// Whether a held reply may be sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Release {
    /// Send it now.
    Send,
    /// Check again later.
    Wait,
    /// Never send it: the state that it reflects may be lost.
    Discard,
}

/// The node's state machine. It does no I/O.
#[derive(Debug)]
pub struct Node {
    id: ProcessId,
    endpoint: Endpoint,
    settings: Settings,
    map: Arc<ClusterMap>,
    controller: ControllerClient,
    role: Role,
    /// When the primary's lease expires.
    lease: Option<Duration>,
    /// See [`Self::awaits_grant`].
    awaits_grant_until: Duration,
    /// Until then a non-primary delays its redirects, because it expects its first map or a promotion.
    awaits_map_until: Duration,
    /// Each replica's latest `Psync` for an epoch that this node's map does not have yet.
    early_psyncs: BTreeMap<Name, (ProcessId, ReplicationMessage)>,
    replication: ReplicationState,
    /// Set while this node is a primary.
    primary: Option<Primary>,
    replica: Replica,
    migrating: Option<Migrating>,
    importing: Importing,
    transfers: Transfers,
    handover: Handover,
    failures: FailureReport,
    read_indexes: ReadIndexes,
    startup: Startup,
    damage: Option<Damage>,
    previous_stop: Option<FinalPosition>,
    log: LogProgress,
    /// The deadline of a requested step-down. Writes are paused until then.
    step_down_until: Duration,
    is_shutting_down: bool,
    /// Set with [`Effect::Fatal`].
    has_failed: bool,
}

impl Node {
    /// Creates an idle node.
    pub fn new(id: ProcessId, endpoint: Endpoint, settings: Settings, now: Duration) -> Self {
        Self {
            map: Arc::default(),
            controller: ControllerClient::new(now),
            role: Role::Idle,
            lease: None,
            awaits_grant_until: Duration::ZERO,
            awaits_map_until: now + settings.lease * 2,
            early_psyncs: BTreeMap::new(),
            replication: ReplicationState::new(settings.backlog),
            primary: None,
            replica: Replica::default(),
            migrating: None,
            importing: Importing::default(),
            transfers: Transfers::default(),
            handover: Handover::default(),
            failures: FailureReport::default(),
            read_indexes: ReadIndexes::default(),
            startup: if settings.is_persistent {
                Startup::Loading
            } else {
                Startup::Done
            },
            damage: None,
            previous_stop: None,
            log: LogProgress::default(),
            step_down_until: Duration::ZERO,
            is_shutting_down: false,
            has_failed: false,
            id,
            endpoint,
            settings,
        }
    }

    /// Handles one input.
    pub fn step(
        &mut self,
        input: Input,
        now: Duration,
        data: &mut EngineHandle<'_>,
        out: &mut Vec<Effect>,
    ) {
        if self.has_failed {
            return;
        }
        match input {
            Input::Tick => {}
            Input::Loaded(provenance) => self.on_loaded(provenance, now, data, out),
            Input::Damaged => {
                assert_eq!(self.startup, Startup::Loading, "loading finds the damage");
                self.damage.get_or_insert(Damage::MayBeNeeded);
            }
            Input::PreviousStop(record) => self.previous_stop = Some(record),
            Input::Disconnected(name) => match &mut self.primary {
                Some(primary) => primary.on_disconnect(&name),
                // A snapshot continues on the next connection.
                None if !self.replication.is_complete => {}
                None => self.replica.on_disconnect(&name),
            },
            Input::StepDown => self.step_down_until = now + self.settings.renew_interval,
            Input::Shutdown if self.is_shutting_down => {}
            Input::Shutdown => {
                self.is_shutting_down = true;
                self.handover.begin(now);
            }
            Input::Message { from, message } => match message {
                Message::Request(_) => {}
                Message::Publish(messages) => messages
                    .iter()
                    .for_each(|message| data.engine.deliver(message)),
                Message::HotKeys(keys) => keys.iter().for_each(|key| data.engine.touch(key)),
                Message::ReadIndexRequest(sent) => self.answer_read_index(from, sent, now, out),
                Message::ReadIndex(index) if self.damage.is_some() => {
                    self.on_intact_copy(&from, index)
                }
                Message::ReadIndex(index) => self.on_read_index(index),
                Message::Response(response) => {
                    self.handle_response(&from, response, now, data, out)
                }
                Message::Replication(ReplicationMessage::Data {
                    to,
                    epoch,
                    stream_id,
                    sequence: number,
                    payload,
                }) => {
                    if to != self.id.incarnation {
                        return;
                    }
                    let follows =
                        matches!(self.role, Role::Replica { .. }) && !self.is_shard_recovering();
                    let was_complete = self.replication.is_complete;
                    let replication = &mut self.replication;
                    let place = (epoch, stream_id, number);
                    let taken = if self.importing.expects(&from, place) {
                        self.transfers.record(&payload, true);
                        self.importing.apply(payload, replication, data)
                    } else if follows && self.replica.expects(place, !was_complete) {
                        self.transfers.record(&payload, false);
                        self.replica.apply(payload, replication, data)
                    } else {
                        return;
                    };
                    if taken.is_err() {
                        self.fail("cannot apply the primary's replication stream", out);
                    }
                    if self.replication.is_complete != was_complete {
                        self.update_served_slots(data);
                    }
                }
                Message::Replication(stream) => self.handle_replication(&from, stream, now, data),
            },
        }
    }

    /// Ends a round (one event-loop iteration). Call it after all inputs and commands of the round.
    pub fn flush(&mut self, now: Duration, data: &mut EngineHandle<'_>, out: &mut Vec<Effect>) {
        if self.has_failed {
            return;
        }
        // A write is copied from the journal into the backlog and into each replica's send buffer.
        let replicas = self.map.layout.replicas.max(1);
        let log_copies = if self.settings.is_persistent {
            LogBuffer::WRITE_COPIES
        } else {
            0
        };
        data.engine
            .set_write_copies(1 + replicas as usize + log_copies);
        // Imported slots may have exceeded the memory limit.
        data.engine.enforce_budget();
        self.update_log(data);
        self.replication.backlog.seal();
        let first_effect = out.len();
        match self.role {
            Role::Idle => {}
            Role::Primary { shard, epoch } => self.flush_primary(shard, epoch, now, data, out),
            // It would rejoin the in-sync set just before it exits, and writes would wait for it.
            Role::Replica { .. } if self.has_left() => {}
            Role::Replica { shard, .. } => {
                let primary = self
                    .map
                    .shard(shard)
                    .and_then(|state| state.primary.as_ref());
                if let Some(primary) = primary {
                    self.replica
                        .flush(&primary.name, &self.replication, &self.settings, now, out);
                }
            }
        }
        self.hold_acks(first_effect, data, out);
        self.advance_handover(now, out);
        self.renew(now, out);
        self.check_invariants();
    }

    fn check_invariants(&self) {
        assert!(
            self.lease.is_none() || self.primary.is_some() && !self.handover.has_resigned(),
            "only a primary that has not resigned holds a lease"
        );
        let Some(primary) = &self.primary else {
            return;
        };
        assert!(
            matches!(self.role, Role::Primary { epoch, .. } if epoch == self.replication.epoch),
            "a primary writes in the epoch of its promotion"
        );
        assert!(
            self.replication.is_complete,
            "a primary never serves a partial snapshot"
        );
        assert!(
            primary.committed() <= self.offset(),
            "only written offsets are committed"
        );
    }

    /// The latest time for the next [`Input::Tick`].
    pub fn deadline(&self) -> Duration {
        match self.handover {
            // Clients are waiting for the new primary.
            Handover::Ready(_) => Duration::ZERO,
            _ => self.controller.next(),
        }
    }

    /// Stops the node for good. Its process takes time to exit, and must not serve, acknowledge or register meanwhile.
    fn fail(&mut self, reason: &'static str, out: &mut Vec<Effect>) {
        self.has_failed = true;
        self.lease = None;
        self.replication.is_complete = false;
        out.push(Effect::Fatal(reason));
    }

    fn handle_response(
        &mut self,
        from: &ProcessId,
        response: ControllerResponse,
        now: Duration,
        data: &mut EngineHandle<'_>,
        out: &mut Vec<Effect>,
    ) {
        match response {
            ControllerResponse::Map(map) => self.update_map(map, now, data, out),
            ControllerResponse::ActiveController(active) => {
                if active.as_ref() == Some(&from.name) {
                    self.failures.controller_seen = Some(now);
                }
                self.controller
                    .on_active_controller(&from.name, active, now);
            }
            // A node has no feature above the minimum level.
            ControllerResponse::Level(_) => {}
            ControllerResponse::NeedsRepair(is_needed) => self.on_needs_repair(is_needed),
            ControllerResponse::Failed(failed) => self.failures.failed = failed,
            ControllerResponse::ReportPosition => {
                // The old primary may learn of a promotion first. The two would then redirect clients to each other.
                self.awaits_map_until = now + self.settings.replication_timeout;
                self.controller.renew_now();
            }
            ControllerResponse::Lease {
                to,
                sent,
                shard,
                epoch,
            } => {
                let mut gave_up = self.handover.has_resigned();
                if planted!(ResumesAfterResigning) {
                    gave_up = false;
                }
                if to == self.id.incarnation
                    && !gave_up
                    && self.role == (Role::Primary { shard, epoch })
                {
                    let begun = match planted!(LeaseFromReceipt) {
                        true => now,
                        false => Duration::from_micros(sent),
                    };
                    self.lease = self.lease.max(Some(begun + self.settings.lease));
                }
            }
        }
    }

    /// Handles a message from a replica or an importing primary.
    fn handle_replication(
        &mut self,
        from: &ProcessId,
        stream: ReplicationMessage,
        now: Duration,
        data: &mut EngineHandle<'_>,
    ) {
        if let ReplicationMessage::Psync { epoch, .. }
        | ReplicationMessage::ResumeSnapshot { epoch, .. } = stream
            && self.shard().is_none_or(|state| state.epoch < epoch)
        {
            // The replica learned of this node's promotion first, and would ask again only after its timeout.
            self.early_psyncs
                .insert(from.name.clone(), (from.clone(), stream));
            return;
        }
        let (Some(primary), Some(state)) = (&mut self.primary, self.role.shard(&self.map)) else {
            return;
        };
        match stream {
            ReplicationMessage::Psync {
                epoch,
                stream_id,
                position,
            } if epoch == state.epoch && state.includes(from) && self.map.is_registered(from) => {
                self.replication.backlog.seal();
                primary.on_psync(from, stream_id, position, &self.replication, now);
            }
            ReplicationMessage::ResumeSnapshot {
                epoch,
                stream_id,
                position,
                missing,
            } if epoch == state.epoch && state.includes(from) && self.map.is_registered(from) => {
                self.replication.backlog.seal();
                primary.on_resume_snapshot(
                    from,
                    stream_id,
                    (position, &missing),
                    &self.replication,
                    now,
                );
            }
            ReplicationMessage::Ack {
                epoch,
                stream_id,
                next,
            } if epoch == state.epoch => {
                primary.on_ack(from, stream_id, next, now);
                primary.advance_committed();
                let migrating = self.migrating.as_mut();
                if let Some(link) = migrating.and_then(|it| it.stream(from, stream_id)) {
                    link.on_ack(next, now);
                }
            }
            ReplicationMessage::Resend {
                epoch,
                stream_id,
                next,
            } if epoch == state.epoch => {
                let migrating = self.migrating.as_mut();
                let link = migrating.and_then(|it| it.stream(from, stream_id));
                if let Some(link) = link.or(primary.stream(from, stream_id)) {
                    link.on_resend_request(next);
                }
            }
            ReplicationMessage::Import {
                epoch,
                stream_id,
                migration,
                to_epoch,
            } if epoch == state.epoch => {
                let before = self.migrating.take();
                let request = (from, stream_id, migration, to_epoch);
                self.migrating =
                    Migrating::on_import_request(before, state, &self.map, request, now);
                // After a transfer restarts, the migrating slots are served again.
                self.update_served_slots(data);
            }
            ReplicationMessage::Disconnect { epoch } if epoch == state.epoch => {
                primary.on_disconnect(&from.name)
            }
            _ => {}
        }
    }

    fn renew(&mut self, now: Duration, out: &mut Vec<Effect>) {
        if !self.controller.is_due(now, &self.settings) {
            return;
        }
        if !self.map.is_registered(&self.id) {
            let present = self.map.nodes.get(&self.id.name);
            let register = ControllerRequest::Register {
                replaces: present.map(|member| member.incarnation),
                endpoint: self.endpoint.clone(),
            };
            self.controller.send(register, &self.settings, out);
        }
        let renew = ControllerRequest::Renew {
            sent: u64::try_from(now.as_micros()).unwrap_or(u64::MAX),
            version: self.reported_map_version(),
            position: match self.damage {
                Some(_) => Some(self.damage_report()),
                None => self.replication.position(),
            },
        };
        self.controller.send(renew, &self.settings, out);
        self.look_for_intact_copy(now, out);
    }
}

/// The interface for client commands.
impl Node {
    /// Where a slot is served.
    pub fn route(&self, slot: u16) -> Route<'_> {
        let mut states = self.map.shards.iter();
        let state = states.find(|state| state.slots.contains(slot));
        match state.and_then(|state| state.primary.as_ref()) {
            Some(primary) if *primary == self.id => {
                let served =
                    state.map(|state| migrating::served_slots(state, self.migrating.as_ref()));
                match served.is_some_and(|served| served.contains(slot)) {
                    true => Route::Here,
                    false => Route::TryAgain,
                }
            }
            Some(primary) => match self.map.nodes.get(&primary.name) {
                Some(member) => Route::Moved(&member.endpoint),
                None => Route::Down,
            },
            None => Route::Down,
        }
    }

    /// Checks whether a request with keys may run now. On a non-primary it passes, and the engine redirects it.
    ///
    /// # Errors
    /// The primary has no lease, or a write has no in-sync replica.
    pub fn admits(&self, writes: bool, now: Duration) -> Result<(), AdmitError> {
        let Some(primary) = &self.primary else {
            return Ok(());
        };
        if !self.has_lease(now) || writes && self.handover.has_begun() {
            return Err(AdmitError::NoLease);
        }
        let replicated = writes && self.settings.acknowledge == Acknowledge::Replica;
        match replicated && !primary.has_healthy_replica(now) {
            true => Err(AdmitError::NoReplicas),
            false => Ok(()),
        }
    }

    /// Whether requests that [`Self::admits`] would refuse should wait instead, because the primary is being replaced. This
    /// covers the old primary until it learns its successor, and the new one until it has its lease and its replicas follow. It
    /// also covers the candidates, and a new process until it has a map. All waits are bounded.
    pub fn is_failing_over(&self, now: Duration) -> bool {
        let Some(primary) = &self.primary else {
            return now < self.awaits_map_until;
        };
        if let Some(since) = self.handover.since() {
            return now <= since + self.settings.lease * 2;
        }
        primary.is_new(now)
            && match self.admits(true, now) {
                Ok(()) => false,
                Err(AdmitError::NoLease) => true,
                Err(AdmitError::NoReplicas) => primary.has_in_sync_replicas(),
            }
    }

    /// Whether it is a primary that should have replicas, and no in-sync replica is responding. The map alone cannot tell: it
    /// keeps the last replica in sync however long that is silent.
    ///
    /// A copy in memory counts too while its shard recovers, because it may be the best that is left.
    pub fn is_only_copy(&self, now: Duration) -> bool {
        if self.is_shard_recovering() {
            return self.is_complete() && !self.settings.is_persistent;
        }
        let (Some(primary), Some(state)) = (&self.primary, self.shard()) else {
            return false;
        };
        let is_copied =
            self.map.failover_candidates(state).count() > 1 && primary.has_healthy_replica(now);
        self.map.layout.replicas > 0 && !is_copied
    }

    /// Whether writes must wait because half of the backlog is unsent. More writes would push a replica out of it.
    pub fn should_throttle_writes(&self, now: Duration) -> bool {
        let half = self.offset().saturating_sub(self.settings.backlog / 2);
        self.primary
            .as_ref()
            .is_some_and(|primary| primary.has_unsent_before(half, now))
            || self.migrating.as_ref().is_some_and(|migrating| {
                migrating
                    .link()
                    .holds_backlog_before(half, now, self.settings.replication_timeout)
            })
    }

    /// Moves a command's writes to the backlog, and returns its reply's barrier. A reply depends on the lease and on the
    /// command's own writes only, so a reader may see unacknowledged writes.
    pub fn on_executed(&mut self, data: &mut EngineHandle<'_>) -> Barrier {
        let wrote = self.take_journal(data);
        match self.role {
            Role::Primary { epoch, .. } => Barrier {
                epoch,
                offset: if wrote { self.offset() } else { 0 },
                log_sequence: data
                    .engine
                    .log()
                    .filter(|_| wrote)
                    .map_or(0, LogBuffer::reply_sequence),
            },
            _ => Barrier::default(),
        }
    }

    /// Moves the journal to the backlog, including expiries and evictions. Returns whether anything was appended.
    pub(super) fn take_journal(&mut self, data: &mut EngineHandle<'_>) -> bool {
        let journal = data.engine.journal();
        let wrote = self.primary.is_some() && !journal.bytes().is_empty();
        if wrote {
            let (frames, touched) = (journal.bytes(), journal.touched());
            self.replication.backlog.write(frames, touched);
        }
        journal.clear();
        wrote
    }

    /// Whether a reply may be sent. Call it immediately before sending, never earlier.
    pub fn release(&self, barrier: Barrier, now: Duration) -> Release {
        if barrier == Barrier::default() {
            return Release::Send;
        }
        let state = self.shard().filter(|state| state.epoch == barrier.epoch);
        let Some((primary, _)) = self.primary.as_ref().zip(state) else {
            return Release::Discard;
        };
        let replicated = self.settings.acknowledge == Acknowledge::Replica;
        let waits = replicated && barrier.offset > primary.committed()
            || barrier.log_sequence > self.log.committed;
        let mut has_lease = self.has_lease(now);
        if planted!(RepliesWithoutLease) {
            has_lease = true;
        }
        match has_lease && !waits {
            true => Release::Send,
            false => Release::Wait,
        }
    }

    /// The number of healthy replicas that have acknowledged a barrier's replication offset, for `WAIT`.
    ///
    /// # Errors
    /// This node is not the primary of the barrier's epoch.
    pub fn count_acked_replicas(&self, wrote: Barrier, now: Duration) -> Result<usize, WaitError> {
        let Some((primary, state)) = self.primary.as_ref().zip(self.shard()) else {
            return Err(WaitError::NotPrimary);
        };
        // Offsets of different epochs are not comparable.
        if wrote != Barrier::default() && wrote.epoch != state.epoch {
            return Err(WaitError::EpochChanged);
        }
        Ok(primary.count_acked(wrote.offset, now))
    }

    fn has_lease(&self, now: Duration) -> bool {
        self.lease.is_some_and(|until| now < until)
    }

    /// This process's id.
    pub fn id(&self) -> &ProcessId {
        &self.id
    }

    /// The current role.
    pub fn role(&self) -> Role {
        self.role
    }

    /// The latest known map.
    pub fn map(&self) -> &Arc<ClusterMap> {
        &self.map
    }

    /// The shard that it belongs to.
    pub fn shard(&self) -> Option<&Shard> {
        self.role.shard(&self.map)
    }

    /// The replication offset.
    pub fn offset(&self) -> u64 {
        self.replication.backlog.end()
    }

    /// The position that the keyspace reflects; `None` during a resync.
    pub fn position(&self) -> Option<Position> {
        self.replication.position()
    }

    /// Whether the keyspace matches the offset. False during a full resync.
    pub fn is_complete(&self) -> bool {
        self.replication.is_complete
    }

    /// What this process has received.
    pub fn transfer_statistics(&self) -> TransferStatistics {
        self.transfers.statistics
    }

    /// The bytes received so far, while a replica copies its primary or a primary imports slots.
    pub fn copied_bytes(&self) -> Option<u64> {
        let is_resyncing = !self.replication.is_complete && self.replica.receiver.next > 0;
        (is_resyncing || self.importing.has_begun()).then_some(self.transfers.current_bytes)
    }

    /// The connected replicas, with their acknowledged offsets.
    pub fn replicas(&self) -> impl Iterator<Item = (&Name, u64)> {
        self.primary.iter().flat_map(Primary::replicas)
    }

    /// The time since the latest acknowledgement of one of [`Self::replicas`].
    pub fn replica_lag(&self, replica: &Name, now: Duration) -> Option<Duration> {
        Some(now.saturating_sub(self.primary.as_ref()?.last_ack(replica)?))
    }

    /// The memory used for replication. It counts against the budget.
    pub fn memory_bytes(&self) -> u64 {
        let held = self.replication.backlog.memory_bytes();
        let in_flight = self.primary.as_ref().map_or(0, Primary::in_flight_bytes);
        // Allow as much again for allocator fragmentation and for messages in flight. Each of them is kept for a resend, and
        // is also encoded for its socket.
        held + held.min(self.settings.backlog).max(2 * in_flight as u64)
    }
}
