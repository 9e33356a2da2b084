//! A partition leader's state: follower progress, the high watermark, and ISR shrink and expansion.

use std::collections::{BTreeMap, BTreeSet};

use crate::cluster::{PartitionState, ReplicaPosition};
use crate::planted::planted;
use crate::{Millis, Offset};

/// A follower's progress in this leader epoch.
#[derive(Clone, Debug)]
struct FollowerState {
    /// The session of the follower's process.
    session: i64,
    /// Its last reported position; `None` before the first report.
    position: Option<ReplicaPosition>,
    reported_at: Millis,
    /// Its flushed offset; `None` unless its log is known to be a prefix of the leader's.
    flushed: Option<Offset>,
    /// The offset that it must reach to count as caught up: the log end offset at that time.
    catch_up_target: (Offset, Millis),
    /// When it last caught up.
    caught_up_at: Option<Millis>,
}

/// The state of a partition's leader in one epoch.
#[derive(Clone, Debug)]
pub struct LeaderState {
    broker_id: i32,
    pub epoch: i32,
    revision: i64,
    /// `min.insync.replicas`.
    min_isr: usize,
    /// Whether a replica outside the ISR could still be elected. The high watermark does not advance until that is cleared.
    has_candidates_outside_isr: bool,
    /// The log end offset when the epoch began. All records acknowledged earlier are below it.
    epoch_start_offset: Offset,
    replicas: Vec<i32>,
    isr: BTreeSet<i32>,
    /// The ISR, the ELR and the unverified replicas.
    candidates: BTreeSet<i32>,
    /// Followers about to join the ISR. They already hold back the high watermark, so that they are complete when they join.
    joining: BTreeSet<i32>,
    /// Followers in a proposed ISR expansion, which may commit at any time.
    proposed: BTreeSet<i32>,
    /// See [`LeaderState::is_sole_isr`].
    is_sole_isr: bool,
    followers: BTreeMap<i32, FollowerState>,
    high_watermark: Option<Offset>,
}

impl LeaderState {
    /// The state of a new leader whose log ends at this offset, before any follower has reported.
    pub fn new(partition_state: &PartitionState, min_isr: usize, first: Offset) -> Self {
        Self {
            broker_id: partition_state.leader,
            epoch: partition_state.epoch,
            revision: partition_state.revision,
            min_isr,
            has_candidates_outside_isr: partition_state.has_candidates_outside_isr(min_isr),
            epoch_start_offset: first,
            replicas: partition_state.replicas.clone(),
            isr: partition_state.isr.clone(),
            candidates: leader_candidates(partition_state),
            joining: BTreeSet::new(),
            proposed: BTreeSet::new(),
            is_sole_isr: partition_state.isr.len() == 1,
            followers: BTreeMap::new(),
            high_watermark: None,
        }
    }

    /// Applies a new partition state. Its revision invalidates all earlier ISR proposals.
    pub fn update(&mut self, partition_state: &PartitionState, min_isr: usize) {
        self.revision = partition_state.revision;
        self.min_isr = min_isr;
        self.has_candidates_outside_isr = partition_state.has_candidates_outside_isr(min_isr);
        self.replicas.clone_from(&partition_state.replicas);
        self.isr.clone_from(&partition_state.isr);
        self.candidates = leader_candidates(partition_state);
        self.joining.clear();
        self.proposed.clear();
        self.followers
            .retain(|broker, _| partition_state.replicas.contains(broker));
        self.is_sole_isr = partition_state.isr.len() == 1;
    }

    /// Whether the leader is the only ISR member, or has proposed that. No other log could verify this one after a power loss, so
    /// it must checkpoint the recovery point before it acknowledges.
    pub fn is_sole_isr(&self) -> bool {
        if planted!(SoleIsrSkipsCheckpoint) {
            return false;
        }
        self.is_sole_isr
    }

    /// The high watermark; `None` until it is established in this epoch.
    pub fn high_watermark(&self) -> Option<Offset> {
        self.high_watermark
    }

    /// Whether a follower outside the ISR already holds back the high watermark.
    pub fn is_joining(&self, follower: i32) -> bool {
        self.joining.contains(&follower) || self.proposed.contains(&follower)
    }

    /// Whether a report is from a broker that has been removed from the replicas since. A new replica can report before the
    /// leader knows of it, with a later revision.
    pub fn is_from_removed_replica(&self, broker: i32, position: &ReplicaPosition) -> bool {
        position.revision < self.revision && !self.replicas.contains(&broker)
    }

    /// Whether the ISR meets `min.insync.replicas`.
    pub fn has_min_isr(&self) -> bool {
        self.isr.len() >= self.min_isr
    }

    /// The epoch's start offset. All records acknowledged by earlier leaders are below it.
    pub fn epoch_start_offset(&self) -> Offset {
        self.epoch_start_offset
    }

    /// The followers that have reported a position.
    pub fn follower_positions(&self) -> impl Iterator<Item = (i32, &ReplicaPosition)> {
        let copies = self.followers.iter();
        copies.filter_map(|(broker, follower)| Some((*broker, follower.position.as_ref()?)))
    }

    /// The smallest log start offset among the followers that could lead next. One that has not reported counts as 0.
    pub fn min_follower_start_offset(&self) -> Option<Offset> {
        let others = self.candidates.union(&self.proposed).filter(|one| {
            if planted!(DeletesRecordsOnlyInIsr) && !self.isr.contains(one) {
                return false;
            }
            **one != self.broker_id
        });
        let starts = others.map(|one| self.position(*one).map_or(0, |position| position.start));
        starts.min()
    }

    /// A follower's last reported position.
    pub fn position(&self, broker: i32) -> Option<&ReplicaPosition> {
        self.followers.get(&broker)?.position.as_ref()
    }

    /// Records a follower's position. `agrees` says that its log is a prefix of the leader's, and `end` is the leader's log end
    /// offset.
    pub fn update_follower(
        &mut self,
        broker: i32,
        session: i64,
        position: ReplicaPosition,
        agrees: bool,
        end: Offset,
        now: Millis,
    ) {
        let known = self.followers.get(&broker);
        let known = known.filter(|known| known.session == session);
        let (mark, reached) = known.map_or(((end, now), None), |known| {
            (known.catch_up_target, known.caught_up_at)
        });
        let flushed = match planted!(AcksUnflushedFetch) {
            true => position.end,
            false => position.flushed,
        };
        let follower = FollowerState {
            session,
            flushed: agrees.then_some(flushed),
            position: Some(position),
            reported_at: now,
            catch_up_target: mark,
            caught_up_at: reached,
        };
        self.followers.insert(broker, follower);
    }

    /// Whether a follower has reported since this time, and lacks records below `offset`.
    pub fn has_follower_behind(&self, offset: Offset, since: Millis) -> bool {
        self.followers
            .values()
            .any(|follower| follower.reported_at >= since && follower.flushed < Some(offset))
    }

    /// Recomputes the high watermark, given the leader's own durable offset. Returns whether it advanced.
    pub fn advance_high_watermark(&mut self, own: Offset) -> bool {
        // A follower does not checkpoint, so a new sole leader's checkpoint may be below records acknowledged earlier.
        let is_late = self.is_sole_isr() && own < self.epoch_start_offset;
        let reached = match self.has_min_isr() && !self.has_candidates_outside_isr && !is_late {
            true => self.min_flushed(own),
            false => None,
        };
        let is_further = reached > self.high_watermark;
        let has_flushed = |broker: &i32| {
            if *broker == self.broker_id {
                return Some(own) >= reached;
            }
            self.followers.get(broker).and_then(|it| it.flushed) >= reached
        };
        assert!(
            !is_further || self.isr.iter().chain(&self.proposed).all(has_flushed),
            "every replica that may be in the ISR has the records below the high watermark"
        );
        self.high_watermark = self.high_watermark.max(reached);
        is_further
    }

    /// The smallest flushed offset among all replicas that could be elected next.
    fn min_flushed(&self, own: Offset) -> Option<Offset> {
        let flushed = |broker: &i32| match *broker == self.broker_id {
            true => Some(own),
            false => self.followers.get(broker)?.flushed,
        };
        if planted!(AcksOnIsrMajority) {
            let mut all: Vec<_> = self.isr.iter().map(flushed).collect();
            all.sort();
            return all[(all.len() - 1) / 2];
        }
        if planted!(IgnoresPendingIsrExpansion) {
            return self.isr.iter().map(flushed).min()?;
        }
        let joining = self.joining.union(&self.proposed);
        // `None` orders before every offset.
        self.isr.iter().chain(joining).map(flushed).min()?
    }

    /// Whether the ISR would keep its minimum size without this broker.
    pub fn has_min_isr_without_leader(&self) -> bool {
        self.isr.len() > self.min_isr.max(1)
    }

    /// Whether an ISR change must first clear the ELR and the unverified set.
    pub fn has_candidates_outside_isr(&self) -> bool {
        self.has_candidates_outside_isr
    }

    /// The ISR change to propose, if any: the base revision, and the members with their sessions. It drops followers that have
    /// lagged for longer than `lag` and adds those that have caught up. The last follower is dropped only after all acknowledged
    /// records are checkpointed here.
    pub fn propose_isr(
        &mut self,
        end: Offset,
        checkpointed: Offset,
        lag: Millis,
        now: Millis,
        is_live: impl Fn(i32) -> bool,
    ) -> Option<(i64, BTreeMap<i32, i64>)> {
        let acknowledged = self.high_watermark.unwrap_or(self.epoch_start_offset);
        let mut new_isr = BTreeMap::from([(self.broker_id, 0)]);
        for broker in self.isr.iter().filter(|one| **one != self.broker_id) {
            // A follower that has not reported yet gets the same time as a lagging one.
            self.followers
                .entry(*broker)
                .or_insert_with(|| FollowerState {
                    session: 0,
                    position: None,
                    reported_at: now,
                    flushed: None,
                    catch_up_target: (end, now),
                    caught_up_at: None,
                });
        }
        for (broker, follower) in &mut self.followers {
            if follower.flushed >= Some(follower.catch_up_target.0) {
                // After a long copy the follower is far behind again, and joining would stall the producers.
                let is_close =
                    follower.flushed >= Some(end) || now <= follower.catch_up_target.1 + lag / 4;
                follower.catch_up_target = (end, now);
                follower.caught_up_at = is_close.then_some(now);
            }
            let is_slow = now > follower.catch_up_target.1 + lag;
            if self.isr.contains(broker) {
                if !is_slow {
                    new_isr.insert(*broker, follower.session);
                }
                continue;
            }
            // The follower must have seen the revision that removed it: see `ReplicaFailed`.
            let position = follower.position.as_ref();
            let knows = position.is_some_and(|position| position.revision == self.revision);
            let may_join = knows && is_live(*broker);
            if is_slow || !may_join || follower.caught_up_at.is_none() {
                self.joining.remove(broker);
                continue;
            }
            self.joining.insert(*broker);
            if follower.flushed >= Some(acknowledged) {
                new_isr.insert(*broker, follower.session);
            }
        }
        let is_as_listed =
            new_isr.len() == self.isr.len() && self.isr.iter().all(|one| new_isr.contains_key(one));
        self.is_sole_isr |= new_isr.len() == 1;
        let has_proposed = !self.proposed.is_empty() || self.is_sole_isr && self.isr.len() > 1;
        let must_checkpoint =
            new_isr.len() == 1 && self.is_sole_isr() && checkpointed < acknowledged;
        if must_checkpoint || is_as_listed && !has_proposed && !self.has_candidates_outside_isr {
            return None;
        }
        if planted!(ShrinksIsrLocally) {
            self.isr.retain(|one| new_isr.contains_key(one));
        }
        let new = new_isr.keys().filter(|one| !self.isr.contains(one));
        self.proposed.extend(new);
        assert!(
            self.isr.is_subset(&self.candidates)
                && self.isr.is_disjoint(&self.proposed)
                && self.isr.is_disjoint(&self.joining),
            "a follower joins the ISR only through the controller"
        );
        Some((self.revision, new_isr))
    }
}

fn leader_candidates(state: &PartitionState) -> BTreeSet<i32> {
    state
        .isr
        .iter()
        .chain(&state.elr)
        .chain(state.unverified.keys())
        .copied()
        .collect()
}
