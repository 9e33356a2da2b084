//! Automatic rebalancing after the number of brokers has changed. It evens out replicas, then preferred leaders, both per topic
//! and overall, and never puts more of a partition's replicas into one zone.

use std::collections::BTreeMap;

use super::{ClusterMetadata, Command, Reassign, Rebalance, Topic};

/// Moves per round. A round starts when the last one has finished.
pub(super) const MAX_MOVES: usize = 32;

/// Replicas or preferred leaders per broker.
type Counts = BTreeMap<i32, i64>;

impl ClusterMetadata {
    /// The next round of moves, if one is due. Unless `is_enabled`, it only records the broker count.
    pub(crate) fn rebalance_commands(&self, is_enabled: bool) -> Vec<Command> {
        let brokers: Vec<_> = self
            .brokers
            .keys()
            .copied()
            .filter(|one| self.size.includes(*one))
            .collect();
        let mut progress = Rebalance {
            brokers: brokers.len() as i32,
            remaining: 0,
        };
        let is_settled = || {
            progress.brokers >= self.size.brokers
                && brokers.iter().all(|one| self.is_live(*one))
                && self.is_fully_replicated()
                && self.moving_partitions() + self.reassigning_partitions() == 0
        };
        if brokers.len() < 2 || self.rebalance == progress || is_enabled && !is_settled() {
            return Vec::new();
        }
        let mut plans = [false, true]
            .into_iter()
            .filter(|_| is_enabled)
            .map(|leaders| self.plan(&brokers, leaders));
        let moves = plans.find(|moves| !moves.is_empty()).unwrap_or_default();
        progress.remaining = moves.len() as i32;
        moves
            .into_iter()
            .take(MAX_MOVES)
            .map(Command::Reassign)
            .chain([Command::SetRebalance(progress)])
            .collect()
    }

    /// At most one step per partition. Each evens out the topic's counts or the cluster's and worsens neither, so rounds end.
    fn plan(&self, brokers: &[i32], leaders: bool) -> Vec<Reassign> {
        let counted = if leaders { 1 } else { usize::MAX };
        let count = |topics: &mut dyn Iterator<Item = &Topic>| {
            let mut counts: Counts = brokers.iter().map(|one| (*one, 0)).collect();
            let replicas = topics
                .flat_map(|topic| &topic.partitions)
                .flat_map(|state| state.replicas.iter().take(counted));
            replicas.for_each(|one| *counts.entry(*one).or_default() += 1);
            counts
        };
        let (mut overall, mut moves) = (count(&mut self.topics.values()), Vec::new());
        for topic in self.topics.values() {
            let mut own = count(&mut [topic].into_iter());
            for (index, state) in (0..)
                .zip(&topic.partitions)
                .filter(|(_, state)| state.leader >= 0)
            {
                let replicas = &state.replicas;
                let steps = replicas
                    .iter()
                    .take(counted)
                    .flat_map(|from| brokers.iter().map(|to| (*from, *to)));
                let steps = steps.map(|(from, to)| {
                    (
                        own[&from] - own[&to],
                        overall[&from] - overall[&to],
                        from,
                        to,
                    )
                });
                let useful = steps.filter(|&(own, overall, from, to)| {
                    own.min(overall) >= 1
                        && own.max(overall) >= 2
                        && replicas.contains(&to) == leaders
                        && (leaders || self.keeps_zone_spread(replicas, from, to))
                });
                let Some((.., from, to)) = useful.max() else {
                    continue;
                };
                for counts in [&mut own, &mut overall] {
                    *counts.entry(from).or_default() -= 1;
                    *counts.entry(to).or_default() += 1;
                }
                let swapped = replicas.iter().map(|&one| {
                    if one == from {
                        to
                    } else if one == to {
                        from
                    } else {
                        one
                    }
                });
                moves.push(Reassign {
                    topic: topic.id,
                    index,
                    target: Some(swapped.collect()),
                });
            }
        }
        moves
    }

    fn keeps_zone_spread(&self, replicas: &[i32], from: i32, to: i32) -> bool {
        let zone = |broker: i32| self.brokers.get(&broker).map(|one| &one.zone);
        let neighbours = |broker| {
            replicas
                .iter()
                .filter(|one| **one != from && zone(**one) == zone(broker))
                .count()
        };
        neighbours(to) <= neighbours(from)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use quorate_kafka::ErrorCode;

    use super::super::CreateTopic;
    use super::super::tests::{register, state, sync_all};
    use super::*;

    fn run_rounds(state: &mut ClusterMetadata, is_enabled: bool) {
        for _ in 0..10 {
            for command in state.rebalance_commands(is_enabled) {
                state.apply(command);
            }
            (0..6).for_each(|index| sync_all(state, index));
        }
        assert_eq!(state.rebalance_commands(is_enabled), []);
    }

    #[test]
    fn a_scale_out_evens_out_replicas_and_keeps_one_per_zone() {
        let mut state = state(3, 3, 2);
        for broker in 3..6 {
            state.apply(register(broker, 0, 1, 1));
        }
        run_rounds(&mut state, true);
        let partitions = &state.topics["t"].partitions;
        for broker in 0..6 {
            assert_eq!(
                partitions
                    .iter()
                    .filter(|one| one.replicas.contains(&broker))
                    .count(),
                3
            );
        }
        assert!(partitions.iter().all(|one| {
            BTreeSet::from_iter(one.replicas.iter().map(|broker| broker % 3)).len() == 3
        }));
    }

    #[test]
    fn a_new_topic_spreads_its_leaders_beside_an_empty_broker() {
        let mut state = state(3, 3, 2);
        state.apply(register(3, 0, 1, 1));
        run_rounds(&mut state, false);
        state.apply(Command::CreateTopic(CreateTopic {
            id: 8,
            name: "new".into(),
            partitions: 4,
            replicas: 3,
            max_partitions_per_broker: 99,
            ..Default::default()
        }));
        assert_eq!(
            BTreeSet::from_iter(state.topics["new"].partitions.iter().map(|one| one.leader)).len(),
            4
        );
    }

    #[test]
    fn a_move_is_validated_can_be_cancelled_and_changes_the_replication_factor() {
        let mut state = state(3, 1, 2);
        let reassign = |state: &mut ClusterMetadata, index, target| {
            state
                .apply(Command::Reassign(Reassign {
                    topic: 7,
                    index,
                    target,
                }))
                .error
        };
        for invalid in [vec![], vec![1, 1], vec![1, 9]] {
            assert_eq!(
                reassign(&mut state, 0, Some(invalid)),
                ErrorCode::INVALID_REPLICA_ASSIGNMENT
            );
        }
        for (target, replicas) in [(Some(vec![1]), &[0, 1][..]), (None, &[0])] {
            reassign(&mut state, 0, target);
            assert_eq!(state.topics["t"].partitions[0].replicas, replicas);
        }
        for index in 0..6 {
            reassign(&mut state, index, Some(vec![2, 1]));
            sync_all(&mut state, index);
        }
        let topic = &state.topics["t"];
        assert_eq!(
            (topic.replicas, topic.min_isr, topic.partitions[0].leader),
            (2, 2, 2)
        );
    }
}
