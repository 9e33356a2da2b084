//! One Raft group on this member: the Raft core, pending requests and reads, snapshots, and its records in the shared WAL.

mod addresses;
mod auto_transfer;
mod catch_up;
mod clients;
mod disk_tasks;
mod force_quorum;
mod level;
mod lifecycle;
mod peers;
mod quiescence;
mod status;
mod wal;

use std::collections::{BTreeSet, VecDeque};

use quorate_raft::{
    Configuration, CorrelationId, Effect as Core, Entry, Index, Input as CoreInput, MemberAddress,
    MemberId, Now, Payload, Position, Raft, Role, Term, TransferOutcome, WriteId,
};

use crate::compaction::Compaction;
use crate::io::Effect;
use crate::log_hold::LogHolds;
use crate::message::PeerBody;
use crate::offloaded_log::OffloadedLog;
use crate::pending_requests::{
    AddressedReply, ForwardDedup, Origin, PendingRequests, to_client_refusal,
};
use crate::reads::Reads;
use crate::request::{Refused, Reply};
use crate::snapshot_receive::Receiver;
use crate::snapshot_send::Sender;
use crate::step_context::StepContext;

use auto_transfer::AutoTransfer;
use lifecycle::Lifecycle;
use quiescence::Activity;
use status::Lag;

pub use level::FIRST_LEVEL;

/// The initial state of a group.
pub(crate) struct GroupInit {
    pub raft: Raft,
    /// The last applied configuration.
    pub configuration: Configuration,
    pub configuration_index: Index,
    /// The identities that were removed from the group.
    pub removed: BTreeSet<MemberId>,
    /// The durable start of the group's log.
    pub log_start: Position,
    /// Tracks the entries retained for slow followers.
    pub compaction: Compaction,
    /// The group's feature level; 0 if never raised.
    pub level: u32,
    pub is_data: bool,
    pub tombstone: Option<Index>,
}

pub(crate) struct Group {
    raft: Raft,
    requests: PendingRequests,
    forward_dedup: ForwardDedup,
    reads: Reads,
    sender: Sender,
    holds: LogHolds,
    offloaded: OffloadedLog,
    /// Set while this replica is beyond the lag bound.
    lag: Option<Lag>,
    receiver: Receiver,
    compaction: Compaction,
    /// The last applied configuration. `upcoming` holds the committed ones not yet applied.
    configuration: Configuration,
    upcoming: VecDeque<(Index, Configuration)>,
    /// The identities that may never return. Empty in a data group.
    removed: BTreeSet<MemberId>,
    /// This member was removed from the group, which now ignores all input.
    self_removed: bool,
    /// Committed entries not yet passed to an apply task.
    queue: VecDeque<Entry>,
    /// A task of the state queue (apply, flush or install) is running.
    state_busy: bool,
    /// Committed entries are queued or being applied.
    apply_pending: bool,
    /// The applied state should be flushed.
    flush_wanted: bool,
    /// Snapshot requests wait here for the flush, and then in the next field for the file.
    awaiting_flush: Vec<CorrelationId>,
    awaiting_snapshot_file: Vec<CorrelationId>,
    /// Pending writes of the Raft core, each with the WAL write that contains it.
    writes: VecDeque<(WriteId, WriteId)>,
    /// Log starts that are written to the WAL but not yet durable.
    starts: VecDeque<(WriteId, Index)>,
    durable_start: Index,
    auto_transfer: AutoTransfer,
    /// The feature level as applied on this member.
    level: u32,
    /// When this member last proposed the minimum level.
    raise_proposed: Option<(Term, Now)>,
    /// The log index of `configuration`.
    configuration_index: Index,
    /// See [`crate::Config::metadata_group`].
    is_data: bool,
    lifecycle: Lifecycle,
    activity: Activity,
    /// The caught-up replicas as of the last tick or change of role.
    caught_up: BTreeSet<MemberId>,
    /// The log should be copied to the newest WAL segment.
    rewrite_wanted: bool,
}

impl Group {
    pub(crate) fn new(start: GroupInit, id: MemberId) -> Self {
        let GroupInit {
            raft,
            configuration,
            configuration_index,
            mut removed,
            log_start,
            compaction,
            level,
            is_data,
            tombstone,
        } = start;
        if is_data {
            removed.clear();
        }
        Self {
            compaction,
            self_removed: removed.contains(&id),
            forward_dedup: ForwardDedup::new(raft.term()),
            raft,
            requests: PendingRequests::default(),
            reads: Reads::default(),
            sender: Sender::default(),
            holds: LogHolds::default(),
            offloaded: OffloadedLog::default(),
            lag: None,
            receiver: Receiver::default(),
            configuration,
            upcoming: VecDeque::new(),
            removed,
            queue: VecDeque::new(),
            state_busy: false,
            apply_pending: false,
            flush_wanted: false,
            awaiting_flush: Vec::new(),
            awaiting_snapshot_file: Vec::new(),
            writes: VecDeque::new(),
            starts: VecDeque::new(),
            durable_start: log_start.index,
            auto_transfer: AutoTransfer::default(),
            level: level.max(FIRST_LEVEL),
            raise_proposed: None,
            configuration_index,
            is_data,
            lifecycle: Lifecycle {
                tombstone,
                ..Lifecycle::default()
            },
            activity: Activity::Awake {
                last_used: Now::ZERO,
            },
            caught_up: BTreeSet::new(),
            rewrite_wanted: false,
        }
    }

    pub(crate) fn raft(&self) -> &Raft {
        &self.raft
    }

    pub(crate) fn latest_forwarded(
        &self,
        correlation_id: CorrelationId,
    ) -> Option<(MemberId, u64)> {
        self.requests.latest_forwarded(correlation_id)
    }

    /// Whether this identity was removed from the group.
    pub(crate) fn is_self_removed(&self) -> bool {
        self.self_removed
    }

    pub(crate) fn removed(&self) -> &BTreeSet<MemberId> {
        &self.removed
    }

    /// The durable start index of the group's log.
    pub(crate) fn durable_start(&self) -> Index {
        self.durable_start
    }

    /// When [`Group::tick`] is due.
    pub(crate) fn deadline(&self) -> Option<Now> {
        if self.self_removed || self.is_quiescent() || self.is_uninitialized() {
            return None;
        }
        let others = [
            self.requests.deadline(),
            self.reads.deadline(),
            self.sender.deadline(),
        ];
        others
            .into_iter()
            .flatten()
            .chain([self.raft.deadline()])
            .min()
    }

    /// Runs the timers.
    pub(crate) fn tick(&mut self, ctx: &mut StepContext<'_>) {
        if self.self_removed {
            return;
        }
        self.update_caught_up(ctx);
        self.update_addresses(ctx);
        if self.is_data {
            self.try_quiesce(ctx);
            if self.is_quiescent() {
                return;
            }
            self.probe_if_leaderless(ctx);
        }
        self.observe_health(ctx);
        self.step_raft(CoreInput::Tick, ctx);
        self.transfer_if_degraded(ctx);
        let late = self.requests.expire(ctx.shared, ctx.now);
        self.send_replies(late, ctx);
        let late = self.reads.expire(ctx.now);
        self.refuse_reads(late, &self.no_leader(), ctx);
        let actions = self
            .sender
            .tick(ctx.now, self.raft.offloaded_start(), send_config(ctx));
        self.send_snapshots(actions, ctx);
    }

    /// The connection to a member broke.
    pub(crate) fn unreachable(&mut self, member: MemberId, ctx: &mut StepContext<'_>) {
        if self.self_removed || self.is_quiescent() {
            return;
        }
        self.dropped(member, ctx);
        let lost = self.requests.unreachable(ctx.shared, member);
        self.send_replies(lost, ctx);
    }

    /// Messages to a member were not sent.
    pub(crate) fn dropped(&mut self, member: MemberId, ctx: &mut StepContext<'_>) {
        if !self.self_removed && !self.is_quiescent() {
            self.step_raft(CoreInput::Unreachable(member), ctx);
        }
    }

    /// Ends an input batch.
    pub(crate) fn flush(&mut self, ctx: &mut StepContext<'_>) {
        if self.is_data {
            self.remove_if_not_member(ctx);
            if self.self_removed {
                ctx.shared.snapshot_senders.remove(&ctx.group);
                return self.schedule_destroy(ctx);
            }
        }
        if self.self_removed {
            return;
        }
        if let Some(correlation_id) = self.reads.begin(ctx.shared, ctx.now) {
            self.step_raft(CoreInput::Read { correlation_id }, ctx);
        }
        self.raise_to_min_level(ctx);
        self.update_holds(ctx);
        self.update_lag(ctx);
        let mut effects = Vec::new();
        self.raft.flush(self.raft_time(ctx), &mut effects);
        self.handle_effects(effects, ctx);
        if self.raft.role() != Role::Leader {
            self.sender.stop();
        }
        if self.is_data && !self.sender.is_busy() {
            ctx.shared.snapshot_senders.remove(&ctx.group);
            // Keeping a file per group would double the disk usage.
            let actions = self.sender.release_files();
            self.send_snapshots(actions, ctx);
        }
        if std::mem::take(&mut self.rewrite_wanted) {
            self.rewrite_log(ctx);
        }
        self.schedule_state_task(ctx);
    }

    /// Takes the group out of service and fails all pending requests.
    pub(crate) fn retire(&mut self, refused: &Refused, ctx: &mut StepContext<'_>) {
        let waiting = self.requests.abandon(ctx.shared);
        self.send_replies(waiting, ctx);
        let readers = self.reads.abandon();
        self.refuse_reads(readers, refused, ctx);
        let snapshots = [
            std::mem::take(&mut self.awaiting_flush),
            std::mem::take(&mut self.awaiting_snapshot_file),
        ]
        .concat();
        self.refuse_reads(snapshots, refused, ctx);
        self.queue.clear();
        if let Some(correlation_id) = self.lifecycle.destroy_request.take() {
            ctx.reply(correlation_id, Reply::Unknown);
        }
        ctx.replica_changed();
    }

    fn step_raft(&mut self, input: CoreInput, ctx: &mut StepContext<'_>) {
        let mut effects = Vec::new();
        self.raft.step(input, self.raft_time(ctx), &mut effects);
        self.handle_effects(effects, ctx);
    }

    fn handle_effects(&mut self, effects: Vec<Core>, ctx: &mut StepContext<'_>) {
        for effect in effects {
            match effect {
                Core::Write(write) => self.write(write, ctx),
                Core::Send { to, message, after } => {
                    let after = after.and_then(|raft_write| self.wal_write_id(raft_write));
                    self.send(to, PeerBody::Raft(message), after, ctx);
                }
                Core::Apply(entries) => self.committed(entries, ctx),
                Core::Proposed {
                    correlation_id,
                    index,
                    term,
                } => self.requests.proposed(correlation_id, index, term),
                Core::Read {
                    correlation_id,
                    index,
                } => {
                    self.reads.confirm(correlation_id, index, ctx.now);
                    self.release_reads(ctx);
                }
                Core::Refused {
                    correlation_id,
                    reason,
                } => match self.reads.refuse(correlation_id) {
                    Some(readers) => self.refuse_reads(readers, &to_client_refusal(reason), ctx),
                    None => {
                        self.on_transfer_finished(correlation_id, TransferOutcome::Failed, ctx);
                        let addressed_reply =
                            self.requests.refused(ctx.shared, correlation_id, reason);
                        self.send_replies(addressed_reply, ctx);
                    }
                },
                Core::Transferred {
                    correlation_id,
                    outcome,
                } => {
                    self.on_transfer_finished(correlation_id, outcome, ctx);
                    let addressed_reply =
                        self.requests
                            .transferred(ctx.shared, correlation_id, outcome);
                    self.send_replies(addressed_reply, ctx);
                }
                Core::NeedEntries { to, from } => self.fetch(to, from, ctx),
                Core::NeedSnapshot { to, at_least } => self.start_snapshot(to, at_least, ctx),
                Core::LostAckedEntry { index } => {
                    let description = format!(
                        "group {}: the disk has lost entry {index}, which this member had acknowledged",
                        ctx.group
                    );
                    ctx.shared.data_loss.get_or_insert(description);
                }
                Core::Changed => {
                    self.update_caught_up(ctx);
                    ctx.replica_changed();
                    if !self.is_data {
                        ctx.out.push(Effect::Changed);
                    }
                }
            }
        }
    }

    fn committed(&mut self, entries: Vec<Entry>, ctx: &mut StepContext<'_>) {
        if let Activity::Awake { last_used } = &mut self.activity {
            *last_used = ctx.now;
        }
        let lost = self
            .requests
            .committed(ctx.shared, &entries, self.raft.leader());
        self.send_replies(lost, ctx);
        if !std::mem::replace(&mut self.apply_pending, true) {
            ctx.shared.health.apply_started();
        }
        for entry in entries {
            if let Payload::Configuration(configuration) = &entry.payload {
                self.upcoming
                    .push_back((entry.index, configuration.clone()));
            }
            self.queue.push_back(entry);
        }
    }

    fn send(
        &self,
        to: MemberId,
        body: PeerBody,
        after: Option<WriteId>,
        ctx: &mut StepContext<'_>,
    ) {
        let configured = self.member_address(to);
        let announced = || ctx.shared.sender_address(to);
        // A learner replays old configurations, in which its leader may have a former address.
        let member_address = if self.raft.is_voter() {
            configured.or_else(announced)
        } else {
            announced().or(configured)
        };
        if let Some(member_address) = member_address.cloned() {
            ctx.send(to, member_address, body, after);
        }
    }

    /// A member's address, from the current or the last applied configuration.
    pub(crate) fn member_address(&self, id: MemberId) -> Option<&MemberAddress> {
        let in_force = self.raft.configuration().addresses.get(&id);
        in_force.or_else(|| self.configuration.addresses.get(&id))
    }

    fn send_replies(
        &self,
        replies: impl IntoIterator<Item = AddressedReply>,
        ctx: &mut StepContext<'_>,
    ) {
        for (origin, reply) in replies {
            match origin {
                Origin::Client(correlation_id) => ctx.reply(correlation_id, reply),
                Origin::Member { from, id } => {
                    self.send(from, PeerBody::ForwardReply { id, reply }, None, ctx)
                }
            }
        }
    }

    fn refuse_reads(
        &self,
        correlation_ids: Vec<CorrelationId>,
        why: &Refused,
        ctx: &mut StepContext<'_>,
    ) {
        for correlation_id in correlation_ids {
            ctx.shared.release(0);
            ctx.reply(correlation_id, Reply::Refused(why.clone()));
        }
    }

    fn no_leader(&self) -> Refused {
        Refused::NoLeader {
            hint: self.raft.leader(),
        }
    }
}

fn send_config(ctx: &StepContext<'_>) -> crate::snapshot_send::SendConfig {
    let config = &ctx.shared.config;
    crate::snapshot_send::SendConfig {
        chunk: config.chunk_bytes,
        window: config.chunk_window,
        retry: config.election_timeout,
    }
}

fn is_member(configuration: &Configuration, id: MemberId) -> bool {
    let Configuration {
        voters,
        outgoing,
        learners,
        ..
    } = configuration;
    [voters, outgoing, learners]
        .into_iter()
        .any(|members| members.contains(&id))
}
