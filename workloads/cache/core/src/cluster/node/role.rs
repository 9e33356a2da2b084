//! Role changes: applies a new cluster map to the node.

use std::sync::Arc;
use std::time::Duration;

use super::giver::{self, Giver};
use super::leave::Leaving;
use super::primary::Primary;
use super::{Data, Effect, Node, taker};
use crate::cluster::map::{Map, Role, Shard};
use crate::slot::Slots;

impl Node {
    /// Adopts a newer map.
    pub(super) fn learn(
        &mut self,
        map: Arc<Map>,
        now: Duration,
        data: &mut Data<'_>,
        out: &mut Vec<Effect>,
    ) {
        if map.version <= self.map.version {
            return;
        }
        if self.map.knows(&self.id) && !map.knows(&self.id) {
            out.push(Effect::End("this process was replaced or removed in the cluster map"));
        }
        // The writes so far belong to the old role.
        self.take_journal(data);
        self.history.backlog.seal();
        let mut gone = self
            .place()
            .map_or_else(Slots::none, |place| place.slots.clone());
        self.map = map;
        let role = self.map.role(&self.id);
        if role != self.role {
            self.turn(role, now, data);
            self.asking.hurry();
            out.push(Effect::Role(role));
            // Also drop whatever the previous primary had partly imported.
            gone = Slots::all();
        }
        self.exchange();
        self.serve(data);
        if let (Some(primary), Some(place)) = (&mut self.primary, role.shard(&self.map)) {
            primary.learn(place, &self.id);
            place.slots.iter().for_each(|slot| gone.remove(slot));
            if !gone.is_empty() {
                data.engine.drop_slots(&gone);
            }
        }
    }

    /// Tells the engine which slots to serve: none during a snapshot.
    pub(super) fn serve(&self, data: &mut Data<'_>) {
        let place = self.place().filter(|_| self.history.whole);
        let slots = place.map_or_else(Slots::none, |place| giver::open(place, self.giver.as_ref()));
        data.serve(self.role, &slots);
    }

    /// Updates the importing and migrating state from the map.
    fn exchange(&mut self) {
        let number = self.primary.as_ref().and(self.role.number());
        let gives = |place: &&Shard| place.gives.as_ref().map(|gift| gift.to) == number;
        let mut givers = self
            .map
            .shards
            .iter()
            .filter(|_| number.is_some())
            .filter(gives);
        let giver = givers.next();
        self.taker.follow(giver.and_then(|place| {
            Some(taker::Source {
                id: place.primary.clone()?,
                epoch: place.epoch,
                gift: place.gives.as_ref()?.number,
            })
        }));
        let gift = self.place().and_then(|place| place.gives.as_ref());
        let to = gift.and_then(|gift| Some((gift.number, self.map.shard(gift.to)?.epoch)));
        let gives = |giver: &Giver| to.is_some_and(|(gift, epoch)| giver.gives(gift, epoch));
        if !self.giver.as_ref().is_some_and(gives) {
            self.giver = None;
        }
    }

    fn turn(&mut self, role: Role, now: Duration, data: &mut Data<'_>) {
        let stays = role.number().is_some() && role.number() == self.role.number();
        if !stays {
            self.history.whole = false;
        }
        self.role = role;
        let led = stays && self.primary.is_some();
        self.lease = None;
        self.yields_until = Duration::ZERO;
        if !self.ends {
            self.leaving = Leaving::Not;
        }
        self.primary = None;
        self.giver = None;
        if let Role::Primary { epoch, .. } = role {
            let empties = self.place().is_none_or(|place| place.emptied == epoch);
            if empties || !self.history.whole {
                data.clear();
                self.history.whole = false;
            }
            if !led || !self.history.whole {
                self.history.backlog.track(true);
            }
            let before = self.history.position();
            self.history.whole = true;
            self.history.epoch = epoch;
            let end = self.history.backlog.end();
            self.primary = Some(Primary::new(&self.settings, before, end, now));
            self.replica.stop();
            return;
        }
        self.history.backlog.track(false);
        if let Role::Replica { epoch, .. } = role {
            self.replica.begin(epoch);
        } else {
            self.replica.stop();
            data.clear();
        }
    }
}
