//! Multi-Raft: all groups of one process, sharing one WAL.

mod bootstrap;
mod data_groups;
mod log_budget;
mod pending;
mod quarantine;
mod rebuild;
mod status;
mod wal;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use quorate_raft::{Body, CorrelationId, MemberId, Now, Raft, Restored, Role};

use crate::compaction::Compaction;
use crate::config::Config;
use crate::group::{Group, GroupInit};
use crate::io::{Effect, Input};
use crate::log_index::LogIndex;
use crate::machine::StateMachine;
use crate::message::{PeerBody, PeerMessage};
use crate::request::{Refused, Reply, Request};
use crate::step_context::{Shared, StepContext};
use crate::types::GroupId;
use crate::work::TaskResult;

use data_groups::AbsentReplica;
use log_budget::LogBudget;
use pending::{Bootstraps, QuarantineState};
use wal::PendingWrite;

/// Maximum number of groups on one member.
const MAX_GROUPS: usize = 1 << 16;
/// How many times per heartbeat interval the leaders of data groups can tick.
const HEARTBEAT_SLOTS: u32 = 4;

/// The sans-io state machine of one member, for all its groups. Pass all available inputs to [`Groups::step`], then end
/// the batch with [`Groups::flush`], so that all groups share one write, one fsync and one batch of messages per peer.
pub struct Groups {
    shared: Shared,
    groups: BTreeMap<GroupId, Group>,
    /// When each group's tick is due.
    timers: BTreeSet<(Now, GroupId)>,
    /// Each group's deadline in `timers`.
    armed: BTreeMap<GroupId, Now>,
    /// The groups that received input in this batch.
    touched: BTreeSet<GroupId>,
    /// WAL writes that are not yet durable.
    writes: VecDeque<PendingWrite>,
    index: LogIndex,
    bootstraps: Bootstraps,
    /// Why this member's data cannot be trusted.
    damage: Option<String>,
    /// Whether that damage is in the log. Only recovery reads the log, so only it finds that.
    is_log_damaged: bool,
    quarantine: QuarantineState,
    absent: BTreeMap<GroupId, AbsentReplica>,
    /// The groups that this member leads.
    led: BTreeSet<GroupId>,
    log_budget: LogBudget,
    /// The groups that work on a snapshot, catch up, or have offloaded entries.
    catching_up: BTreeSet<GroupId>,
}

impl Groups {
    pub(crate) fn new(
        config: Config,
        id: MemberId,
        groups: BTreeMap<GroupId, GroupInit>,
        index: LogIndex,
    ) -> Self {
        let (absent, groups): (BTreeMap<_, _>, BTreeMap<_, _>) = groups
            .into_iter()
            .map(|(group, start)| (group, Group::new(start, id)))
            .partition(|(_, group)| group.is_uninitialized());
        let touched = groups.keys().copied().collect();
        let mut groups = Self {
            shared: Shared::new(config, id),
            groups,
            timers: BTreeSet::new(),
            armed: BTreeMap::new(),
            touched,
            writes: VecDeque::new(),
            index,
            bootstraps: Bootstraps::default(),
            damage: None,
            is_log_damaged: false,
            quarantine: QuarantineState::default(),
            absent: absent
                .iter()
                .map(|(id, group)| (*id, AbsentReplica::of(group)))
                .collect(),
            led: BTreeSet::new(),
            log_budget: LogBudget::default(),
            catching_up: BTreeSet::new(),
        };
        // Arm the timers now: a single-member group never receives a message that would do it.
        for group in groups.touched.clone() {
            groups.arm_timer(group);
            groups.shared.changed.insert(group);
        }
        groups
    }

    /// A damaged member, which only serves its status.
    pub(crate) fn damaged(config: Config, id: MemberId, why: String, is_in_log: bool) -> Self {
        let mut groups = Self::new(config, id, BTreeMap::new(), LogIndex::default());
        groups.damage = Some(why);
        groups.is_log_damaged = is_in_log;
        groups
    }

    /// From now on every write, local or forwarded, must pass [`crate::check_command`] with this machine.
    pub fn set_machine(&mut self, machine: Arc<dyn StateMachine>) {
        self.shared.min_level = machine.min_level();
        self.shared.machine = Some(machine);
    }

    /// Handles one input and appends effects to `out`.
    pub fn step(&mut self, input: Input, now: Now, out: &mut Vec<Effect>) {
        if self.out_of_service().is_some() {
            return self.refuse(input, out);
        }
        self.shared.advance_time(now);
        match input {
            Input::Tick => self.tick(now, out),
            Input::Peer {
                from,
                member_address,
                message,
            } => {
                self.shared.record_address(from, member_address);
                self.receive(from, message, now, out);
            }
            Input::Unreachable(member) => {
                for group in self.active_groups() {
                    self.with_group(group, now, out, |group, ctx| group.unreachable(member, ctx));
                }
            }
            Input::Dropped(member) => {
                for group in self.active_groups() {
                    self.with_group(group, now, out, |group, ctx| group.dropped(member, ctx));
                }
            }
            Input::Written(durable) => self.written(durable, now, out),
            Input::Done { group, result } => self.done(group, result, now, out),
            Input::Progress { group, task, bytes } => {
                self.with_group(group, now, out, |group, ctx| {
                    group.task_progressed(task, bytes, ctx)
                });
            }
            Input::StoreSize(bytes) => {
                let is_large = bytes >= self.shared.config.min_store_bytes_to_hold;
                let per_group = bytes / self.groups.len().max(1) as u64;
                self.shared.max_lag_bytes = if is_large { per_group } else { 0 };
                // A quiescent group has no timer that would end its holds.
                self.touched.extend(&self.catching_up);
            }
            Input::Request {
                correlation_id,
                group,
                request,
            } => self.request(correlation_id, group, request, now, out),
            Input::ReadOnly(read_only) => {
                if self.shared.health.set_full(read_only) {
                    out.push(Effect::Changed);
                    self.touched.extend(&self.catching_up);
                }
            }
            Input::ReclaimLog => self.drop_segments(1, out),
            Input::Damaged(why) => self.mark_damaged(why, now, out),
        }
    }

    /// Ends an input batch: one [`Effect::Log`] for all groups, then the messages; each group's next task.
    pub fn flush(&mut self, now: Now, out: &mut Vec<Effect>) {
        if self.out_of_service().is_some() {
            return;
        }
        self.shared.advance_time(now);
        if self.shared.evaluate_health() {
            out.push(Effect::Changed);
            // Only a leader that is awake can transfer its leadership.
            if self.shared.config.metadata_group.is_some() && self.degradation().is_some() {
                self.wake(self.led.clone(), now, out);
            }
        }
        let is_heartbeat_due = self
            .shared
            .liveness
            .deadline()
            .is_some_and(|due| due <= now);
        if is_heartbeat_due {
            self.wake(
                self.shared.liveness.expired(now, &self.shared.config),
                now,
                out,
            );
        }
        self.enforce_log_budget(now);
        for group in std::mem::take(&mut self.touched) {
            self.with_group(group, now, out, |group, ctx| group.flush(ctx));
            self.arm_timer(group);
            self.update_totals(group);
        }
        if is_heartbeat_due {
            // After the groups' messages, so that the receiver has woken the same groups.
            self.send_member_heartbeats(now);
        }
        self.start_store_flush(out);
        // The flush has covered everything that touched a group in this batch.
        self.touched.clear();
        if let Some(why) = self.shared.data_loss.take() {
            return self.mark_damaged(why, now, out);
        }
        self.write(out);
        out.append(&mut self.shared.sends);
        self.retire_if_removed(now, out);
    }

    /// When [`Input::Tick`] is due at the latest; may lie in the past.
    pub fn deadline(&self) -> Option<Now> {
        let group = self.timers.first().map(|(deadline, _)| *deadline);
        group
            .into_iter()
            .chain(self.shared.liveness.deadline())
            .min()
    }

    fn tick(&mut self, now: Now, out: &mut Vec<Effect>) {
        let due: Vec<GroupId> = self
            .timers
            .iter()
            .take_while(|(deadline, _)| *deadline <= now)
            .map(|(_, group)| *group)
            .collect();
        for group in due {
            self.with_group(group, now, out, |group, ctx| group.tick(ctx));
        }
    }

    fn receive(&mut self, from: MemberId, message: PeerMessage, now: Now, out: &mut Vec<Effect>) {
        let PeerMessage {
            group,
            body,
            health,
        } = message;
        if let Some(health) = health {
            self.shared.health.record_peer(from, health);
        }
        if self.observe_peer(from, &body, now, out) {
            return;
        }
        if !self.groups.contains_key(&group) && !self.join(group, from, &body, now) {
            return;
        }
        self.with_group(group, now, out, |group, ctx| group.receive(from, body, ctx));
    }

    /// Creates a group when a peer's message shows that this member is or was in its configuration.
    fn join(&mut self, group: GroupId, from: MemberId, body: &PeerBody, now: Now) -> bool {
        if self.shared.config.is_data_group(group) {
            return self.join_data_group(group, from, body, now);
        }
        let is_or_was_member = match body {
            PeerBody::Raft(message) => matches!(message.body, Body::Append { .. }),
            PeerBody::SnapshotOffer { .. } | PeerBody::RemovalNotice => true,
            _ => false,
        };
        is_or_was_member && self.may_add(group) && self.add(group, Restored::default(), 0, now)
    }

    fn may_add(&self, group: GroupId) -> bool {
        let alone = self.groups.is_empty() && self.bootstraps.is_empty();
        let config = &self.shared.config;
        let many = config.many_groups || config.metadata_group.is_some();
        let room = alone || (many && self.groups.len() < MAX_GROUPS);
        room && !self.bootstraps.contains(group)
    }

    fn add(&mut self, group: GroupId, mut restored: Restored, level: u32, now: Now) -> bool {
        let absent = self.absent.remove(&group);
        if let Some(absent) = absent {
            restored.vote = absent.vote;
        }
        let configuration_index = restored.snapshot.configuration_index;
        let configuration = restored.snapshot.configuration.clone();
        // The configuration was validated at startup, and the log was built here.
        let Ok(raft) = Raft::new(
            self.shared.config.raft(self.shared.id, group),
            restored,
            now,
        ) else {
            return false;
        };
        let start = GroupInit {
            log_start: raft.log_start(),
            compaction: Compaction::new(raft.applied()),
            raft,
            configuration,
            removed: BTreeSet::new(),
            level,
            configuration_index,
            is_data: self.shared.config.is_data_group(group),
            tombstone: absent.and_then(|absent| absent.tombstone),
        };
        self.groups.insert(group, Group::new(start, self.shared.id));
        self.touched.insert(group);
        true
    }

    fn request(
        &mut self,
        correlation_id: CorrelationId,
        group: GroupId,
        request: Request,
        now: Now,
        out: &mut Vec<Effect>,
    ) {
        if let Request::Bootstrap { member_id } = request {
            return self.bootstrap(correlation_id, group, member_id, out);
        }
        if let Request::Quarantine { member_id } = request {
            return self.quarantine(correlation_id, group, member_id, out);
        }
        if let Request::ForceQuorum { survivors } = request {
            return self.force_quorum(correlation_id, group, &survivors, now, out);
        }
        if !self.groups.contains_key(&group) {
            let reply = Reply::Refused(Refused::NoGroup(group));
            return out.push(Effect::Reply {
                correlation_id,
                reply,
            });
        }
        self.with_group(group, now, out, |group, ctx| {
            group.request(correlation_id, request, ctx)
        });
    }

    fn done(&mut self, group: GroupId, mut result: TaskResult, now: Now, out: &mut Vec<Effect>) {
        match &mut result {
            TaskResult::StoreFlushed => return self.store_flushed(now, out),
            TaskResult::Destroyed => return self.forget_destroyed(group, now, out),
            TaskResult::Applied { created, .. } => {
                for created in std::mem::take(created) {
                    self.add_created(group, created, now, out);
                }
            }
            // The store is shared, so this holds even if the task's group is gone.
            TaskResult::Fatal(why) | TaskResult::Unusable(why) | TaskResult::Unsupported(why) => {
                return self.mark_damaged(std::mem::take(why), now, out);
            }
            _ => {}
        }
        self.with_group(group, now, out, |group, ctx| group.done(result, ctx));
    }

    fn mark_damaged(&mut self, why: String, now: Now, out: &mut Vec<Effect>) {
        let reason = format!("{why}; this member must be restarted, or removed and replaced");
        self.retire(&reason, now, out);
        self.damage = Some(why);
    }

    fn retire(&mut self, why: &str, now: Now, out: &mut Vec<Effect>) {
        let refused = Refused::OutOfService(why.into());
        let groups: Vec<GroupId> = self.groups.keys().copied().collect();
        for group in groups {
            self.with_group(group, now, out, |group, ctx| group.retire(&refused, ctx));
        }
        self.bootstraps.retire(why, out);
        // Replies to forwarded commands are still sent. Messages that wait for a write are dropped.
        out.extend(
            self.shared
                .sends
                .drain(..)
                .filter(|send| matches!(send, Effect::Send { after: None, .. })),
        );
        self.shared.records.clear();
        self.timers.clear();
        self.shared.liveness = Default::default();
        out.push(Effect::Changed);
    }

    /// The groups that may have messages in flight. A group without a timer has none.
    fn active_groups(&self) -> BTreeSet<GroupId> {
        self.armed.keys().chain(&self.touched).copied().collect()
    }

    fn with_group(
        &mut self,
        id: GroupId,
        now: Now,
        out: &mut Vec<Effect>,
        act: impl FnOnce(&mut Group, &mut StepContext<'_>),
    ) {
        if let Some(group) = self.groups.get_mut(&id) {
            act(
                group,
                &mut StepContext {
                    shared: &mut self.shared,
                    group: id,
                    now,
                    out,
                },
            );
            self.touched.insert(id);
        }
    }

    fn update_totals(&mut self, id: GroupId) {
        let raft = self.groups.get(&id).map(Group::raft);
        self.log_budget
            .set_bytes(id, raft.map_or(0, Raft::bytes_held));
        if raft.is_some_and(|raft| raft.role() == Role::Leader) {
            self.led.insert(id);
        } else {
            self.led.remove(&id);
        }
        if self.groups.get(&id).is_some_and(Group::has_catch_up_status) {
            self.catching_up.insert(id);
        } else {
            self.catching_up.remove(&id);
        }
    }

    fn arm_timer(&mut self, id: GroupId) {
        let config = &self.shared.config;
        let deadline = self.groups.get(&id).and_then(|group| {
            let deadline = group.deadline()?;
            if !config.is_data_group(id) || group.raft().role() != Role::Leader {
                return Some(deadline);
            }
            // Leaders tick together, so that their heartbeats share wakeups and frames.
            let slot = (config.heartbeat_interval / HEARTBEAT_SLOTS).as_nanos();
            Some(Now::from_nanos(
                deadline.as_nanos().next_multiple_of(slot) as u64
            ))
        });
        if let Some(armed) = self.armed.remove(&id) {
            self.timers.remove(&(armed, id));
        }
        if let Some(deadline) = deadline {
            self.armed.insert(id, deadline);
            self.timers.insert((deadline, id));
        }
    }
}
