//! Read and write quorums that intersect while a range moves.
//!
//! Each response names the voters that its replica has applied, and the newest set decides. During
//! a move the range has one more voter, and both `r` and `w` grow by one. Such a quorum contains a
//! normal quorum of the old voters and one of the new voters. The drain between the promotion and
//! the removal ends the use of the old set before the new set begins.

use std::collections::BTreeMap;

use quorate_multi_raft_core::GroupId;
use quorate_raft::MemberId;
use quorate_replication::Quorum;

use super::local_range::Position;
use super::message::ReplicaSet;
use crate::context::Context;

/// The replicas that have responded to one request.
pub(super) struct RangeQuorum {
    /// The request's `r` or `w`.
    pub size: usize,
    /// The newest replica set, and the member that reported it.
    newest: Option<(MemberId, ReplicaSet)>,
    responses: BTreeMap<MemberId, GroupId>,
}

impl RangeQuorum {
    pub fn new(size: usize) -> Self {
        Self {
            size,
            newest: None,
            responses: BTreeMap::new(),
        }
    }

    pub fn record(&mut self, from: MemberId, replicas: &ReplicaSet) {
        // The merge may already have collected the pending writes of a frozen replica.
        if replicas.is_frozen {
            return;
        }
        self.responses.insert(from, replicas.group);
        let age = |set: &ReplicaSet| (set.generation, set.configuration_index);
        if self
            .newest
            .as_ref()
            .is_none_or(|(_, newest)| age(newest) < age(replicas))
        {
            self.newest = Some((from, replicas.clone()));
        }
    }

    pub fn has_responded(&self, member: MemberId) -> bool {
        self.responses.contains_key(&member)
    }

    pub fn is_reached(&self, replication_factor: usize) -> bool {
        let Some((_, newest)) = &self.newest else {
            return false;
        };
        let required = self.size + newest.voters.len().saturating_sub(replication_factor);
        let mut quorum = Quorum::new(
            self.voters().map(|voter| (voter, newest.group)).collect(),
            required,
        );
        for (member, group) in &self.responses {
            quorum.confirm(member, |expected| expected == group);
        }
        quorum.missing() == 0
    }

    /// Whether a read must use this member's response. The member that reported the newest set may
    /// be the only one that has applied the writes of the drain before it.
    pub fn includes(&self, member: MemberId) -> bool {
        self.newest
            .as_ref()
            .is_some_and(|(from, newest)| *from == member || newest.voters.contains(&member.0))
    }

    /// The members to ask: the voters according to the routing table and to the responses.
    pub fn targets(&self, position: Position<'_>, ctx: &Context) -> Vec<MemberId> {
        let routed = position
            .route(ctx)
            .into_iter()
            .flat_map(|route| route.voters.iter().copied());
        let mut targets: Vec<_> = routed.chain(self.voters()).collect();
        targets.sort_unstable();
        targets.dedup();
        targets
    }

    fn voters(&self) -> impl Iterator<Item = MemberId> {
        self.newest
            .iter()
            .flat_map(|(_, newest)| newest.voters.iter().copied().map(MemberId))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(configuration_index: u64, voters: &[u64]) -> ReplicaSet {
        ReplicaSet {
            configuration_index,
            voters: voters.to_vec(),
            ..ReplicaSet::default()
        }
    }

    /// All quorums of members 0 to 3, as bit sets, if each may have applied either replica set.
    fn quorums(size: usize, sets: &[ReplicaSet]) -> Vec<usize> {
        let is_quorum = |members: usize, applied: usize| {
            let mut quorum = RangeQuorum::new(size);
            for member in (0..4).filter(|member| (members >> member) & 1 == 1) {
                quorum.record(MemberId(member), &sets[(applied >> member) & 1]);
            }
            quorum.is_reached(3)
        };
        (0..16)
            .filter(|members| (0..16).any(|applied| is_quorum(*members, applied)))
            .collect()
    }

    #[test]
    fn quorums_intersect_across_each_step_of_a_move() {
        let steps = [
            set(1, &[0, 1, 2]),
            set(2, &[0, 1, 2, 3]),
            set(3, &[0, 1, 3]),
        ];
        for sets in steps.windows(2) {
            for (r, w) in [(1, 3), (2, 2), (1, 2)] {
                let (reads, writes) = (quorums(r, sets), quorums(w, sets));
                assert!(!reads.is_empty() && !writes.is_empty());
                let intersect = reads
                    .iter()
                    .all(|read| writes.iter().all(|write| read & write != 0));
                assert_eq!(intersect, r + w > 3, "r={r} w={w} {sets:?}");
            }
        }
    }

    #[test]
    fn duplicates_learners_frozen_replicas_and_earlier_ranges_do_not_count() {
        let current = ReplicaSet {
            group: 3,
            generation: 2,
            ..set(1, &[0, 1, 2])
        };
        let mut quorum = RangeQuorum::new(2);
        for member in [0, 0, 9] {
            quorum.record(MemberId(member), &current);
        }
        quorum.record(
            MemberId(1),
            &ReplicaSet {
                is_frozen: true,
                ..current.clone()
            },
        );
        quorum.record(MemberId(2), &set(1, &[0, 1, 2]));
        assert!(!quorum.is_reached(3));
        quorum.record(MemberId(2), &current);
        assert!(quorum.is_reached(3));
    }
}
