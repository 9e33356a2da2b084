//! Preferred leader election, which balances leadership across brokers. Leadership returns to a partition's first replica once
//! the cluster is stable.

use super::{ClusterMetadata, Elect, PartitionState};

impl ClusterMetadata {
    /// Whether all replicas are in sync. Leaderless partitions do not count: they may stay offline until an administrator acts.
    pub fn is_fully_replicated(&self) -> bool {
        let topics = self.topics.values();
        let mut partitions = topics.flat_map(|topic| &topic.partitions);
        partitions.all(|partition_state| {
            let mut replicas = partition_state.replicas.iter();
            partition_state.leader == PartitionState::NO_LEADER
                || replicas.all(|one| partition_state.isr.contains(one))
        })
    }

    /// A limited number of partitions that are not led by their preferred replica. Empty while any partition is under-replicated:
    /// a follower that catches up needs its leader, and leadership would soon move again.
    pub fn imbalanced_partitions(&self, max: usize) -> Vec<Elect> {
        if !self.is_fully_replicated() {
            return Vec::new();
        }
        let partitions = self.topics.values().flat_map(|topic| {
            let partitions = (0..).zip(&topic.partitions);
            partitions.map(|(index, partition_state)| (topic.id, index, partition_state))
        });
        let led = partitions.filter(|(_, _, one)| one.leader != PartitionState::NO_LEADER);
        let imbalanced = led.filter(|(_, _, one)| one.replicas.first() != Some(&one.leader));
        let imbalanced = imbalanced.map(|(topic, index, _)| Elect { topic, index });
        imbalanced.take(max).collect()
    }
}

#[cfg(test)]
mod tests {
    use quorate_kafka::ErrorCode;

    use super::super::tests::{register, state, sync_all};
    use super::super::{BrokerSession, Command, CreateTopic, Elect, PartitionState};

    #[test]
    fn a_leaderless_partition_does_not_stop_preferred_elections() {
        let mut state = state(3, 3, 2);
        state.apply(Command::CreateTopic(CreateTopic {
            id: 8,
            name: "single".into(),
            partitions: 1,
            replicas: 1,
            max_partitions_per_broker: 100,
            ..CreateTopic::default()
        }));
        let broker = state.topics["single"].partitions[0].leader;
        // It returns with an empty volume.
        state.apply(register(broker, 1, 2, 2));
        assert_eq!(
            state.topics["single"].partitions[0].leader,
            PartitionState::NO_LEADER
        );
        (0..6).for_each(|index| sync_all(&mut state, index));
        let topics: Vec<_> = state
            .imbalanced_partitions(9)
            .iter()
            .map(|one| one.topic)
            .collect();
        assert_eq!(topics, [7, 7]);

        let unclean = Command::ElectUnclean(Elect { topic: 8, index: 0 });
        let offline = |state: &super::ClusterMetadata| -> usize {
            (0..3)
                .map(|id| state.partitions_without_live_replica(id))
                .sum()
        };
        assert_eq!(offline(&state), 0);
        state.apply(Command::Fence(BrokerSession { broker, session: 2 }));
        assert_eq!(offline(&state), 1);
        assert_eq!(
            state.apply(unclean).error,
            ErrorCode::ELIGIBLE_LEADERS_NOT_AVAILABLE
        );
    }

    #[test]
    fn preferred_elections_wait_until_no_partition_is_under_replicated() {
        let mut state = state(3, 3, 2);
        assert_eq!(
            (state.is_fully_replicated(), state.imbalanced_partitions(9)),
            (true, vec![])
        );
        let presence = BrokerSession {
            broker: 0,
            session: 1,
        };
        state.apply(Command::Fence(presence.clone()));
        assert_eq!(
            (state.is_fully_replicated(), state.imbalanced_partitions(9)),
            (false, vec![])
        );
        state.apply(Command::Unfence(presence));
        (0..5).for_each(|index| sync_all(&mut state, index));
        assert_eq!(
            state.imbalanced_partitions(9),
            [],
            "one partition is under-replicated"
        );
        sync_all(&mut state, 5);
        let imbalanced = state.imbalanced_partitions(9);
        assert_eq!(
            imbalanced.len(),
            2,
            "it is the preferred leader of two partitions"
        );
        assert_eq!(state.imbalanced_partitions(1), imbalanced[..1]);
        for elect in imbalanced {
            state.apply(Command::ElectPreferred(elect));
        }
        let partitions = &state.topics["t"].partitions;
        assert!(partitions.iter().all(|one| one.replicas[0] == one.leader));
        assert_eq!(
            (state.is_fully_replicated(), state.imbalanced_partitions(9)),
            (true, vec![])
        );
    }
}
