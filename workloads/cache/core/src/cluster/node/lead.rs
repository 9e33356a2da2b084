//! The primary's work at the end of an event-loop round.

use std::time::Duration;

use super::follower::Source;
use super::giver::Step;
use super::{Data, Effect, Node};
use crate::cluster::bus::Ask;
use crate::planted::planted;

impl Node {
    /// Sends to replicas and the importing primary, and requests in-sync updates and migration commits.
    pub(super) fn lead(
        &mut self,
        shard: u32,
        epoch: u64,
        now: Duration,
        data: &mut Data<'_>,
        out: &mut Vec<Effect>,
    ) {
        let (Some(primary), Some(place)) = (&mut self.primary, self.map.shard(shard)) else {
            return;
        };
        let source = Source {
            history: &self.history,
            copy_bytes: self.settings.copy_bytes,
            idle: self.settings.renew_every,
            now,
        };
        primary.feed(&source, data, out);
        if let Some(in_sync) = primary.propose(&self.id, &self.map, place, now) {
            let revision = place.revision;
            let sync = Ask::Sync {
                shard,
                epoch,
                revision,
                in_sync,
            };
            self.asking.ask(sync, &self.settings, out);
        }
        primary.settle();
        let safe = primary.safe(self.history.backlog.end());
        self.taker
            .speak(epoch, safe, self.settings.silence, now, out);
        let (Some(giver), Some(gift)) = (&mut self.giver, &place.gives) else {
            return;
        };
        match giver.give(&source, data, out) {
            Step::None => {}
            Step::Close if planted!(SlotsStayOpen) => {}
            Step::Close => self.serve(data),
            Step::Decide { to_epoch } => {
                let hand = Ask::Hand {
                    shard,
                    epoch,
                    gift: gift.number,
                    to_epoch,
                };
                self.asking.ask(hand, &self.settings, out);
            }
        }
    }
}
