//! The agent: publishes this member's replicas, destroys the obsolete ones, and makes the requests
//! of the ranges that it leads.

use std::collections::{BTreeMap, BTreeSet};

use quorate_multi_raft_core::{GroupId, Reply, Request, read_state};
use quorate_store::StateError;

use super::config::Config;
use super::directory::{Directory, RangeInfo, Usage};
use super::gossip::Gossip;
use super::leader::{RangeLeader, Task};
use super::message::Order;
use super::metadata::FIRST_RANGE;
use crate::context::Context;
use crate::eventual::Eventual;
use crate::range::{Descriptor, Op, Outcome, RangeView};

/// Number of idle replicas that one round checks.
const CHECKS_PER_ROUND: usize = 32;

#[derive(Clone, Copy, PartialEq, Eq)]
enum InFlight {
    /// Its success makes the range obsolete.
    Merge,
    Other,
}

#[derive(Default)]
pub(super) struct Agent {
    config: Config,
    leaders: BTreeMap<GroupId, RangeLeader>,
    in_flight: BTreeMap<GroupId, InFlight>,
    /// The ranges to check at the next tick.
    due: BTreeSet<GroupId>,
    /// The ranges that served a request since the last round.
    loaded: BTreeSet<GroupId>,
    /// Where the round-robin check of all replicas continues.
    cursor: GroupId,
    /// The revision of the latest entry that this member published as a leader.
    revision: u64,
}

impl Agent {
    pub fn new(config: Config) -> Self {
        Self {
            config,
            cursor: FIRST_RANGE,
            ..Self::default()
        }
    }

    pub fn schedule_checks(&mut self, ctx: &Context) {
        let mut groups = ctx.replicas.range(self.cursor..).map(|(&group, _)| group);
        self.due.extend(groups.by_ref().take(CHECKS_PER_ROUND));
        self.cursor = groups.next().unwrap_or(FIRST_RANGE);
        self.due.append(&mut self.loaded);
    }

    pub fn leader_count(&self) -> usize {
        self.leaders.len()
    }

    pub fn check_all_leaders(&mut self) {
        self.due.extend(self.leaders.keys());
    }

    pub fn record_load(&mut self, group: GroupId, key: &[u8], ctx: &mut Context) {
        if let Some(leader) = self.leaders.get_mut(&group) {
            leader.window.record(key, ctx.now, &mut ctx.rng);
            self.loaded.insert(group);
        }
    }

    pub fn on_order(&mut self, order: Order, ctx: &Context) {
        let group = order.descriptor.id;
        if let Some(leader) = self.leaders.get_mut(&group)
            && leader.descriptor == order.descriptor
            && ctx.replicas[&group].configuration_index == order.configuration_index
        {
            let expires_at = ctx.now + self.config.message_lifetime();
            leader.order = order.operation.map(|operation| (operation, expires_at));
            self.due.insert(group);
        }
    }

    pub fn on_replica_changed(&mut self, group: GroupId, gossip: &mut Gossip, ctx: &Context) {
        let previous = self.leaders.remove(&group);
        let Some(descriptor) = local_descriptor(group, ctx) else {
            return;
        };
        // Usage outlasts a change of leader. Otherwise the balancer would undo the transfer of a
        // hot range, and the move that prepares a merge.
        let known = gossip
            .directory
            .get(descriptor)
            .filter(|it| it.descriptor == *descriptor);
        let usage = known.map_or_else(Usage::default, |it| it.usage);
        if ctx.is_leader(group) {
            let leader = previous.filter(|it| it.descriptor == *descriptor);
            let new = || RangeLeader::new(descriptor.clone(), usage, &self.config, ctx.now);
            self.leaders.insert(group, leader.unwrap_or_else(new));
            self.due.insert(group);
        }
        gossip.publish(&range_info(descriptor, usage, 0, ctx), ctx);
    }

    pub fn tick(
        &mut self,
        gossip: &mut Gossip,
        eventual: &mut Eventual,
        ctx: &mut Context,
    ) -> Result<(), StateError> {
        for group in std::mem::take(&mut self.due) {
            if self.in_flight.contains_key(&group) {
                continue;
            }
            let task = match destroy_if_obsolete(group, &gossip.directory, ctx) {
                Some(request) => Some(Task::Raft(request)),
                None => self.check_leader(group, gossip, eventual, ctx)?,
            };
            if let Some(task) = task {
                self.start(group, task, ctx);
            }
        }
        Ok(())
    }

    /// Publishes the usage of a range that this member leads, and returns its next request.
    fn check_leader(
        &mut self,
        group: GroupId,
        gossip: &mut Gossip,
        eventual: &mut Eventual,
        ctx: &mut Context,
    ) -> Result<Option<Task>, StateError> {
        let Some(leader) = self.leaders.get_mut(&group) else {
            return Ok(None);
        };
        let Some(state) = read_state(&*ctx.state, group)? else {
            return Ok(None);
        };
        // If the store is ahead, a replica change follows.
        let range = RangeView::open(&*state, group)?;
        let Some(range) = range.filter(|it| it.state.descriptor == leader.descriptor) else {
            return Ok(None);
        };
        let usage = leader.measure(&range, &self.config, ctx.now)?;
        // Entries with revision 0 can differ between members, so the leader always replaces them.
        let known = gossip.directory.get(&leader.descriptor);
        if known.is_none_or(|it| it.revision == 0 || it.usage != usage) {
            self.revision += 1;
            gossip.publish(
                &range_info(&leader.descriptor, usage, self.revision, ctx),
                ctx,
            );
        }
        if leader.order.is_some() || usage.is_frozen || gossip.is_stopping {
            self.due.insert(group);
        }
        leader.next_task(&range, gossip, eventual, &self.config, ctx)
    }

    fn start(&mut self, group: GroupId, task: Task, ctx: &mut Context) {
        let mut kind = InFlight::Other;
        match task {
            Task::Raft(request) => ctx.raft(group, group, request),
            Task::Call(request) => {
                if matches!(request.op, Some(Op::Merge(_))) {
                    kind = InFlight::Merge;
                }
                ctx.call(group, request);
            }
        }
        let previous = self.in_flight.insert(group, kind);
        assert!(previous.is_none(), "a range has one request in flight");
    }

    pub fn on_raft_reply(&mut self, group: GroupId, reply: &Reply, ctx: &Context) {
        let has_failed = matches!(
            reply,
            Reply::Refused(_) | Reply::Unknown | Reply::Transferred(false)
        );
        self.finish(group, has_failed, ctx);
    }

    pub fn on_call_result(&mut self, group: GroupId, outcome: Option<Outcome>, ctx: &mut Context) {
        match (self.finish(group, outcome.is_none(), ctx), outcome) {
            (InFlight::Merge, Some(Outcome::Done(()))) => {
                self.start(
                    group,
                    Task::Raft(Request::Destroy { removed_at: None }),
                    ctx,
                );
            }
            (_, Some(Outcome::Rejected(()))) => {
                if let Some(leader) = self.leaders.get_mut(&group) {
                    leader.postpone_merge(&self.config, ctx.now);
                }
            }
            _ => {}
        }
    }

    fn finish(&mut self, group: GroupId, has_failed: bool, ctx: &Context) -> InFlight {
        if let Some(leader) = self.leaders.get_mut(&group) {
            if has_failed {
                leader.retry_at = ctx.now + self.config.interval;
            }
            self.due.insert(group);
        }
        self.in_flight
            .remove(&group)
            .expect("a result follows a request")
    }
}

fn local_descriptor(group: GroupId, ctx: &Context) -> Option<&Descriptor> {
    ctx.replicas.get(&group)?.descriptor.as_ref()
}

fn range_info(descriptor: &Descriptor, usage: Usage, revision: u64, ctx: &Context) -> RangeInfo {
    let replica = &ctx.replicas[&descriptor.id];
    let configuration = &replica.configuration;
    RangeInfo {
        descriptor: descriptor.clone(),
        voters: configuration
            .voters
            .union(&configuration.outgoing)
            .map(|id| id.0)
            .collect(),
        learners: configuration.learners.iter().map(|id| id.0).collect(),
        configuration_index: replica.configuration_index,
        term: replica.term,
        leader: replica.leader.map(|id| id.0),
        revision,
        usage,
    }
}

/// The request that destroys a replica which has missed its removal or its range's merge.
pub(super) fn destroy_if_obsolete(
    group: GroupId,
    directory: &Directory,
    ctx: &Context,
) -> Option<Request> {
    let descriptor = local_descriptor(group, ctx)?;
    if directory.is_merged(descriptor) {
        return Some(Request::Destroy { removed_at: None });
    }
    let range = directory.get(descriptor)?;
    let is_removed = range.configuration_index > ctx.replicas[&group].configuration_index
        && range.replicas().all(|id| id != ctx.me.0);
    is_removed.then_some(Request::Destroy {
        removed_at: Some(range.configuration_index),
    })
}
