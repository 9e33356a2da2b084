//! Spreads the metadata and the directory.
//!
//! Each member exchanges changes with the controller. While the controller does not respond, it
//! exchanges them with random peers, so routing does not depend on the metadata group.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorate_multi_raft_core::metadata::GROUP;
use quorate_raft::{MemberId, Now};

use super::config::Config;
use super::directory::{Cursor, Directory, RangeInfo};
use super::message::{ControllerId, Heartbeat, Message, Report};
use super::metadata::{Metadata, Registration};
use crate::context::{Context, Route};
use crate::planted::planted;

/// The state of the exchange with one peer.
#[derive(Default)]
struct Exchange {
    report: Report,
    heard_at: Now,
    metadata_version: u64,
    /// How much of the peer's directory this member has.
    received: Cursor,
    /// How much of this member's directory the peer has.
    acknowledged: Cursor,
}

/// What this member knows about the cluster.
#[derive(Default)]
pub(super) struct Gossip {
    pub metadata: Metadata,
    pub directory: Directory,
    /// The metadata group's feature level, which the ranges follow.
    pub level: u32,
    pub is_stopping: bool,
    config: Config,
    controller: Option<ControllerId>,
    exchanges: BTreeMap<MemberId, Exchange>,
    known_since: BTreeMap<MemberId, Now>,
    next_heartbeat: Now,
}

impl Gossip {
    pub fn new(config: Config, epoch: u64) -> Self {
        Self {
            config,
            directory: Directory::new(epoch),
            ..Self::default()
        }
    }

    pub fn tick(&mut self, ctx: &mut Context) {
        if ctx.now < self.next_heartbeat || ctx.is_leader(GROUP) {
            return;
        }
        self.next_heartbeat = ctx.now + self.config.interval;
        let controller = self
            .controller
            .map(|it| MemberId(it.member))
            .filter(|&id| id != ctx.me);
        if let Some(controller) = controller {
            self.send(controller, false, ctx);
            if self.report(controller, ctx).is_some() {
                return;
            }
        }
        let others = ctx
            .peers
            .ids()
            .filter(|&id| ctx.is_alive(id) && Some(id) != controller);
        let others: Vec<_> = others.collect();
        if let Some(peer) = ctx.rng.choice(others) {
            self.send(peer, false, ctx);
        }
    }

    fn send(&self, to: MemberId, is_response: bool, ctx: &mut Context) {
        let exchange = self.exchanges.get(&to);
        let lacks_metadata = exchange.is_some_and(|it| it.metadata_version < self.metadata.version);
        // A peer that is not known to listen gets no entries, which would only fill its queue.
        let listener = exchange.filter(|_| ctx.is_alive(to));
        let heartbeat = Heartbeat {
            is_response,
            report: self.own_report(ctx),
            controller: self.controller,
            level: self.level,
            metadata_version: self.metadata.version,
            metadata: lacks_metadata.then(|| self.metadata.clone()),
            received: exchange.map_or_else(Cursor::default, |it| it.received),
            delta: self
                .directory
                .delta(listener.map_or(self.directory.head(), |it| it.acknowledged)),
        };
        ctx.send(
            to,
            Message {
                heartbeat: Some(Box::new(heartbeat)),
                order: None,
            },
        );
    }

    pub fn on_heartbeat(&mut self, from: MemberId, heartbeat: Heartbeat, ctx: &mut Context) {
        let exchange = self.exchanges.entry(from).or_default();
        exchange.report = heartbeat.report;
        exchange.heard_at = ctx.now;
        exchange.metadata_version = heartbeat.metadata_version;
        exchange.acknowledged = heartbeat.received;
        exchange.received.advance(&heartbeat.delta);
        self.follow(heartbeat.controller, heartbeat.level, ctx);
        if let Some(metadata) = heartbeat.metadata {
            self.adopt(metadata, ctx);
        }
        for mut range in heartbeat.delta.ranges {
            // A slice would keep its whole frame in memory.
            for bound in [&mut range.descriptor.start, &mut range.descriptor.end] {
                *bound = Bytes::copy_from_slice(bound);
            }
            if self.directory.insert(&range) {
                ctx.routes.insert(Route {
                    descriptor: range.descriptor,
                    voters: range.voters.into_iter().map(MemberId).collect(),
                    configuration_index: range.configuration_index,
                    leader: range.leader.map(MemberId),
                    term: range.term,
                });
            }
        }
        if !heartbeat.is_response {
            self.send(from, true, ctx);
        }
    }

    /// Takes the state of this member's replica of the metadata group.
    pub fn on_metadata_applied(&mut self, metadata: Metadata, ctx: &mut Context) {
        let replica = &ctx.replicas[&GROUP];
        let controller = replica.leader.map(|id| ControllerId {
            term: replica.term,
            member: id.0,
        });
        self.follow(controller, replica.level, ctx);
        self.adopt(metadata, ctx);
    }

    fn follow(&mut self, controller: Option<ControllerId>, level: u32, ctx: &Context) {
        self.level = self.level.max(level);
        if controller > self.controller {
            self.controller = controller;
            self.next_heartbeat = ctx.now;
        }
    }

    fn adopt(&mut self, metadata: Metadata, ctx: &mut Context) {
        if metadata.version > self.metadata.version {
            for member in metadata.members.values() {
                ctx.peers
                    .insert(MemberId(member.id), member.member_address());
            }
            self.metadata = metadata;
        }
    }

    /// Adds a local replica's entry. The next tick sends a leader's.
    pub fn publish(&mut self, range: &RangeInfo, ctx: &Context) {
        if self.directory.insert(range) && range.leader == Some(ctx.me.0) {
            self.next_heartbeat = ctx.now;
        }
    }

    pub fn begin_shutdown(&mut self, ctx: &mut Context) {
        self.is_stopping = true;
        self.next_heartbeat = ctx.now;
        self.tick(ctx);
    }

    /// Forgets the silent peers that are neither registered nor in a local replica's group.
    pub fn prune_peers(&mut self, ctx: &mut Context) {
        for id in ctx.peers.ids().collect::<Vec<_>>() {
            self.known_since.entry(id).or_insert(ctx.now);
            let is_needed = self.metadata.members.contains_key(&id.0)
                || ctx.is_alive(id)
                || ctx
                    .replicas
                    .values()
                    .any(|it| it.configuration.contains(id));
            if !is_needed {
                ctx.peers.remove(id);
                self.exchanges.remove(&id);
                self.known_since.remove(&id);
            }
        }
    }

    fn own_report(&self, ctx: &Context) -> Report {
        Report {
            registration: Registration {
                id: ctx.me.0,
                name: ctx.address.name.clone(),
                address: ctx.address.address.clone(),
                zone: ctx.zone.clone(),
            },
            is_degraded: self.is_stopping || ctx.is_read_only || ctx.is_degraded,
            has_replicas: ctx.replicas.keys().any(|&group| group != GROUP),
        }
    }

    /// A live member's report, if it is recent.
    pub fn report(&self, id: MemberId, ctx: &Context) -> Option<Report> {
        if id == ctx.me {
            return Some(self.own_report(ctx));
        }
        let exchange = self.exchanges.get(&id)?;
        let is_recent = ctx.now < exchange.heard_at + self.config.message_lifetime();
        (is_recent && ctx.is_alive(id)).then(|| exchange.report.clone())
    }

    /// Whether a member was silent for `replace_after`, or has come back with another disk.
    pub fn is_lost(&self, id: MemberId, ctx: &Context) -> bool {
        if ctx.is_alive(id) || planted!(LostMemberNotReplaced) {
            return false;
        }
        // The successor must be alive: in outdated metadata it could be the predecessor.
        let successor = ctx
            .peers
            .address(id)
            .and_then(|it| self.metadata.named(&it.name));
        let limit = self.config.replace_after;
        successor.is_some_and(|it| ctx.is_alive(it))
            || (ctx.peers.silence(id, ctx.now) >= limit
                && self
                    .known_since
                    .get(&id)
                    .is_some_and(|&since| ctx.now - since >= limit))
    }
}
