//! Graceful shutdown and planned failover of a Cache node. A primary waits until its replicas have caught up and then resigns, so
//! that the failover is immediate. A replica tells its primary not to wait for it. A primary that is no longer needed after
//! scaling, or that is asked to step down, resigns in the same way but keeps running.
//!
//! A resignation is final for its epoch: a replica may already be promoted, and earlier lease grants may still be in flight.
//! If there is no other candidate, the same primary gets a new epoch.

use std::time::Duration;

use super::{Effect, Node};
use crate::cluster::bus::{ControllerRequest, Message, ReplicationMessage};
use crate::cluster::map::Role;
use crate::cluster::settings::Acknowledge;

/// The progress of a shutdown or planned failover. Each `Duration` is its start time.
#[derive(Clone, Copy, Debug, Default)]
pub(super) enum Handover {
    /// None is in progress.
    #[default]
    Inactive,
    /// Writes are paused while the replicas catch up.
    Draining(Duration),
    /// The replicas have caught up. Replies may still be sent in this round.
    Ready(Duration),
    /// The primary has stopped serving.
    Resigned(Duration),
    /// The process can exit.
    Done,
}

impl Handover {
    /// Starts the handover, or restarts its timeout. A resignation stays in force.
    pub fn begin(&mut self, now: Duration) {
        *self = match self {
            Handover::Resigned(_) => Handover::Resigned(now),
            _ => Handover::Draining(now),
        };
    }

    pub fn extend_timeout(&mut self, by: Duration) {
        if let Handover::Draining(since) | Handover::Ready(since) | Handover::Resigned(since) = self
        {
            *since += by;
        }
    }

    pub fn has_begun(self) -> bool {
        !matches!(self, Handover::Inactive)
    }

    /// The start time, while in progress.
    pub fn since(self) -> Option<Duration> {
        match self {
            Handover::Draining(since) | Handover::Ready(since) | Handover::Resigned(since) => {
                Some(since)
            }
            Handover::Inactive | Handover::Done => None,
        }
    }

    pub fn has_resigned(self) -> bool {
        matches!(self, Handover::Resigned(_) | Handover::Done)
    }
}

impl Node {
    /// Whether the next flush gives up the lease. Replies that are not sent before it are discarded.
    pub fn is_about_to_resign(&self) -> bool {
        matches!(self.handover, Handover::Ready(_))
    }

    /// Whether it is shutting down and has left the in-sync set.
    pub(super) fn has_left(&self) -> bool {
        self.is_shutting_down
            && !self
                .shard()
                .is_some_and(|state| state.has_in_sync(&self.id))
    }

    /// Whether this is a primary whose shard has all its final members without it.
    fn is_surplus_primary(&self) -> bool {
        let is_surplus = self.primary.is_some() && !self.map.layout.keeps(&self.id.name);
        let state = self.shard().filter(|_| is_surplus);
        let enough = state.and_then(|state| self.map.final_members(state));
        enough.is_some_and(|enough| !enough.contains(&self.id.name))
    }

    pub(super) fn advance_handover(&mut self, now: Duration, out: &mut Vec<Effect>) {
        if self.is_shutting_down {
            self.shut_down(now, out);
        } else if let Role::Primary { shard, epoch } = self.role {
            self.step_down(now, shard, epoch, out);
        }
    }

    fn step_down(&mut self, now: Duration, shard: u32, epoch: u64, out: &mut Vec<Effect>) {
        let has_candidate = self.shard().is_some_and(|state| state.in_sync.len() > 1);
        let should_step_down =
            has_candidate && now < self.step_down_until || self.is_surplus_primary();
        match self.handover {
            Handover::Inactive if should_step_down => self.handover.begin(now),
            Handover::Draining(_) if !should_step_down => self.handover = Handover::Inactive,
            _ => {}
        }
        if let Some(since) = self.handover.since() {
            self.hand_over((since, now), shard, epoch, out);
        }
    }

    fn shut_down(&mut self, now: Duration, out: &mut Vec<Effect>) {
        let Some(since) = self.handover.since() else {
            return;
        };
        let late = now > since + self.settings.lease * 2;
        let is_needed = match self.role {
            Role::Idle => false,
            Role::Primary { shard, epoch } => {
                self.hand_over((since, now), shard, epoch, out);
                self.shard().is_some_and(|state| state.in_sync.len() > 1)
            }
            Role::Replica { shard, epoch } => {
                let state = self.map.shard(shard);
                let to = state.and_then(|state| state.primary.as_ref());
                // The last replica is never removed from the in-sync set, so waiting for that only prolongs the write pause.
                let is_last = self.settings.acknowledge == Acknowledge::Replica
                    && state.is_some_and(|state| state.in_sync.len() == 2);
                if let Some(to) = to.filter(|_| is_last || self.controller.next() <= now) {
                    out.push(Effect::Send {
                        to: to.name.clone(),
                        message: Message::Replication(ReplicationMessage::Disconnect { epoch }),
                    });
                }
                !is_last && state.is_some_and(|state| state.has_in_sync(&self.id))
            }
        };
        if late || !is_needed {
            self.handover = Handover::Done;
            self.lease = None;
            out.push(Effect::ShutdownComplete);
        }
    }

    fn hand_over(
        &mut self,
        (since, now): (Duration, Duration),
        shard: u32,
        epoch: u64,
        out: &mut Vec<Effect>,
    ) {
        let end = self.offset();
        let complete = self
            .primary
            .as_ref()
            .is_some_and(|primary| primary.is_replicated_to(end));
        // Replies that still wait for the log would be discarded.
        let is_logged = self.log.committed >= self.log.end;
        match self.handover {
            Handover::Draining(_) if complete && is_logged => {
                self.handover = Handover::Ready(since)
            }
            Handover::Ready(_) => {
                self.handover = Handover::Resigned(since);
                self.lease = None;
                self.controller.renew_now();
            }
            _ => {}
        }
        if self.handover.has_resigned() && self.controller.next() <= now {
            let resign = ControllerRequest::Resign { shard, epoch };
            self.controller.send(resign, &self.settings, out);
        }
    }
}
