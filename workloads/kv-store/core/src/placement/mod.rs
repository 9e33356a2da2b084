//! Placement: splits, merges and moves ranges, and tells every member where they are.
//!
//! | Part | Runs on | Job |
//! |---|---|---|
//! | gossip | every member | spreads the member list and the directory |
//! | controller | the metadata group's leader | registers members, and sends orders to ranges |
//! | agent | every member | reports its replicas, and runs the orders for the ranges it leads |
//!
//! Invariants:
//! - An order is only advice. The range's leader checks each step against its own state, so a stale
//!   directory or a deposed controller cannot cost a range its quorum.
//! - Pending eventual writes are folded before a voter is removed or a range is sealed.
//! - A frozen range finishes its merge without the controller.

mod agent;
mod allocator;
mod config;
mod controller;
mod directory;
mod gossip;
mod leader;
mod load;
pub(crate) mod message;
mod metadata;
mod reconfigure;
mod scheduler;
mod status;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use quorate_multi_raft_core::metadata::{GROUP, applied};
use quorate_multi_raft_core::{GroupId, Reply};
use quorate_raft::{MemberId, Now};
use quorate_store::StateError;
use quorate_wire::kv_store::Resize;

use self::agent::Agent;
pub use self::config::Config;
use self::controller::Controller;
use self::gossip::Gossip;
pub use self::message::Message;
pub(crate) use self::metadata::restoring_metadata;
pub use self::metadata::{FIRST_RANGE, MetadataMachine, finish_restore};
use crate::context::{Context, Token};
use crate::eventual::Eventual;
use crate::restore::RestoreStatus;
use crate::{api, changelog, range};

/// A member's part in placement. It has at most one request in flight per group, and uses the
/// group's ID as the token.
pub(crate) struct Placement {
    config: Config,
    gossip: Gossip,
    agent: Agent,
    controller: Controller,
    next_round: Now,
    /// The local ranges that can block a restart even while all peers are alive.
    at_risk: BTreeSet<GroupId>,
}

impl Placement {
    /// `epoch` must differ between the starts of a member.
    pub fn new(config: Config, epoch: u64) -> Self {
        Self {
            gossip: Gossip::new(config.clone(), epoch),
            agent: Agent::new(config.clone()),
            controller: Controller::new(config.clone()),
            next_round: Now::ZERO,
            at_risk: BTreeSet::new(),
            config,
        }
    }

    pub fn tick(&mut self, eventual: &mut Eventual, ctx: &mut Context) -> Result<(), StateError> {
        let is_round = ctx.now >= self.next_round;
        if is_round {
            self.next_round = ctx.now + self.config.interval;
            self.agent.schedule_checks(ctx);
        }
        self.agent.tick(&mut self.gossip, eventual, ctx)?;
        self.gossip.tick(ctx);
        if is_round {
            self.gossip.prune_peers(ctx);
            self.controller.run_round(&self.gossip, ctx);
        }
        Ok(())
    }

    pub fn on_message(
        &mut self,
        from: MemberId,
        message: Message,
        ctx: &mut Context,
    ) -> Result<(), StateError> {
        if let Some(heartbeat) = message.heartbeat {
            self.gossip.on_heartbeat(from, *heartbeat, ctx);
        }
        if let Some(order) = message.order {
            self.agent.on_order(*order, ctx);
        }
        Ok(())
    }

    pub fn on_replica_changed(
        &mut self,
        group: GroupId,
        ctx: &mut Context,
    ) -> Result<(), StateError> {
        if group != GROUP {
            self.update_at_risk(group, ctx);
            self.agent.on_replica_changed(group, &mut self.gossip, ctx);
            return Ok(());
        }
        if ctx.replicas.contains_key(&GROUP)
            && let Some(metadata) = applied::<MetadataMachine>(&*ctx.state)?
        {
            self.gossip.on_metadata_applied(metadata, ctx);
        }
        self.controller.follow_leadership(ctx);
        Ok(())
    }

    pub fn on_raft_reply(
        &mut self,
        token: Token,
        reply: Reply,
        ctx: &mut Context,
    ) -> Result<(), StateError> {
        if token == GROUP {
            self.controller.on_reply(reply, &self.gossip, ctx);
        } else {
            self.agent.on_raft_reply(token, &reply, ctx);
        }
        Ok(())
    }

    pub fn on_call_result(
        &mut self,
        token: Token,
        result: Result<range::Response, api::Error>,
        ctx: &mut Context,
    ) -> Result<(), StateError> {
        let outcome = result
            .and_then(range::Response::into_outcome)
            .inspect_err(|error| ctx.report("splitting or merging a range", error))
            .ok();
        self.agent.on_call_result(token, outcome, ctx);
        Ok(())
    }

    /// The store's feature level, as far as it is known.
    pub fn level(&self) -> u32 {
        self.gossip.level
    }

    /// Whether a restore is in progress, as far as this member knows.
    pub fn is_restoring(&self) -> bool {
        self.gossip.metadata.restoring.is_some()
    }

    pub fn restore_status(&self, ctx: &Context) -> Option<RestoreStatus> {
        Some(RestoreStatus {
            backup: self.gossip.metadata.restoring.clone()?,
            is_loader: ctx.is_leader(GROUP),
            may_load: self.controller.keeps_up(&self.gossip, ctx),
        })
    }

    /// Counts a request that this member serves as the range's leader.
    pub fn record_load(&mut self, group: GroupId, key: &[u8], ctx: &mut Context) {
        self.agent.record_load(group, changelog::load_key(key), ctx);
    }

    /// Only the controller acts on it. The operator repeats it until the status shows it.
    pub fn resize(&mut self, resize: Resize, ctx: &mut Context) {
        self.controller.resize(resize, &self.gossip, ctx);
    }

    /// Transfers all range leaderships, and asks the controller for no new ones.
    pub fn begin_shutdown(&mut self, ctx: &mut Context) {
        self.gossip.begin_shutdown(ctx);
        self.agent.check_all_leaders();
    }
}
