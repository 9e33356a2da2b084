//! What a range's leader does for placement: it measures the range, and turns an order or a frozen
//! state into the next request.

use std::collections::BTreeSet;

use quorate_multi_raft_core::{GroupId, Request};
use quorate_raft::{Change, MemberId, Now};
use quorate_store::StateError;

use super::config::Config;
use super::directory::Usage;
use super::gossip::Gossip;
use super::load::{Load, LoadWindow};
use super::message::Operation;
use super::reconfigure::{Step, next_step};
use crate::context::Context;
use crate::eventual::Eventual;
use crate::range::{self, Descriptor, Op, RangeView, Split};

/// The most that one split moves to the new range, unless the split size is larger.
const MAX_MOVED_BYTES: u64 = 16 << 20;

/// A request to the local replica, or one for the router.
pub(super) enum Task {
    Raft(Request),
    Call(range::Request),
}

/// The state of one range while this member leads it and its descriptor stays the same.
pub(super) struct RangeLeader {
    pub descriptor: Descriptor,
    pub window: LoadWindow,
    /// The controller's order, and when it expires.
    pub order: Option<(Operation, Now)>,
    /// The end of the backoff after a failed request.
    pub retry_at: Now,
    load: Load,
    mergeable_at: Now,
}

impl RangeLeader {
    /// `usage` is what the previous leader published.
    pub fn new(descriptor: Descriptor, usage: Usage, config: &Config, now: Now) -> Self {
        Self {
            descriptor,
            window: LoadWindow::new(now),
            order: None,
            retry_at: now,
            load: if usage.is_hot { Load::Hot } else { Load::Cold },
            mergeable_at: if usage.accepts_merge {
                now
            } else {
                now + config.merge_delay
            },
        }
    }

    pub fn postpone_merge(&mut self, config: &Config, now: Now) {
        self.mergeable_at = now + config.merge_delay;
    }

    pub fn measure(
        &mut self,
        range: &RangeView<'_>,
        config: &Config,
        now: Now,
    ) -> Result<Usage, StateError> {
        let Descriptor { start, end, .. } = &range.state.descriptor;
        match self.window.finish(config, now) {
            // Requests with a stale route are sampled too.
            Some(Load::SplitAt(key)) if key <= *start || key >= *end => self.load = Load::Hot,
            Some(load) => self.load = load,
            None => {}
        }
        let is_hot = self.load != Load::Cold;
        if is_hot {
            self.postpone_merge(config, now);
        }
        let (bytes, is_frozen) = (range.state.bytes, range.state.is_frozen);
        // A single record cannot be split, whatever its size.
        let mut records = 0;
        if bytes >= config.split_bytes {
            range.records(start, end, false, &mut |_, _| {
                records += 1;
                records < 2
            })?;
        }
        let may_resize = !is_frozen && range.state.restore.is_none();
        let may_merge = config.merge_bytes > 0 && may_resize && now >= self.mergeable_at;
        Ok(Usage {
            wants_split: may_resize && (records > 1 || matches!(self.load, Load::SplitAt(_))),
            wants_merge: may_merge && bytes < config.merge_bytes && !start.is_empty(),
            accepts_merge: may_merge && 4 * (bytes + config.merge_bytes) <= 3 * config.split_bytes,
            is_hot,
            is_frozen,
        })
    }

    pub fn next_task(
        &mut self,
        range: &RangeView<'_>,
        gossip: &Gossip,
        eventual: &mut Eventual,
        config: &Config,
        ctx: &mut Context,
    ) -> Result<Option<Task>, StateError> {
        self.order.take_if(|(_, expires_at)| ctx.now >= *expires_at);
        let group = self.descriptor.id;
        let replica = &ctx.replicas[&group];
        if ctx.now < self.retry_at || replica.is_reconfiguring {
            return Ok(None);
        }
        if gossip.is_stopping {
            let mut others = available(group, ctx);
            others.retain(|id| *id != ctx.me && replica.configuration.voters.contains(id));
            return Ok(ctx.rng.choice(others).map(transfer));
        }
        if range.state.is_frozen {
            return continue_merge(range, gossip, eventual, ctx);
        }
        if let Some((Operation::Move(target), _)) = &self.order {
            return continue_move(group, &target.voters, gossip, eventual, config, ctx);
        }
        let descriptor = self.descriptor.clone();
        Ok(match self.order.take() {
            Some((Operation::Split(child), _)) => {
                let key = match &self.load {
                    Load::SplitAt(key) => Some(key.clone()),
                    _ if range.state.bytes >= config.split_bytes => {
                        range.split_key(config.split_bytes.max(MAX_MOVED_BYTES))?
                    }
                    _ => None,
                };
                key.map(|key| {
                    Task::Call(
                        Op::Split(Split {
                            descriptor,
                            key,
                            child,
                        })
                        .into(),
                    )
                })
            }
            Some((Operation::Merge(()), _)) => {
                let may_freeze = self.measure(range, config, ctx.now)?.wants_merge
                    && available(group, ctx) == replica.configuration.voters
                    && is_colocated(&descriptor, gossip, ctx);
                may_freeze.then(|| Task::Call(Op::Freeze(descriptor).into()))
            }
            Some((Operation::TransferLeader(to), _)) => {
                available(group, ctx).take(&MemberId(to)).map(transfer)
            }
            _ => (replica.level < gossip.level).then_some(Task::Raft(Request::RaiseLevel {
                level: gossip.level,
            })),
        })
    }
}

fn transfer(to: MemberId) -> Task {
    Task::Raft(Request::Transfer { to: Some(to) })
}

/// The replicas that are caught up and alive.
fn available(group: GroupId, ctx: &Context) -> BTreeSet<MemberId> {
    let caught_up = ctx.replicas[&group].caught_up.iter().copied();
    caught_up.filter(|&id| ctx.is_alive(id)).collect()
}

/// Whether the left neighbour has exactly this range's voters as its replicas.
fn is_colocated(descriptor: &Descriptor, gossip: &Gossip, ctx: &Context) -> bool {
    let voters = ctx.replicas[&descriptor.id].configuration.voters.iter();
    let left = gossip.directory.left_of(descriptor);
    left.is_some_and(|left| left.replicas().eq(voters.map(|id| id.0)))
}

fn continue_merge(
    range: &RangeView<'_>,
    gossip: &Gossip,
    eventual: &mut Eventual,
    ctx: &mut Context,
) -> Result<Option<Task>, StateError> {
    let descriptor = &range.state.descriptor;
    let voters = &ctx.replicas[&descriptor.id].configuration.voters;
    // The left range finds the pending writes of its own voter when that one returns.
    let is_colocated = is_colocated(descriptor, gossip, ctx);
    let is_skipped =
        |&id: &MemberId| (is_colocated && !ctx.is_alive(id)) || gossip.is_lost(id, ctx);
    let skipped: Vec<_> = voters.iter().copied().filter(is_skipped).collect();
    if 2 * skipped.len() >= voters.len() || !eventual.drain(descriptor.id, &skipped, ctx)? {
        return Ok(None);
    }
    Ok(range.merge_request()?.map(Task::Call))
}

fn continue_move(
    group: GroupId,
    target: &[u64],
    gossip: &Gossip,
    eventual: &mut Eventual,
    config: &Config,
    ctx: &mut Context,
) -> Result<Option<Task>, StateError> {
    let replica = &ctx.replicas[&group];
    let (configuration, expected) = (&replica.configuration, replica.configuration_index);
    // The order can be older than a scale-in.
    let metadata = &gossip.metadata;
    let staying = |id: MemberId| {
        metadata
            .members
            .get(&id.0)
            .filter(|it| !metadata.is_draining(&it.name))
    };
    let remove = |id| Change::Reconfigure {
        promote: BTreeSet::new(),
        remove: [id].into(),
    };
    let change = match next_step(
        ctx.me,
        configuration,
        &available(group, ctx),
        target,
        config.replication_factor,
    ) {
        None => None,
        Some(Step::TransferLeader(to)) => return Ok(Some(transfer(to))),
        Some(Step::AddLearner(id)) => {
            staying(id).map(|it| Change::AddLearner(id, it.member_address()))
        }
        Some(Step::Promote(id)) => staying(id).map(|_| Change::Reconfigure {
            promote: [id].into(),
            remove: BTreeSet::new(),
        }),
        Some(Step::RemoveLearner(id)) => Some(remove(id)),
        Some(Step::RemoveVoter(id)) => {
            let voters = configuration.voters.iter().copied();
            let lost: Vec<_> = voters.filter(|&id| gossip.is_lost(id, ctx)).collect();
            eventual.drain(group, &lost, ctx)?.then(|| remove(id))
        }
    };
    Ok(change.map(|change| Task::Raft(Request::Change { expected, change })))
}
