//! The primary's view of its replicas: the in-sync set, and which writes may be acknowledged.
//!
//! With `acknowledge: replica` a write is acknowledged when **every failover candidate** has it. The candidates are the map's
//! in-sync set. The primary's map may be stale, so it also counts every replica that it has proposed on the revision it knows.
//! A promoted replica therefore has all acknowledged writes, whichever proposals were applied.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::follower::{Follower, Source};
use super::history::History;
use super::{Data, Effect};
use crate::cluster::bus::Position;
use crate::cluster::map::{Id, Map, Name, Shard};
use crate::cluster::settings::{Acknowledge, Settings};
use crate::planted::planted;

/// The state of a node while it is a primary.
#[derive(Debug)]
pub(super) struct Primary {
    silence: Duration,
    renew_every: Duration,
    replicated: bool,
    since: Duration,
    /// The position at which it was promoted.
    before: Option<Position>,
    /// The replicas in the map's in-sync set.
    in_sync: BTreeSet<Id>,
    /// The replicas that must acknowledge a write: `in_sync`, and all proposed since.
    must: BTreeSet<Id>,
    revision: u64,
    proposed: Option<(BTreeMap<Name, u64>, Duration)>,
    /// Writes before this offset may be acknowledged. It never decreases.
    released: u64,
    followers: BTreeMap<Name, Follower>,
}

impl Primary {
    pub fn new(settings: &Settings, before: Option<Position>, end: u64, now: Duration) -> Self {
        Self {
            silence: settings.silence,
            renew_every: settings.renew_every,
            replicated: settings.acknowledge == Acknowledge::Replica,
            since: now,
            before,
            in_sync: BTreeSet::new(),
            must: BTreeSet::new(),
            revision: 0,
            proposed: None,
            released: end,
            followers: BTreeMap::new(),
        }
    }

    /// Adopts the in-sync set of a newer map.
    pub fn learn(&mut self, place: &Shard, me: &Id) {
        if place.revision == self.revision {
            return;
        }
        let others = place.in_sync.iter().filter(|(name, _)| **name != me.name);
        self.in_sync = others.map(Id::of).collect();
        self.must = self.in_sync.clone();
        self.revision = place.revision;
        self.proposed = None;
    }

    /// Starts a stream to a replica, with a partial resync if possible.
    pub fn followed(
        &mut self,
        id: &Id,
        ask: u64,
        position: Option<Position>,
        history: &History,
        now: Duration,
    ) {
        let known = self.followers.get(&id.name);
        if known.is_some_and(|known| known.id == *id && known.ask >= ask) {
            return;
        }
        let resumes = position.filter(|position| self.continues(*position, history));
        let follower = Follower::new(id.clone(), ask, resumes, now);
        self.followers.insert(id.name.clone(), follower);
    }

    /// Whether a replica's data is a prefix of this stream, and can be caught up without a full resync.
    fn continues(&self, position: Position, history: &History) -> bool {
        let Position { epoch, offset } = position;
        let end = history.backlog.end();
        let own = epoch == history.epoch && offset <= end;
        let taken_over = |before: Position| epoch == before.epoch && offset <= before.offset;
        let same = own || self.before.is_some_and(taken_over) || planted!(ResumesByOffset);
        let backlog = &history.backlog;
        same && (backlog.reaches(offset) || backlog.changed_since(offset).is_some())
    }

    pub fn acknowledged(&mut self, id: &Id, ask: u64, next: u64, now: Duration) {
        let follower = self.followers.get_mut(&id.name);
        if let Some(follower) = follower.filter(|known| known.id == *id && known.ask == ask) {
            follower.acknowledged(next, now);
        }
    }

    /// Marks a replica as disconnected until its next `Psync`.
    pub fn lost(&mut self, name: &Name) {
        if let Some(follower) = self.followers.get_mut(name) {
            follower.heard = None;
        }
    }

    /// Sends each replica what it is missing.
    pub fn feed(&mut self, source: &Source<'_>, data: &mut Data<'_>, out: &mut Vec<Effect>) {
        for follower in self.followers.values_mut() {
            // A failover candidate must not discard its data.
            let spared = self.must.contains(&follower.id);
            follower.feed(source, data, spared, out);
        }
    }

    /// The in-sync set to propose, if a proposal is due.
    pub fn propose(
        &mut self,
        me: &Id,
        map: &Map,
        place: &Shard,
        now: Duration,
    ) -> Option<BTreeMap<Name, u64>> {
        let mut wish: BTreeSet<Id> = self.kept(map, place, now).cloned().collect();
        wish.extend(self.joining(map, place, now).cloned());
        if self.replicated && wish.is_empty() {
            // The last replicas stay in sync even if silent: they have all acknowledged writes. No more writes are
            // acknowledged until they return.
            let last = self.in_sync.iter();
            wish.extend(
                last.filter(|id| map.knows(id) && !self.is_parted(id))
                    .cloned(),
            );
        }
        let in_sync = wish.iter().chain([me]);
        let in_sync: BTreeMap<_, _> = in_sync
            .map(|id| (id.name.clone(), id.incarnation))
            .collect();
        // A replica that was proposed and then dropped is waited for until the revision changes.
        let waits_for_others = self.must.len() > self.in_sync.len();
        if in_sync == place.in_sync && !waits_for_others {
            return None;
        }
        if !planted!(JoinsAfterTheFact) {
            self.must.extend(wish);
        }
        let proposed = self.proposed.as_ref();
        if proposed.is_some_and(|(last, at)| *last == in_sync && now < *at + self.renew_every) {
            return None;
        }
        self.proposed = Some((in_sync.clone(), now));
        Some(in_sync)
    }

    /// The in-sync replicas that are healthy, or have not had time to connect.
    fn kept(&self, map: &Map, place: &Shard, now: Duration) -> impl Iterator<Item = &Id> {
        let new = self.is_new(now);
        self.in_sync.iter().filter(move |id| {
            let belongs = map.knows(id) && place.members.contains(&id.name);
            let follows = match self.follower(id) {
                Some(follower) => follower.is_well(now, self.silence),
                None => new,
            };
            belongs && follows
        })
    }

    /// The healthy replicas that have caught up, and so may join the in-sync set.
    fn joining(&self, map: &Map, place: &Shard, now: Duration) -> impl Iterator<Item = &Id> {
        let followers = self.followers.values().filter(move |follower| {
            let belongs = map.knows(&follower.id) && place.members.contains(&follower.id.name);
            let complete = !self.replicated || follower.holds() >= Some(self.released);
            belongs && follower.is_well(now, self.silence) && complete
        });
        followers.map(|follower| &follower.id)
    }

    /// Whether a replica cannot continue from its position.
    fn is_parted(&self, id: &Id) -> bool {
        self.follower(id)
            .is_some_and(|follower| follower.holds().is_none())
    }

    fn follower(&self, id: &Id) -> Option<&Follower> {
        self.followers.get(&id.name).filter(|known| known.id == *id)
    }

    /// Advances `committed` to the lowest offset that the required replicas have acknowledged.
    pub fn settle(&mut self) {
        if self.in_sync.is_empty() {
            return;
        }
        let held = |id: &Id| self.follower(id).and_then(Follower::holds);
        let held = match planted!(AcknowledgedByAny) {
            true => self.followers.values().map(Follower::holds).max(),
            false => self.must.iter().map(held).min(),
        };
        let held = held.flatten();
        self.released = self.released.max(held.unwrap_or(0));
    }

    pub fn released(&self) -> u64 {
        self.released
    }

    /// The offset that every failover candidate has.
    pub fn safe(&self, end: u64) -> u64 {
        match self.in_sync.is_empty() && !self.replicated {
            true => end,
            false => self.released,
        }
    }

    /// Whether it was promoted so recently that its replicas may not have connected yet.
    pub fn is_new(&self, now: Duration) -> bool {
        now < self.since + self.silence
    }

    /// Whether the map lists any replica in sync.
    pub fn has_in_sync_replicas(&self) -> bool {
        !self.in_sync.is_empty()
    }

    /// Whether an in-sync replica is healthy.
    pub fn is_followed(&self, now: Duration) -> bool {
        let mut followers = self.in_sync.iter().filter_map(|id| self.follower(id));
        followers.any(|follower| follower.is_well(now, self.silence))
    }

    /// Whether all in-sync replicas have acknowledged an offset.
    pub fn is_held(&self, end: u64) -> bool {
        let held = |id: &Id| self.follower(id).and_then(Follower::holds) >= Some(end);
        self.in_sync.iter().all(held)
    }

    /// The number of healthy replicas that have acknowledged an offset. Silent ones may have lost their memory.
    pub fn count_holding(&self, end: u64, now: Duration) -> usize {
        let holds = |follower: &&Follower| {
            follower.is_well(now, self.silence) && follower.holds() >= Some(end)
        };
        self.followers.values().filter(holds).count()
    }

    /// Whether a healthy replica has not been sent everything before an offset.
    pub fn owes(&self, end: u64, now: Duration) -> bool {
        let mut followers = self.followers.values();
        followers.any(|follower| follower.sent() < end && follower.is_well(now, self.silence))
    }

    /// The unacknowledged bytes of all replicas.
    pub fn on_way(&self) -> usize {
        self.followers.values().map(Follower::on_way).sum()
    }

    pub fn replicas(&self) -> impl Iterator<Item = (&Name, u64)> {
        let followers = self.followers.iter();
        followers.map(|(name, follower)| (name, follower.holds().unwrap_or(0)))
    }
}
