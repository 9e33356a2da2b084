//! The controller: keeps the metadata current, and sends the scheduler's orders.

use std::collections::BTreeMap;

use quorate_multi_raft_core::metadata::{GROUP, proposal};
use quorate_multi_raft_core::{FIRST_LEVEL, Outcome, Reply};
use quorate_raft::{MemberId, Now};
use quorate_wire::kv_store::{KvStorePlacement, Resize};

use super::allocator::{Health, MemberView, Members};
use super::config::Config;
use super::gossip::Gossip;
use super::message::Message;
use super::metadata::{Command, Size, ordinal};
use super::scheduler::Scheduler;
use crate::context::Context;
use crate::planted::planted;

/// Number of range IDs that one command reserves. A change of leader skips the unused ones.
const RESERVED_IDS: u64 = 32;

/// Every member has one. It is active on the metadata group's leader.
pub(super) struct Controller {
    config: Config,
    /// The command in flight, which can outlast the leadership.
    proposed: Option<Command>,
    active: Option<ActiveController>,
}

#[derive(Default)]
struct ActiveController {
    since: Now,
    scheduler: Scheduler,
    /// The operator's request, until it is proposed.
    requested_size: Option<Size>,
    /// When each ordinal last had replicas or could get some.
    used_at: BTreeMap<u32, Now>,
    unavailable_since: Option<Now>,
    /// `None` until the members have reported.
    status: Option<KvStorePlacement>,
}

impl Controller {
    pub fn new(config: Config) -> Self {
        Self {
            config,
            proposed: None,
            active: None,
        }
    }

    pub fn status(&self) -> Option<KvStorePlacement> {
        self.active.as_ref()?.status
    }

    /// Whether a restore may continue: all members are present, and no range lacks a replica or
    /// moves. A move starts again whenever its range splits, so the last range would never leave
    /// its members, and their volumes would fill up.
    pub fn keeps_up(&self, gossip: &Gossip, ctx: &Context) -> bool {
        let metadata = &gossip.metadata;
        let present = (metadata.members.values())
            .filter(|it| !metadata.is_draining(&it.name) && ctx.is_alive(MemberId(it.id)))
            .count();
        metadata
            .size
            .is_some_and(|it| present >= it.members as usize)
            && (self.status()).is_some_and(|it| it.under_replicated_ranges + it.moving_ranges == 0)
    }

    pub fn follow_leadership(&mut self, ctx: &Context) {
        if !ctx.is_leader(GROUP) {
            self.active = None;
        } else if self.active.is_none() {
            self.active = Some(ActiveController {
                since: ctx.now,
                ..ActiveController::default()
            });
        }
    }

    pub fn resize(&mut self, resize: Resize, gossip: &Gossip, ctx: &mut Context) {
        if let Some(active) = &mut self.active {
            active.requested_size = Some(Size {
                generation: resize.generation,
                members: resize.replicas,
            });
            self.propose(gossip, ctx);
        }
    }

    pub fn run_round(&mut self, gossip: &Gossip, ctx: &mut Context) {
        if let Some(active) = &mut self.active {
            active.plan(gossip, &self.config, ctx);
            self.propose(gossip, ctx);
        }
    }

    fn propose(&mut self, gossip: &Gossip, ctx: &mut Context) {
        if self.proposed.is_none()
            && let Some(active) = &mut self.active
            && let Some(command) = active.next_command(gossip, ctx)
        {
            ctx.raft(
                GROUP,
                GROUP,
                proposal(FIRST_LEVEL, command.clone().into_bytes()),
            );
            self.proposed = Some(command);
        }
    }

    pub fn on_reply(&mut self, reply: Reply, gossip: &Gossip, ctx: &mut Context) {
        let command = self.proposed.take().expect("a reply follows a proposal");
        let Reply::Outcome {
            outcome: Outcome::Response(response),
            ..
        } = reply
        else {
            return;
        };
        if let (Command::ReserveIds(count), Some(active)) = (command, &mut self.active) {
            let first = response[..].try_into().expect("the first range exists");
            let first = u64::from_be_bytes(first);
            active.scheduler.ids = first..first + count;
        }
        self.propose(gossip, ctx);
    }
}

impl ActiveController {
    fn next_command(&mut self, gossip: &Gossip, ctx: &Context) -> Option<Command> {
        let metadata = &gossip.metadata;
        if metadata.next_range_id.is_none() {
            return Some(Command::CreateFirstRange(()));
        }
        if let Some(size) = self
            .requested_size
            .take()
            .filter(|&it| Some(it) != metadata.size)
        {
            return Some(Command::Resize(size));
        }
        if self.scheduler.ids.is_empty() {
            return Some(Command::ReserveIds(RESERVED_IDS));
        }
        let reports = known_members(ctx).filter_map(|(id, _)| gossip.report(id, ctx));
        let joining = reports.map(|it| it.registration).find(|member| {
            // A delayed heartbeat of a former identity must not displace the current one.
            metadata.members.get(&member.id) != Some(member)
                && metadata
                    .named(&member.name)
                    .is_none_or(|id| id.0 == member.id || !ctx.is_alive(id))
        });
        joining.map(Command::Register).or_else(|| {
            let needed = self.status?.needed;
            let gone = metadata.members.values().find(|it| {
                metadata.is_draining(&it.name)
                    && ordinal(&it.name) >= Some(needed)
                    && !ctx.is_alive(MemberId(it.id))
            });
            Some(Command::Unregister(gone?.id))
        })
    }

    fn plan(&mut self, gossip: &Gossip, config: &Config, ctx: &mut Context) {
        let lifetime = config.message_lifetime();
        let is_awaited = |id| ctx.is_alive(id) && gossip.report(id, ctx).is_none();
        if self.status.is_none()
            && ctx.now < self.since + lifetime
            && ctx.peers.ids().any(is_awaited)
        {
            return;
        }
        let members = member_views(gossip, ctx);
        self.scheduler
            .set_restoring(gossip.metadata.restoring.is_some());
        for (leader, order) in self
            .scheduler
            .plan(&gossip.directory, &members, config, ctx.now)
        {
            ctx.send(
                MemberId(leader),
                Message {
                    heartbeat: None,
                    order: Some(Box::new(order)),
                },
            );
        }
        let mut status = KvStorePlacement {
            generation: gossip.metadata.size.map_or(0, |it| it.generation),
            needed: self.needed_members(gossip, config, ctx),
            ..self.scheduler.counts
        };
        // The halves of a split can be reported separately, which leaves a short gap.
        if status.unavailable_ranges == 0 {
            self.unavailable_since = None;
        } else if ctx.now < *self.unavailable_since.get_or_insert(ctx.now) + lifetime {
            status.unavailable_ranges = 0;
        }
        self.status = Some(status);
    }

    /// Number of members up to the last one in use. A drained member stays until any order that
    /// could give it a replica has expired.
    fn needed_members(&mut self, gossip: &Gossip, config: &Config, ctx: &Context) -> u32 {
        let Gossip {
            metadata,
            directory,
            ..
        } = gossip;
        let mut needed = metadata.size.map_or(0, |it| it.members);
        if planted!(MemberRemovedBeforeDrain) {
            return needed;
        }
        for (id, name) in known_members(ctx) {
            let Some(ordinal) = ordinal(name) else {
                continue;
            };
            let is_used = !metadata.is_draining(name)
                || gossip
                    .report(id, ctx)
                    .map_or(ctx.is_alive(id), |it| it.has_replicas)
                || directory
                    .iter()
                    .any(|range| range.replicas().any(|it| it == id.0))
                || directory.gaps() > 0;
            let used_at = self.used_at.entry(ordinal).or_insert(ctx.now);
            if is_used {
                *used_at = ctx.now;
            }
            if ctx.now < *used_at + config.message_lifetime() {
                needed = needed.max(ordinal + 1);
            }
        }
        needed
    }
}

/// This member and its peers, with their names. They include all registered members.
fn known_members(ctx: &Context) -> impl Iterator<Item = (MemberId, &str)> {
    let peers = ctx
        .peers
        .ids()
        .filter_map(|id| Some((id, ctx.peers.address(id)?.name.as_str())));
    peers.chain([(ctx.me, ctx.address.name.as_str())])
}

fn member_views(gossip: &Gossip, ctx: &Context) -> Members {
    let mut zones = BTreeMap::new();
    let views = known_members(ctx).map(|(id, name)| {
        let registration = gossip.metadata.members.get(&id.0);
        let health = match gossip.report(id, ctx) {
            Some(report) if !report.is_degraded && registration.is_some() => Health::Up,
            _ if ctx.is_alive(id) => Health::Degraded,
            _ if gossip.is_lost(id, ctx) => Health::Lost,
            _ => Health::Down,
        };
        let next_zone = if planted!(ZonesIgnored) {
            0
        } else {
            zones.len()
        };
        let zone = *zones
            .entry(registration.map(|it| &it.zone))
            .or_insert(next_zone);
        (
            id.0,
            MemberView {
                zone,
                health,
                is_draining: gossip.metadata.is_draining(name),
            },
        )
    });
    views.collect()
}
