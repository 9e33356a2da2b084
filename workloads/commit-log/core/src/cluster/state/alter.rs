//! CommitLog metadata commands that change an existing topic: configs, partition count and leader elections.

use quorate_kafka::ErrorCode;
use quorate_kafka::apis::ConfigEntry;

use super::outcome::{NO_CHANGE, Outcome, refuse};
use super::{ClusterMetadata, PartitionState};

quorate_kafka::message! {
    /// Changes a topic's configs.
    struct AlterTopic {
        /// The topic id.
        topic: u128,
        /// The configs to change. One without a value is reset to its default.
        settings: Vec<ConfigEntry>,
        /// Whether all other configs are reset.
        replaces: bool,
        /// The new `min.insync.replicas`; 0 leaves it unchanged.
        min_isr: i32,
    }

    /// Adds partitions to a topic.
    struct AddPartitions {
        /// The topic id.
        topic: u128,
        /// The new total partition count.
        partitions: i32,
        /// The limit on replicas per broker.
        max_partitions_per_broker: i32,
        /// Validate without applying.
        validate_only: bool,
    }

    /// The partition of a leader election.
    struct Elect {
        /// The topic id.
        topic: u128,
        /// The partition index.
        index: i32,
    }
}

impl AlterTopic {
    /// The configs that result from applying this change to `settings`.
    pub fn applied(&self, settings: &[ConfigEntry]) -> Vec<ConfigEntry> {
        let is_changed = |one: &&ConfigEntry| self.settings.iter().any(|new| new.name == one.name);
        let kept = settings
            .iter()
            .filter(|one| !self.replaces && !is_changed(one));
        let new = self.settings.iter().filter(|new| new.value.is_some());
        kept.chain(new).cloned().collect()
    }
}

impl ClusterMetadata {
    pub(super) fn alter(&mut self, alter: &AlterTopic) -> Result<i64, Outcome> {
        let mut topics = self.topics.values_mut();
        let Some(topic) = topics.find(|known| known.id == alter.topic) else {
            return no_topic();
        };
        topic.settings = alter.applied(&topic.settings);
        if alter.min_isr > 0 {
            topic.target_min_isr = alter.min_isr.clamp(1, topic.replicas);
            topic.min_isr = topic.min_isr.min(topic.target_min_isr);
        }
        // Brokers apply a partition's state only if its revision has changed.
        topic
            .partitions
            .iter_mut()
            .for_each(|one| one.revision += 1);
        topic.raise_min_isr();
        self.elect_leaders();
        Ok(0)
    }

    pub(super) fn add_partitions(
        &mut self,
        grow: &AddPartitions,
        assigned: Option<&[Vec<i32>]>,
    ) -> Result<i64, Outcome> {
        let topic = self.topics.values().find(|known| known.id == grow.topic);
        let Some(topic) = topic else {
            return no_topic();
        };
        let more = (grow.partitions.max(0) as usize).saturating_sub(topic.partitions.len());
        if more == 0 {
            return NO_CHANGE;
        }
        let replicas = (topic.replicas as usize).min(self.loads().len());
        if let Some(assigned) = assigned {
            self.check_assignment(assigned, more, replicas)?;
        }
        let max = grow.max_partitions_per_broker;
        let Some(placed) = self.place(more, replicas, max as usize, assigned) else {
            return super::outcome::refuse_at_partition_limit(max);
        };
        if grow.validate_only {
            return NO_CHANGE;
        }
        let mut topics = self.topics.values_mut();
        if let Some(topic) = topics.find(|known| known.id == grow.topic) {
            topic.partitions.extend(placed);
        }
        self.elect_leaders();
        Ok(0)
    }

    pub(super) fn elect_preferred(&mut self, elect: &Elect) -> Result<i64, Outcome> {
        let live = self.brokers.iter().filter(|(_, member)| !member.is_fenced);
        let live: Vec<_> = live.map(|(broker, _)| *broker).collect();
        let Some((partition_state, _)) = self.partition_mut(elect.topic, elect.index) else {
            return no_topic();
        };
        let first = partition_state.replicas.first().copied();
        let first = first.unwrap_or(PartitionState::NO_LEADER);
        if partition_state.leader == first {
            return refuse(
                ErrorCode::ELECTION_NOT_NEEDED,
                format!("broker {first} is already the leader"),
            );
        }
        if !partition_state.isr.contains(&first) || !live.contains(&first) {
            let reason = format!("broker {first} is fenced or not in the ISR");
            return refuse(ErrorCode::PREFERRED_LEADER_NOT_AVAILABLE, reason);
        }
        partition_state.revoke_leadership(partition_state.leader);
        self.elect_leaders();
        Ok(0)
    }

    /// Elects the live replica with the longest known log. Its log becomes the truth: the others truncate to it when they return.
    pub(super) fn elect_unclean(&mut self, elect: &Elect) -> Result<i64, Outcome> {
        let live = self.brokers.iter().filter(|(_, member)| !member.is_fenced);
        let live: Vec<_> = live.map(|(broker, _)| *broker).collect();
        let Some((partition_state, _)) = self.partition_mut(elect.topic, elect.index) else {
            return no_topic();
        };
        if partition_state.leader != PartitionState::NO_LEADER {
            let reason = format!("broker {} leads the partition", partition_state.leader);
            return refuse(ErrorCode::ELECTION_NOT_NEEDED, reason);
        }
        let replicas = partition_state.replicas.iter().copied();
        let mut candidates = replicas.filter(|one| live.contains(one));
        let reported = |broker| Some((broker, partition_state.unverified.get(&broker)?));
        let longest = super::LogEnd::longest(candidates.clone().filter_map(reported));
        let Some(leader) = longest.or_else(|| candidates.next()) else {
            let reason = "no replica of the partition is alive".into();
            return refuse(ErrorCode::ELIGIBLE_LEADERS_NOT_AVAILABLE, reason);
        };
        partition_state.isr = [leader].into();
        partition_state.elr.clear();
        partition_state.unverified.clear();
        self.elect_leaders();
        Ok(0)
    }
}

fn no_topic() -> Result<i64, Outcome> {
    refuse(
        ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
        "the topic does not exist".into(),
    )
}

#[cfg(test)]
mod tests {
    use super::super::tests::{first_partition, state, sync_all};
    use super::super::{BrokerSession, Command};
    use super::*;

    fn set(name: &str, value: Option<&str>) -> ConfigEntry {
        ConfigEntry {
            name: name.into(),
            value: value.map(Into::into),
        }
    }

    #[test]
    fn unnamed_configs_are_kept_unless_all_are_replaced() {
        let before = [set("a", Some("1")), set("b", Some("2"))];
        let mut alter = AlterTopic {
            settings: vec![set("b", None), set("c", Some("3"))],
            ..AlterTopic::default()
        };
        let after = [set("a", Some("1")), set("c", Some("3"))];
        assert_eq!(alter.applied(&before), after);
        alter.replaces = true;
        assert_eq!(alter.applied(&before), after[1..]);
    }

    #[test]
    fn min_isr_drops_at_once_and_rises_when_the_isr_allows() {
        let mut state = state(3, 3, 2);
        let alter = |state: &mut ClusterMetadata, min_isr| {
            let revision = state.topics["t"].partitions[0].revision;
            let alter = AlterTopic {
                topic: 7,
                min_isr,
                ..AlterTopic::default()
            };
            assert_eq!(state.apply(Command::AlterTopic(alter)), Outcome::default());
            let topic = &state.topics["t"];
            assert!(
                topic.partitions[0].revision > revision,
                "leaders must see a new revision"
            );
            topic.min_isr
        };
        for broker in 1..3 {
            let presence = BrokerSession { broker, session: 1 };
            state.apply(Command::Fence(presence));
        }
        assert_eq!(first_partition(&state).1, [0]);
        assert!(!first_partition(&state).2.is_empty());
        assert_eq!(alter(&mut state, 1), 1);
        let partition_state = &state.topics["t"].partitions[0];
        assert!(
            partition_state.has_candidates_outside_isr(1),
            "the leader must clear the ELR before it acknowledges anything"
        );
        assert_eq!(alter(&mut state, 2), 1, "raising it now would block writes");
        for broker in 1..3 {
            let presence = BrokerSession { broker, session: 1 };
            state.apply(Command::Unfence(presence));
        }
        (0..6).for_each(|index| sync_all(&mut state, index));
        assert_eq!(state.topics["t"].min_isr, 2);
    }

    #[test]
    fn adding_partitions_elects_leaders_and_is_idempotent() {
        let mut state = state(3, 3, 2);
        let grow = |partitions, max_partitions_per_broker| {
            Command::AddPartitions(AddPartitions {
                topic: 7,
                partitions,
                max_partitions_per_broker,
                validate_only: false,
            })
        };
        let refused = state.apply(grow(9, 8));
        assert_eq!(refused.error, ErrorCode::INVALID_PARTITIONS);
        for _ in 0..2 {
            assert_eq!(state.apply(grow(9, 9)), Outcome::default());
            let partitions = &state.topics["t"].partitions;
            assert_eq!(partitions.len(), 9);
            assert!(
                partitions
                    .iter()
                    .all(|one| one.leader != PartitionState::NO_LEADER)
            );
        }
    }

    #[test]
    fn a_preferred_election_needs_the_replica_in_the_isr() {
        let mut state = state(3, 3, 2);
        let (leader, ..) = first_partition(&state);
        let presence = BrokerSession {
            broker: leader,
            session: 1,
        };
        let elect = || Command::ElectPreferred(Elect { topic: 7, index: 0 });
        assert_eq!(state.apply(elect()).error, ErrorCode::ELECTION_NOT_NEEDED);
        state.apply(Command::Fence(presence.clone()));
        assert_ne!(first_partition(&state).0, leader);
        state.apply(Command::Unfence(presence));
        let refused = state.apply(elect());
        assert_eq!(refused.error, ErrorCode::PREFERRED_LEADER_NOT_AVAILABLE);
        sync_all(&mut state, 0);
        assert_eq!(state.apply(elect()), Outcome::default());
        assert_eq!(first_partition(&state).0, leader);
    }
}
