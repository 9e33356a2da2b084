//! One Raft group on this member: the Raft core, pending requests and reads, snapshots, and its records in the shared WAL.

mod auto_transfer;
mod clients;
mod disk_tasks;
mod peers;
mod status;

use std::collections::{BTreeSet, VecDeque};

use quorate_raft::{
    Configuration, CorrelationId, Effect as Core, Entry, Index, Input as CoreInput, MemberAddress,
    MemberId, Now, Payload, Position, Raft, Role, TransferOutcome, Write, WriteId,
};

use crate::compaction::Compaction;
use crate::io::Effect;
use crate::message::PeerBody;
use crate::pending_requests::{
    AddressedReply, ForwardDedup, Origin, PendingRequests, to_client_refusal,
};
use crate::reads::Reads;
use crate::record::Record;
use crate::request::{Refused, Reply};
use crate::snapshot_receive::Receiver;
use crate::snapshot_send::Sender;
use crate::step_context::StepContext;

use auto_transfer::AutoTransfer;

/// The feature level of a group that was never raised.
pub const FIRST_LEVEL: u32 = 1;

/// The initial state of a group.
pub(crate) struct GroupInit {
    pub raft: Raft,
    /// The last applied configuration.
    pub configuration: Configuration,
    /// The identities that were removed from the group.
    pub removed: BTreeSet<MemberId>,
    /// The durable start of the group's log.
    pub log_start: Position,
    /// Tracks the entries retained for slow followers.
    pub compaction: Compaction,
    /// The group's feature level; 0 if never raised.
    pub level: u32,
}

pub(crate) struct Group {
    raft: Raft,
    requests: PendingRequests,
    forward_dedup: ForwardDedup,
    reads: Reads,
    sender: Sender,
    receiver: Receiver,
    compaction: Compaction,
    /// The last applied configuration. `upcoming` holds the committed ones not yet applied.
    configuration: Configuration,
    upcoming: VecDeque<(Index, Configuration)>,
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
}

impl Group {
    pub(crate) fn new(start: GroupInit, id: MemberId) -> Self {
        let GroupInit {
            raft,
            configuration,
            removed,
            log_start,
            compaction,
            level,
        } = start;
        Self {
            compaction,
            self_removed: removed.contains(&id),
            forward_dedup: ForwardDedup::new(raft.term()),
            raft,
            requests: PendingRequests::default(),
            reads: Reads::default(),
            sender: Sender::default(),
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
        if self.self_removed {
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
        self.observe_health(ctx);
        self.step_raft(CoreInput::Tick, ctx);
        self.transfer_if_degraded(ctx);
        let late = self.requests.expire(ctx.shared, ctx.now);
        self.send_replies(late, ctx);
        let late = self.reads.expire(ctx.now);
        self.refuse_reads(late, &self.no_leader(), ctx);
        let actions = self
            .sender
            .tick(ctx.now, self.raft.log_start().index, send_config(ctx));
        self.send_snapshots(actions, ctx);
    }

    /// The connection to a member broke.
    pub(crate) fn unreachable(&mut self, member: MemberId, ctx: &mut StepContext<'_>) {
        if self.self_removed {
            return;
        }
        self.step_raft(CoreInput::Unreachable(member), ctx);
        let lost = self.requests.unreachable(ctx.shared, member);
        self.send_replies(lost, ctx);
    }

    /// Handles the WAL becoming durable up to write `up_to`.
    pub(crate) fn written(&mut self, up_to: WriteId, ctx: &mut StepContext<'_>) {
        let mut durable = None;
        while let Some((raft_write, _)) = self
            .writes
            .pop_front_if(|(_, wal_write)| *wal_write <= up_to)
        {
            durable = Some(raft_write);
        }
        while let Some((_, start)) = self
            .starts
            .pop_front_if(|(wal_write, _)| *wal_write <= up_to)
        {
            self.durable_start = start;
        }
        if let Some(raft_write) = durable
            && !self.self_removed
        {
            self.step_raft(CoreInput::Written(raft_write), ctx);
        }
    }

    /// Requests compaction up to `index` even if no threshold is reached, because the group pins a WAL segment.
    pub(crate) fn request_compaction(&mut self, index: Index) {
        if index <= self.raft.applied() {
            self.compaction.request(index);
        }
    }

    /// Ends an input batch.
    pub(crate) fn flush(&mut self, ctx: &mut StepContext<'_>) {
        if self.self_removed {
            return;
        }
        if let Some(correlation_id) = self.reads.begin(ctx.shared, ctx.now) {
            self.step_raft(CoreInput::Read { correlation_id }, ctx);
        }
        let mut effects = Vec::new();
        self.raft.flush(ctx.now, &mut effects);
        self.handle_effects(effects, ctx);
        if self.raft.role() != Role::Leader {
            self.sender.stop();
        }
        self.schedule_state_task(ctx);
    }

    /// Takes the group out of service and fails all pending requests.
    pub(crate) fn retire(&mut self, why: &str, ctx: &mut StepContext<'_>) {
        let waiting = self.requests.abandon(ctx.shared);
        self.send_replies(waiting, ctx);
        let readers = self.reads.abandon();
        let refused = Refused::OutOfService(why.into());
        self.refuse_reads(readers, &refused, ctx);
        let snapshots = [
            std::mem::take(&mut self.awaiting_flush),
            std::mem::take(&mut self.awaiting_snapshot_file),
        ]
        .concat();
        self.refuse_reads(snapshots, &refused, ctx);
        self.queue.clear();
    }

    fn step_raft(&mut self, input: CoreInput, ctx: &mut StepContext<'_>) {
        let mut effects = Vec::new();
        self.raft.step(input, ctx.now, &mut effects);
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
                Core::NeedSnapshot { to, at_least } => {
                    let actions = self.sender.need(to, at_least, ctx.now, send_config(ctx));
                    self.send_snapshots(actions, ctx);
                }
                Core::LostAckedEntry { index } => {
                    let description = format!(
                        "group {}: the disk has lost entry {index}, which this member had acknowledged",
                        ctx.group
                    );
                    ctx.shared.data_loss.get_or_insert(description);
                }
                Core::Changed => ctx.out.push(Effect::Changed),
            }
        }
    }

    /// Adds a write of the Raft core to this input batch's WAL write.
    fn write(&mut self, write: Write, ctx: &mut StepContext<'_>) {
        let Write {
            id,
            vote,
            reset,
            entries,
        } = write;
        let (group, wal_write) = (ctx.group, ctx.shared.write);
        self.writes.push_back((id, wal_write));
        let records = &mut ctx.shared.records;
        if let Some(start) = reset {
            records.push(Record::Start { group, start });
            self.starts.push_back((wal_write, start.index));
        }
        records.extend(vote.map(|vote| Record::Vote { group, vote }));
        if !entries.is_empty() {
            records.push(Record::Entries { group, entries });
        }
    }

    /// The WAL write that contains the core's write `raft_write`; `None` if it is already durable.
    fn wal_write_id(&self, raft_write: WriteId) -> Option<WriteId> {
        self.writes
            .iter()
            .find(|(write, _)| *write >= raft_write)
            .map(|(_, wal_write)| *wal_write)
    }

    fn committed(&mut self, entries: Vec<Entry>, ctx: &mut StepContext<'_>) {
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
        if let Some(member_address) = self
            .member_address(to)
            .or_else(|| ctx.shared.sender_address(to))
            .cloned()
        {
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
