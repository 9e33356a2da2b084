//! Plans the moves that give a topic another replication factor.
//!
//! A partition moves only while all its replicas are in sync, and only to live brokers. The moves
//! are ordinary reassignments, so a plan from stale metadata loses no record either.

use super::placement::Loads;
use super::rebalance::MAX_MOVES;
use super::{ClusterMetadata, Command, PartitionState, Reassign, SetReplicationFactor, Topic};
use crate::planted::planted;

/// What separates a topic from a replication factor.
#[derive(Debug)]
pub struct ReplicationChange {
    /// The partitions that do not have it yet, including those that are moving.
    pub partitions_left: usize,
    /// The commands that are due now, or the reason for a refusal.
    pub commands: Result<Vec<Command>, String>,
}

/// Plans one round. Its topics share the brokers' room and the limit on concurrent moves.
pub struct ReplicationPlanner<'a> {
    metadata: &'a ClusterMetadata,
    loads: Loads,
    free_moves: usize,
    max_partitions_per_broker: usize,
}

impl<'a> ReplicationPlanner<'a> {
    pub fn new(metadata: &'a ClusterMetadata, max_partitions_per_broker: usize) -> Self {
        Self {
            metadata,
            loads: metadata.loads(),
            free_moves: MAX_MOVES.saturating_sub(metadata.moving_partitions()),
            max_partitions_per_broker,
        }
    }

    /// `None` if the topic has this replication factor.
    pub fn plan(&mut self, topic: &Topic, factor: i32) -> Option<ReplicationChange> {
        let wanted = factor as usize;
        let left: Vec<_> = (0..)
            .zip(&topic.partitions)
            .filter(|(_, state)| !self.has_factor(state, wanted))
            .collect();
        if left.is_empty() {
            // A topic of a smaller cluster would otherwise grow to its old target at a scale-up.
            let command = Command::SetReplicationFactor(SetReplicationFactor {
                topic: topic.id,
                replicas: factor,
            });
            return topic.can_adopt(factor).then(|| ReplicationChange {
                partitions_left: 0,
                commands: Ok(vec![command]),
            });
        }
        Some(ReplicationChange {
            partitions_left: left.len(),
            commands: self.moves(topic, &left, wanted),
        })
    }

    /// Whether the partition has this many replicas, apart from those that are being replaced.
    fn has_factor(&self, state: &PartitionState, factor: usize) -> bool {
        if state.target.is_empty() {
            let replicas = state.replicas.iter();
            return replicas.filter(|it| self.loads.contains_key(it)).count() == factor;
        }
        state.target.len() == factor && state.replication_factor() == factor
    }

    fn moves(
        &mut self,
        topic: &Topic,
        partitions: &[(i32, &PartitionState)],
        factor: usize,
    ) -> Result<Vec<Command>, String> {
        let min_isr = topic.target_min_isr;
        if factor < min_isr as usize && !planted!(FactorLowersMinIsr) {
            return Err(format!(
                "it would fall below min.insync.replicas, which is {min_isr}. Add \
                 min.insync.replicas: \"{factor}\" to the declared configs to accept that"
            ));
        }
        let metadata = self.metadata;
        let max = self.max_partitions_per_broker;
        let mut moves = Vec::new();
        for &(index, state) in partitions {
            if self.free_moves == 0 || !self.can_move(state, factor) {
                continue;
            }
            let kept = metadata.drop_replicas(state.replicas.clone(), factor, &mut self.loads);
            let Some(target) = metadata.choose_replicas(kept, factor, max, &mut self.loads) else {
                if moves.is_empty() {
                    return Err(format!(
                        "a broker can host at most {max} partitions: raise \
                         spec.limits.partitionsPerBroker, add brokers or delete topics"
                    ));
                }
                break;
            };
            if target.iter().all(|it| metadata.is_live(*it)) {
                self.free_moves -= 1;
                moves.push(Command::Reassign(Reassign {
                    topic: topic.id,
                    index,
                    target: Some(target),
                }));
            }
        }
        Ok(moves)
    }

    /// Whether the cluster is large enough, and the partition is healthy and in no other move.
    fn can_move(&self, state: &PartitionState, factor: usize) -> bool {
        let is_settled =
            |broker: &i32| state.isr.contains(broker) && self.loads.contains_key(broker);
        self.loads.len() >= factor
            && state.target.is_empty()
            && state.replicas.iter().all(is_settled)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::super::tests::{register, state, sync_all};
    use super::super::{AddPartitions, AlterTopic, BrokerSession, Outcome, TargetSize};
    use super::*;

    fn plan(state: &ClusterMetadata, factor: i32) -> Option<ReplicationChange> {
        ReplicationPlanner::new(state, 100).plan(&state.topics["t"], factor)
    }

    /// Applies one round, and returns the number of its commands.
    fn start(state: &mut ClusterMetadata, factor: i32) -> usize {
        let commands = plan(state, factor).unwrap().commands.unwrap();
        for command in &commands {
            assert_eq!(state.apply(command.clone()), Outcome::default());
        }
        commands.len()
    }

    #[test]
    fn a_higher_factor_is_reached_once_the_new_replicas_are_in_sync() {
        let mut state = state(3, 1, 2);
        assert_eq!(start(&mut state, 3), 6);
        assert_eq!(start(&mut state, 3), 0, "the moves are under way");
        for index in 0..6 {
            assert_eq!(plan(&state, 3).unwrap().partitions_left, 6 - index as usize);
            assert_eq!(state.topics["t"].min_isr, 1, "writes must continue");
            sync_all(&mut state, index);
        }
        assert!(plan(&state, 3).is_none());
        let topic = &state.topics["t"];
        assert_eq!((topic.replicas, topic.min_isr), (3, 2));
    }

    #[test]
    fn a_lower_factor_keeps_the_leaders_the_zones_and_the_balance() {
        let mut state = state(6, 5, 2);
        let leaders = |state: &ClusterMetadata| {
            Vec::from_iter(state.topics["t"].partitions.iter().map(|it| it.leader))
        };
        let before = leaders(&state);
        start(&mut state, 3);
        assert!(plan(&state, 3).is_none());
        assert_eq!(leaders(&state), before);
        let partitions = &state.topics["t"].partitions;
        for partition in partitions {
            let zones = BTreeSet::from_iter(partition.isr.iter().map(|broker| broker % 3));
            assert_eq!((partition.replicas.len(), zones.len()), (3, 3));
        }
        for broker in 0..6 {
            let hosted = partitions.iter().filter(|it| it.replicas.contains(&broker));
            assert!((2..=4).contains(&hosted.count()), "{partitions:?}");
        }
    }

    #[test]
    fn a_factor_below_min_isr_is_refused_until_that_is_lowered() {
        let mut state = state(3, 3, 2);
        let reason = plan(&state, 1).unwrap().commands.unwrap_err();
        assert!(reason.contains("min.insync.replicas: \"1\""), "{reason}");
        state.apply(Command::AlterTopic(AlterTopic {
            topic: 7,
            min_isr: 1,
            ..AlterTopic::default()
        }));
        assert_eq!(start(&mut state, 1), 6);
        assert!(plan(&state, 1).is_none());
    }

    #[test]
    fn moves_wait_for_missing_brokers_and_for_replicas_that_are_out_of_sync() {
        for (before, after) in [(3, 2), (2, 3)] {
            let mut state = state(3, before, 2);
            assert_eq!(start(&mut state, 4), 0);
            let presence = BrokerSession {
                broker: 2,
                session: 1,
            };
            state.apply(Command::Fence(presence.clone()));
            assert_eq!(start(&mut state, after), 0);
            state.apply(Command::Unfence(presence));
            (0..6).for_each(|index| sync_all(&mut state, index));
            assert_eq!(start(&mut state, after), 6);
        }
    }

    #[test]
    fn moves_are_limited_in_number_and_by_the_room_on_the_brokers() {
        let mut state = state(3, 1, 1);
        let refused = ReplicationPlanner::new(&state, 2).plan(&state.topics["t"], 2);
        let reason = refused.unwrap().commands.unwrap_err();
        assert!(reason.contains("partitionsPerBroker"), "{reason}");
        state.apply(Command::AddPartitions(AddPartitions {
            topic: 7,
            partitions: 50,
            max_partitions_per_broker: 100,
            validate_only: false,
        }));
        assert_eq!(start(&mut state, 2), MAX_MOVES);
        sync_all(&mut state, 0);
        assert_eq!(start(&mut state, 2), 1);
    }

    #[test]
    fn a_scale_down_is_no_difference_and_a_declared_factor_outlasts_the_next_scale_up() {
        let mut state = state(5, 3, 2);
        let resize = |generation, brokers| {
            Command::Resize(TargetSize {
                generation,
                brokers,
            })
        };
        state.apply(resize(1, 3));
        assert!(state.reassigning_partitions() > 0 && plan(&state, 3).is_none());

        let mut state = super::super::tests::state(5, 5, 2);
        state.apply(resize(1, 3));
        assert_eq!(start(&mut state, 3), 1);
        state.apply(resize(2, 6));
        state.apply(register(5, 0, 1, 1));
        assert!(plan(&state, 3).is_none());
    }
}
