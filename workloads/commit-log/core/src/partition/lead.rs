//! Leader state: follower progress, the high watermark, and ISR shrink and expansion.

use std::collections::{BTreeMap, BTreeSet};

use crate::cluster::{Keepers, Position};
use crate::planted::planted;
use crate::{Millis, Offset};

/// A follower's progress in this leader epoch.
#[derive(Clone, Debug)]
struct Copy {
    /// The session of the follower's process.
    session: i64,
    /// Its last reported position; `None` before the first report.
    position: Option<Position>,
    /// Its flushed offset; `None` unless its log is known to be a prefix of the leader's.
    flushed: Option<Offset>,
    /// The offset that it must reach to count as caught up: the log end offset at that time.
    mark: (Offset, Millis),
    /// When it last caught up.
    reached: Option<Millis>,
}

/// The state of a partition's leader in one epoch.
#[derive(Clone, Debug)]
pub struct Lead {
    own: i32,
    /// The leader epoch.
    pub epoch: i32,
    revision: i64,
    /// `min.insync.replicas`.
    least: usize,
    /// Whether a replica outside the ISR could still be elected. The high watermark does not advance until that is cleared.
    has_rivals: bool,
    /// The log end offset when the epoch began. All records acknowledged earlier are below it.
    first: Offset,
    in_sync: BTreeSet<i32>,
    /// Followers about to join the ISR. They already hold back the high watermark, so that they are complete when they join.
    joining: BTreeSet<i32>,
    /// Followers in a proposed ISR expansion, which may commit at any time.
    proposed: BTreeSet<i32>,
    /// See [`LeaderState::is_sole_isr`].
    is_alone: bool,
    copies: BTreeMap<i32, Copy>,
    high_watermark: Option<Offset>,
}

impl Lead {
    /// The state of a new leader whose log ends at this offset, before any follower has reported.
    pub fn new(keepers: &Keepers, least: usize, first: Offset) -> Self {
        Self {
            own: keepers.leader,
            epoch: keepers.epoch,
            revision: keepers.revision,
            least,
            has_rivals: keepers.has_rivals(least),
            first,
            in_sync: keepers.in_sync.clone(),
            joining: BTreeSet::new(),
            proposed: BTreeSet::new(),
            is_alone: keepers.in_sync.len() == 1,
            copies: BTreeMap::new(),
            high_watermark: None,
        }
    }

    /// Applies a new partition state. Its revision invalidates all earlier ISR proposals.
    pub fn update(&mut self, keepers: &Keepers, least: usize) {
        self.revision = keepers.revision;
        self.least = least;
        self.has_rivals = keepers.has_rivals(least);
        self.in_sync.clone_from(&keepers.in_sync);
        self.joining.clear();
        self.proposed.clear();
        self.is_alone = keepers.in_sync.len() == 1;
    }

    /// Whether the leader is the only ISR member, or has proposed that. No other log could verify this one after a power loss, so
    /// it must checkpoint the recovery point before it acknowledges.
    pub fn is_alone(&self) -> bool {
        self.is_alone && !planted!(AloneWithoutWitness)
    }

    /// The high watermark; `None` until it is established in this epoch.
    pub fn high_watermark(&self) -> Option<Offset> {
        self.high_watermark
    }

    /// Whether the ISR meets `min.insync.replicas`.
    pub fn has_enough(&self) -> bool {
        self.in_sync.len() >= self.least
    }

    /// The epoch's start offset. All records acknowledged by earlier leaders are below it.
    pub fn first(&self) -> Offset {
        self.first
    }

    /// The followers that have reported a position.
    pub fn others(&self) -> impl Iterator<Item = (i32, &Position)> {
        let copies = self.copies.iter();
        copies.filter_map(|(broker, copy)| Some((*broker, copy.position.as_ref()?)))
    }

    /// The smallest log start offset among the followers in the ISR. One that has not reported counts as 0.
    pub fn least_start(&self) -> Option<Offset> {
        let others = self.in_sync.iter().filter(|one| **one != self.own);
        let starts = others.map(|one| self.position(*one).map_or(0, |position| position.start));
        starts.min()
    }

    /// A follower's last reported position.
    pub fn position(&self, broker: i32) -> Option<&Position> {
        self.copies.get(&broker)?.position.as_ref()
    }

    /// Records a follower's position. `agrees` says that its log is a prefix of the leader's, and `end` is the leader's log end
    /// offset.
    pub fn hear(
        &mut self,
        broker: i32,
        session: i64,
        position: Position,
        agrees: bool,
        end: Offset,
        now: Millis,
    ) {
        let known = self.copies.get(&broker);
        let known = known.filter(|known| known.session == session);
        let (mark, reached) = known.map_or(((end, now), None), |known| (known.mark, known.reached));
        let flushed = match planted!(FetchedIsEnough) {
            true => position.end,
            false => position.flushed,
        };
        let copy = Copy {
            session,
            flushed: agrees.then_some(flushed),
            position: Some(position),
            mark,
            reached,
        };
        self.copies.insert(broker, copy);
    }

    /// Recomputes the high watermark, given the leader's own durable offset. Returns whether it advanced.
    pub fn advance(&mut self, own: Offset) -> bool {
        // A follower does not checkpoint, so a new sole leader's checkpoint may be below records acknowledged earlier.
        let is_late = self.is_alone() && own < self.first;
        let reached = match self.has_enough() && !self.has_rivals && !is_late {
            true => self.least_flushed(own),
            false => None,
        };
        let is_further = reached > self.high_watermark;
        self.high_watermark = self.high_watermark.max(reached);
        is_further
    }

    /// The smallest flushed offset among all replicas that could be elected next.
    fn least_flushed(&self, own: Offset) -> Option<Offset> {
        let flushed = |broker: &i32| match *broker == self.own {
            true => Some(own),
            false => self.copies.get(broker)?.flushed,
        };
        if planted!(MajorityIsEnough) {
            let mut all: Vec<_> = self.in_sync.iter().map(flushed).collect();
            all.sort();
            return all[(all.len() - 1) / 2];
        }
        let joining = self.joining.union(&self.proposed);
        let joining = joining.filter(|_| !planted!(CountsWhenListed));
        // `None` orders before every offset.
        self.in_sync.iter().chain(joining).map(flushed).min()?
    }

    /// Whether an ISR change must first clear the ELR and the unverified set.
    pub fn has_rivals(&self) -> bool {
        self.has_rivals
    }

    /// The ISR change to propose, if any: the base revision, and the members with their sessions. It drops followers that have
    /// lagged for longer than `lag` and adds those that have caught up. The last follower is dropped only after all acknowledged
    /// records are checkpointed here.
    pub fn wish(
        &mut self,
        end: Offset,
        vouched: Offset,
        lag: Millis,
        now: Millis,
        is_live: impl Fn(i32) -> bool,
    ) -> Option<(i64, BTreeMap<i32, i64>)> {
        let acknowledged = self.high_watermark.unwrap_or(self.first);
        let mut wished = BTreeMap::from([(self.own, 0)]);
        for broker in self.in_sync.iter().filter(|one| **one != self.own) {
            // A follower that has not reported yet gets the same time as a lagging one.
            self.copies.entry(*broker).or_insert_with(|| Copy {
                session: 0,
                position: None,
                flushed: None,
                mark: (end, now),
                reached: None,
            });
        }
        for (broker, copy) in &mut self.copies {
            if copy.flushed >= Some(copy.mark.0) {
                copy.mark = (end, now);
                copy.reached = Some(now);
            }
            let is_slow = now > copy.mark.1 + lag;
            if self.in_sync.contains(broker) {
                if !is_slow {
                    wished.insert(*broker, copy.session);
                }
                continue;
            }
            // The follower must have seen the revision that removed it: see `ReplicaFailed`.
            let position = copy.position.as_ref();
            let knows = position.is_some_and(|position| position.revision == self.revision);
            let may_join = knows && is_live(*broker);
            if is_slow || !may_join || copy.reached.is_none() {
                self.joining.remove(broker);
                continue;
            }
            self.joining.insert(*broker);
            if copy.flushed >= Some(acknowledged) {
                wished.insert(*broker, copy.session);
            }
        }
        let is_as_listed = wished.len() == self.in_sync.len()
            && self.in_sync.iter().all(|one| wished.contains_key(one));
        self.is_alone |= wished.len() == 1;
        let has_asked = !self.proposed.is_empty() || self.is_alone && self.in_sync.len() > 1;
        let must_vouch = wished.len() == 1 && self.is_alone() && vouched < acknowledged;
        if must_vouch || is_as_listed && !has_asked && !self.has_rivals {
            return None;
        }
        if planted!(DroppedWithoutAsking) {
            self.in_sync.retain(|one| wished.contains_key(one));
        }
        let new = wished.keys().filter(|one| !self.in_sync.contains(one));
        self.proposed.extend(new);
        Some((self.revision, wished))
    }
}
