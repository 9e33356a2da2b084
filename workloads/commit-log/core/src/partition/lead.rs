//! What a leader knows of the others, and up to where everything is acknowledged.

use std::collections::{BTreeMap, BTreeSet};

use crate::cluster::{Keepers, Position};
use crate::planted::planted;
use crate::{Millis, Offset};

/// A replica, as it has told of itself in this epoch.
#[derive(Clone, Debug)]
struct Copy {
    /// The process that told it.
    session: i64,
    /// How far it is; none, as long as it has not said so.
    position: Option<Position>,
    /// Everything below is on its disk, and the same as here; none, as long as nobody knows.
    flushed: Option<Offset>,
    /// What it must reach to count as quick: the end of the log at that time.
    mark: (Offset, Millis),
    /// When it reached one last.
    reached: Option<Millis>,
}

/// See the module.
#[derive(Clone, Debug)]
pub struct Lead {
    own: i32,
    /// The epoch.
    pub epoch: i32,
    revision: i64,
    /// With fewer in sync nothing is acknowledged.
    least: usize,
    /// Nor as long as the group may have somebody lead who would lack it.
    has_rivals: bool,
    /// The end of the log when the epoch began: everything that was acknowledged before is below.
    first: Offset,
    in_sync: BTreeSet<i32>,
    /// Those who are about to be in sync. They count already, so that they have everything when they are.
    joining: BTreeSet<i32>,
    /// Those of them for whom the group was asked: from then on it may say so at any time.
    proposed: BTreeSet<i32>,
    /// See [`Lead::is_alone`].
    is_alone: bool,
    copies: BTreeMap<i32, Copy>,
    high_watermark: Option<Offset>,
}

impl Lead {
    /// That of the leader of `keepers`, which has heard nobody yet, and whose log ends at `first`.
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

    /// The group has said who is in sync now. Nothing that was asked before can come true any more.
    pub fn update(&mut self, keepers: &Keepers, least: usize) {
        self.revision = keepers.revision;
        self.least = least;
        self.has_rivals = keepers.has_rivals(least);
        self.in_sync.clone_from(&keepers.in_sync);
        self.joining.clear();
        self.proposed.clear();
        self.is_alone = keepers.in_sync.len() == 1;
    }

    /// Whether nobody else is in sync, or the group may say so at any time. After a power loss there is no other log then to hold this
    /// one against: it must vouch for what is acknowledged.
    pub fn is_alone(&self) -> bool {
        self.is_alone && !planted!(AloneWithoutWitness)
    }

    /// Everything below is acknowledged; none, as long as nobody knows how far the leader before had come.
    pub fn high_watermark(&self) -> Option<Offset> {
        self.high_watermark
    }

    /// Whether enough replicas are in sync to acknowledge anything.
    pub fn has_enough(&self) -> bool {
        self.in_sync.len() >= self.least
    }

    /// Everything that the leader before has acknowledged is below.
    pub fn first(&self) -> Offset {
        self.first
    }

    /// The others that have said how far they are.
    pub fn others(&self) -> impl Iterator<Item = (i32, &Position)> {
        let copies = self.copies.iter();
        copies.filter_map(|(broker, copy)| Some((*broker, copy.position.as_ref()?)))
    }

    /// Where the first log begins of the others that are in sync; those that have not said so may begin anywhere.
    pub fn least_start(&self) -> Option<Offset> {
        let others = self.in_sync.iter().filter(|one| **one != self.own);
        let starts = others.map(|one| self.position(*one).map_or(0, |position| position.start));
        starts.min()
    }

    /// How far another one is, if it has said so.
    pub fn position(&self, broker: i32) -> Option<&Position> {
        self.copies.get(&broker)?.position.as_ref()
    }

    /// A replica says how far it is. `agrees`: all that it has is here, too. `end` is that of the log.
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

    /// Looks how far everything is acknowledged, the own disk being that far. Whether it is further than before.
    pub fn advance(&mut self, own: Offset) -> bool {
        // A follower vouches for nothing: more than that may have been acknowledged before.
        let is_late = self.is_alone() && own < self.first;
        let reached = match self.has_enough() && !self.has_rivals && !is_late {
            true => self.least_flushed(own),
            false => None,
        };
        let is_further = reached > self.high_watermark;
        self.high_watermark = self.high_watermark.max(reached);
        is_further
    }

    /// What is on the disks of all who may lead next.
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
        // None is the least of all.
        self.in_sync.iter().chain(joining).map(flushed).min()?
    }

    /// Whether the group is to say that it counts on nobody else.
    pub fn has_rivals(&self) -> bool {
        self.has_rivals
    }

    /// Whom the group shall list in sync, with their sessions, and on which revision, if that is to change: without those who
    /// have been slow for `lag`, and with those who have become quick. The last other one is not given up before all that was
    /// acknowledged is `vouched` for here.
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
            // Who has not spoken yet is waited for as long as one who is slow.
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
            // It must know that it is out, and why: see `Forfeit`.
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
