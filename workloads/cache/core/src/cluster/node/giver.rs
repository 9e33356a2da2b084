//! The source side of a slot migration. The importing primary replicates the slots like a replica. When it has almost caught
//! up, the source closes the slots and sends the rest. When it has everything, the source asks the Raft group to commit. From
//! then on neither side serves the slots until the map names the owner, so they never have two. Nothing more is sent either:
//! the commit may happen at any time, and must not find a restarted snapshot.
//!
//! After the commit request, the slots reopen only if the target gets a new primary. The request names the old primary's epoch,
//! so it can no longer succeed.

use std::time::Duration;

use super::follower::{Follower, Source};
use super::{Data, Effect};
use crate::cluster::map::{Id, Map, Shard};
use crate::slot::Slots;

/// The state of an outgoing slot migration.
#[derive(Debug)]
pub(super) struct Giver {
    gift: u64,
    to: Follower,
    to_epoch: u64,
    closed: bool,
    /// When the commit was last requested.
    asked: Option<Duration>,
}

/// What the node has to do next for the migration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// Nothing but sending.
    None,
    /// The slots were closed: update the engine.
    Close,
    /// Request the commit. The importing primary of this epoch has all the data.
    Decide { to_epoch: u64 },
}

impl Giver {
    /// Starts or restarts the transfer, if the map names the sender as the importer. Stale requests are ignored.
    pub fn asked(
        before: Option<Self>,
        place: &Shard,
        map: &Map,
        (from, ask, number, to_epoch): (&Id, u64, u64, u64),
        now: Duration,
    ) -> Option<Self> {
        let gift = place.gives.as_ref()?;
        let taker = map.shard(gift.to);
        let takes = |taker: &Shard| taker.epoch == to_epoch && taker.primary.as_ref() == Some(from);
        let serves = |giver: &Self| giver.to.ask >= ask || giver.is_decided();
        let is_meant = gift.number == number && taker.is_some_and(takes);
        if !is_meant || before.as_ref().is_some_and(serves) {
            return before;
        }
        Some(Self {
            gift: number,
            to: Follower::taker(from.clone(), ask, gift.slots.clone(), now),
            to_epoch,
            closed: false,
            asked: None,
        })
    }

    /// Whether this is the given migration, to the primary of the given epoch.
    pub fn gives(&self, gift: u64, to_epoch: u64) -> bool {
        (self.gift, self.to_epoch) == (gift, to_epoch)
    }

    /// Whether the target may already own the slots.
    fn is_decided(&self) -> bool {
        self.asked.is_some()
    }

    pub fn acknowledged(&mut self, id: &Id, ask: u64, next: u64, now: Duration) {
        if self.to.id == *id && self.to.ask == ask {
            self.to.acknowledged(next, now);
        }
    }

    /// Whether the source has stopped serving the slots.
    pub fn is_closed(&self) -> bool {
        self.closed
    }

    pub fn give(
        &mut self,
        source: &Source<'_>,
        data: &mut Data<'_>,
        out: &mut Vec<Effect>,
    ) -> Step {
        if !self.is_decided() {
            self.to.feed(source, data, false, out);
            let lacks = self.to.lacks(source.history.backlog.end());
            if !self.closed {
                self.closed = lacks <= 1;
                return if self.closed { Step::Close } else { Step::None };
            }
            if lacks > 0 {
                return Step::None;
            }
        }
        if self.asked.is_some_and(|at| source.now < at + source.idle) {
            return Step::None;
        }
        self.asked = Some(source.now);
        let to_epoch = self.to_epoch;
        Step::Decide { to_epoch }
    }
}

/// The slots that a primary serves: its shard's, except those closed for migration.
pub(super) fn open(place: &Shard, giver: Option<&Giver>) -> Slots {
    let mut slots = place.slots.clone();
    let gift = place.gives.as_ref();
    if let Some(gift) = gift.filter(|_| giver.is_some_and(Giver::is_closed)) {
        gift.slots.iter().for_each(|slot| slots.remove(slot));
    }
    slots
}
