//! Graceful shutdown and planned failover. A primary waits until its replicas have caught up and then resigns, so that the
//! failover is immediate. A replica tells its primary not to wait for it. A primary that the layout no longer needs, or that
//! is asked to step down, resigns in the same way but keeps running.
//!
//! A resignation is final for its epoch: a replica may already be promoted, and earlier lease grants may still be in flight.
//! If there is no other candidate, the same primary gets a new epoch.

use std::time::Duration;

use super::{Effect, Node};
use crate::cluster::bus::{Ask, Message, Stream};
use crate::cluster::map::Role;
use crate::cluster::settings::Acknowledge;

/// The progress of a shutdown or planned failover. Each `Duration` is its start time.
#[derive(Clone, Copy, Debug, Default)]
pub(super) enum Leaving {
    /// None is in progress.
    #[default]
    Not,
    /// Writes are paused while the replicas catch up.
    Begun(Duration),
    /// The replicas have caught up. Replies may still be sent in this round.
    Ready(Duration),
    /// The primary has stopped serving.
    Resigned(Duration),
    /// The process can exit.
    Done,
}

impl Leaving {
    /// Starts the handover, or restarts its timeout. A resignation stays in force.
    pub fn begin(&mut self, now: Duration) {
        *self = match self {
            Leaving::Resigned(_) => Leaving::Resigned(now),
            _ => Leaving::Begun(now),
        };
    }

    pub fn has_begun(self) -> bool {
        !matches!(self, Leaving::Not)
    }

    /// The start time, while in progress.
    pub fn since(self) -> Option<Duration> {
        match self {
            Leaving::Begun(since) | Leaving::Ready(since) | Leaving::Resigned(since) => Some(since),
            Leaving::Not | Leaving::Done => None,
        }
    }

    pub fn has_resigned(self) -> bool {
        matches!(self, Leaving::Resigned(_) | Leaving::Done)
    }
}

impl Node {
    /// Whether this is a primary whose shard has all its final members without it.
    fn is_relieved(&self) -> bool {
        let shall_go = self.primary.is_some() && !self.map.layout.keeps(&self.id.name);
        let place = self.place().filter(|_| shall_go);
        let enough = place.and_then(|place| self.map.enough(place));
        enough.is_some_and(|enough| !enough.contains(&self.id.name))
    }

    pub(super) fn leave(&mut self, now: Duration, out: &mut Vec<Effect>) {
        if self.ends {
            self.end(now, out);
        } else if let Role::Primary { shard, epoch } = self.role {
            self.give_way(now, shard, epoch, out);
        }
    }

    fn give_way(&mut self, now: Duration, shard: u32, epoch: u64, out: &mut Vec<Effect>) {
        let has_heir = self.place().is_some_and(|place| place.in_sync.len() > 1);
        let shall = has_heir && now < self.yields_until || self.is_relieved();
        match self.leaving {
            Leaving::Not if shall => self.leaving.begin(now),
            Leaving::Begun(_) if !shall => self.leaving = Leaving::Not,
            _ => {}
        }
        if let Some(since) = self.leaving.since() {
            self.hand_over((since, now), shard, epoch, out);
        }
    }

    fn end(&mut self, now: Duration, out: &mut Vec<Effect>) {
        let Some(since) = self.leaving.since() else {
            return;
        };
        let late = now > since + self.settings.lease * 2;
        let rests = match self.role {
            Role::Idle => false,
            Role::Primary { shard, epoch } => {
                self.hand_over((since, now), shard, epoch, out);
                self.place().is_some_and(|place| place.in_sync.len() > 1)
            }
            Role::Replica { shard, epoch } => {
                let place = self.map.shard(shard);
                let to = place.and_then(|place| place.primary.as_ref());
                // The last replica is never removed from the in-sync set, so waiting for that only prolongs the write pause.
                let is_last = self.settings.acknowledge == Acknowledge::Replica
                    && place.is_some_and(|place| place.in_sync.len() == 2);
                if let Some(to) = to.filter(|_| is_last || self.asking.next() <= now) {
                    out.push(Effect::Send {
                        to: to.name.clone(),
                        message: Message::Stream(Stream::Bye { epoch }),
                    });
                }
                !is_last && place.is_some_and(|place| place.has_in_sync(&self.id))
            }
        };
        if late || !rests {
            self.leaving = Leaving::Done;
            self.lease = None;
            out.push(Effect::Left);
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
            .is_some_and(|primary| primary.is_held(end));
        match self.leaving {
            Leaving::Begun(_) if complete => self.leaving = Leaving::Ready(since),
            Leaving::Ready(_) => {
                self.leaving = Leaving::Resigned(since);
                self.lease = None;
                self.asking.hurry();
            }
            _ => {}
        }
        if self.leaving.has_resigned() && self.asking.next() <= now {
            let resign = Ask::Resign { shard, epoch };
            self.asking.ask(resign, &self.settings, out);
        }
    }
}
