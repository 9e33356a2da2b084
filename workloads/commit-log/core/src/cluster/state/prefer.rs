//! Preferred leader election, which balances leadership across brokers. Leadership returns to a partition's first replica once
//! the cluster is stable.

use super::{Elect, Keepers, State};

impl State {
    /// Whether all replicas are in sync. Leaderless partitions do not count: they may stay offline until an operator acts.
    pub fn is_whole(&self) -> bool {
        let topics = self.topics.values();
        let mut partitions = topics.flat_map(|topic| &topic.partitions);
        partitions.all(|keepers| {
            let mut replicas = keepers.replicas.iter();
            keepers.leader == Keepers::NOBODY || replicas.all(|one| keepers.in_sync.contains(one))
        })
    }

    /// A limited number of partitions that are not led by their preferred replica. Empty while any partition is under-replicated:
    /// a follower that catches up needs its leader, and leadership would soon move again.
    pub fn astray(&self, most: usize) -> Vec<Elect> {
        if !self.is_whole() {
            return Vec::new();
        }
        let partitions = self.topics.values().flat_map(|topic| {
            let partitions = (0..).zip(&topic.partitions);
            partitions.map(|(index, keepers)| (topic.id, index, keepers))
        });
        let led = partitions.filter(|(_, _, one)| one.leader != Keepers::NOBODY);
        let astray = led.filter(|(_, _, one)| one.replicas.first() != Some(&one.leader));
        let astray = astray.map(|(topic, index, _)| Elect { topic, index });
        astray.take(most).collect()
    }
}

#[cfg(test)]
mod tests {
    use quorate_kafka::ErrorCode;

    use super::super::tests::{register, state, sync_all};
    use super::super::{Command, Create, Elect, Keepers, Presence};

    #[test]
    fn a_leaderless_partition_does_not_stop_preferred_elections() {
        let mut state = state(3, 3, 2);
        state.apply(Command::Create(Create {
            id: 8,
            name: "single".into(),
            partitions: 1,
            replicas: 1,
            most_on_broker: 100,
            ..Create::default()
        }));
        let broker = state.topics["single"].partitions[0].leader;
        // It returns with an empty volume.
        state.apply(register(broker, 1, 2, 2));
        assert_eq!(state.topics["single"].partitions[0].leader, Keepers::NOBODY);
        (0..6).for_each(|index| sync_all(&mut state, index));
        let topics: Vec<_> = state.astray(9).iter().map(|one| one.topic).collect();
        assert_eq!(topics, [7, 7]);

        let unclean = Command::ElectUnclean(Elect { topic: 8, index: 0 });
        assert_eq!(unclean.level(), 4);
        state.apply(Command::Fence(Presence { broker, session: 2 }));
        assert_eq!(
            state.apply(unclean).error,
            ErrorCode::ELIGIBLE_LEADERS_NOT_AVAILABLE
        );
    }

    #[test]
    fn leaders_are_put_back_when_everybody_has_everything_and_not_before() {
        let mut state = state(3, 3, 2);
        assert_eq!((state.is_whole(), state.astray(9)), (true, vec![]));
        let presence = Presence {
            broker: 0,
            session: 1,
        };
        state.apply(Command::Fence(presence.clone()));
        assert_eq!((state.is_whole(), state.astray(9)), (false, vec![]));
        state.apply(Command::Return(presence));
        (0..5).for_each(|index| sync_all(&mut state, index));
        assert_eq!(state.astray(9), [], "one partition is under-replicated");
        sync_all(&mut state, 5);
        let astray = state.astray(9);
        assert_eq!(astray.len(), 2, "it is the preferred leader of two partitions");
        assert_eq!(state.astray(1), astray[..1]);
        for elect in astray {
            state.apply(Command::Elect(elect));
        }
        let partitions = &state.topics["t"].partitions;
        assert!(partitions.iter().all(|one| one.replicas[0] == one.leader));
        assert_eq!((state.is_whole(), state.astray(9)), (true, vec![]));
    }
}
