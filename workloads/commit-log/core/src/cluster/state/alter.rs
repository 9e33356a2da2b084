//! Commands that change an existing topic: configs, partition count and leader elections.

use quorate_kafka::ErrorCode;
use quorate_kafka::apis::NewSetting;

use super::apply::{NOTHING, Outcome, refuse};
use super::{Keepers, State};

quorate_kafka::message! {
    /// Changes a topic's configs.
    struct Alter {
        /// The topic id.
        topic: u128,
        /// The configs to change. One without a value is reset to its default.
        settings: Vec<NewSetting>,
        /// Whether all other configs are reset.
        replaces: bool,
        /// The new `min.insync.replicas`; 0 leaves it unchanged.
        least_in_sync: i32,
    }

    /// Adds partitions to a topic.
    struct Grow {
        /// The topic id.
        topic: u128,
        /// The new total partition count.
        partitions: i32,
        /// The limit on replicas per broker.
        most_on_broker: i32,
        /// Validate without applying.
        only_validates: bool,
    }

    /// The partition of a leader election.
    struct Elect {
        /// The topic id.
        topic: u128,
        /// The partition index.
        index: i32,
    }
}

impl Alter {
    /// The configs that result from applying this change to `settings`.
    pub fn applied(&self, settings: &[NewSetting]) -> Vec<NewSetting> {
        let is_changed = |one: &&NewSetting| self.settings.iter().any(|new| new.name == one.name);
        let kept = settings
            .iter()
            .filter(|one| !self.replaces && !is_changed(one));
        let new = self.settings.iter().filter(|new| new.value.is_some());
        kept.chain(new).cloned().collect()
    }
}

impl State {
    pub(super) fn alter(&mut self, alter: &Alter) -> Result<i64, Outcome> {
        let mut topics = self.topics.values_mut();
        let Some(topic) = topics.find(|known| known.id == alter.topic) else {
            return no_topic();
        };
        topic.settings = alter.applied(&topic.settings);
        if alter.least_in_sync > 0 {
            topic.wanted_in_sync = alter.least_in_sync.clamp(1, topic.replicas);
            topic.least_in_sync = topic.least_in_sync.min(topic.wanted_in_sync);
        }
        // Brokers apply a partition's state only if its revision has changed.
        topic
            .partitions
            .iter_mut()
            .for_each(|one| one.revision += 1);
        topic.demand();
        self.settle();
        Ok(0)
    }

    pub(super) fn grow(&mut self, grow: &Grow) -> Result<i64, Outcome> {
        let topic = self.topics.values().find(|known| known.id == grow.topic);
        let Some(topic) = topic else {
            return no_topic();
        };
        let more = (grow.partitions.max(0) as usize).saturating_sub(topic.partitions.len());
        if more == 0 {
            return NOTHING;
        }
        let replicas = (topic.replicas as usize).min(self.loads().len());
        let most = grow.most_on_broker;
        let Some(placed) = self.place(more, replicas, most as usize) else {
            let why = format!("a broker can host at most {most} partitions");
            return refuse(ErrorCode::INVALID_PARTITIONS, why);
        };
        if grow.only_validates {
            return NOTHING;
        }
        let mut topics = self.topics.values_mut();
        if let Some(topic) = topics.find(|known| known.id == grow.topic) {
            topic.partitions.extend(placed);
        }
        self.settle();
        Ok(0)
    }

    pub(super) fn elect(&mut self, elect: &Elect) -> Result<i64, Outcome> {
        let live = self.brokers.iter().filter(|(_, member)| !member.is_fenced);
        let live: Vec<_> = live.map(|(broker, _)| *broker).collect();
        let Some((keepers, _)) = self.keepers_mut(elect.topic, elect.index) else {
            return no_topic();
        };
        let first = keepers.replicas.first().copied();
        let first = first.unwrap_or(Keepers::NOBODY);
        if keepers.leader == first {
            return refuse(ErrorCode::ELECTION_NOT_NEEDED, format!("broker {first} is already the leader"));
        }
        if !keepers.in_sync.contains(&first) || !live.contains(&first) {
            let why = format!("broker {first} is fenced or not in the ISR");
            return refuse(ErrorCode::PREFERRED_LEADER_NOT_AVAILABLE, why);
        }
        keepers.abdicate(keepers.leader);
        self.settle();
        Ok(0)
    }

    /// Elects the live replica with the longest known log. Its log becomes the truth: the others truncate to it when they return.
    pub(super) fn elect_unclean(&mut self, elect: &Elect) -> Result<i64, Outcome> {
        let live = self.brokers.iter().filter(|(_, member)| !member.is_fenced);
        let live: Vec<_> = live.map(|(broker, _)| *broker).collect();
        let Some((keepers, _)) = self.keepers_mut(elect.topic, elect.index) else {
            return no_topic();
        };
        if keepers.leader != Keepers::NOBODY {
            let why = format!("broker {} leads the partition", keepers.leader);
            return refuse(ErrorCode::ELECTION_NOT_NEEDED, why);
        }
        // Reversed, so that the earlier replica wins a tie.
        let candidates = keepers
            .replicas
            .iter()
            .rev()
            .filter(|one| live.contains(one));
        let extent = |broker: &&i32| {
            keepers
                .unproven
                .get(*broker)
                .map(|one| (one.last_epoch, one.end))
        };
        let Some(leader) = candidates.max_by_key(extent).copied() else {
            let why = "no replica of the partition is alive".into();
            return refuse(ErrorCode::ELIGIBLE_LEADERS_NOT_AVAILABLE, why);
        };
        keepers.in_sync = [leader].into();
        keepers.stand_by.clear();
        keepers.unproven.clear();
        self.settle();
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
    use super::super::tests::{first, state, sync_all};
    use super::super::{Command, Presence};
    use super::*;

    fn set(name: &str, value: Option<&str>) -> NewSetting {
        NewSetting {
            name: name.into(),
            value: value.map(Into::into),
        }
    }

    #[test]
    fn what_is_not_named_stays_unless_all_is_replaced() {
        let before = [set("a", Some("1")), set("b", Some("2"))];
        let mut alter = Alter {
            settings: vec![set("b", None), set("c", Some("3"))],
            ..Alter::default()
        };
        let after = [set("a", Some("1")), set("c", Some("3"))];
        assert_eq!(alter.applied(&before), after);
        alter.replaces = true;
        assert_eq!(alter.applied(&before), after[1..]);
    }

    #[test]
    fn fewer_in_sync_are_enough_at_once_and_more_as_soon_as_there_are_as_many() {
        let mut state = state(3, 3, 2);
        let alter = |state: &mut State, least_in_sync| {
            let revision = state.topics["t"].partitions[0].revision;
            let alter = Alter {
                topic: 7,
                least_in_sync,
                ..Alter::default()
            };
            assert_eq!(state.apply(Command::Alter(alter)), Outcome::default());
            let topic = &state.topics["t"];
            assert!(
                topic.partitions[0].revision > revision,
                "leaders must see a new revision"
            );
            topic.least_in_sync
        };
        for broker in 1..3 {
            let presence = Presence { broker, session: 1 };
            state.apply(Command::Fence(presence));
        }
        assert_eq!(first(&state).1, [0]);
        assert!(!first(&state).2.is_empty());
        assert_eq!(alter(&mut state, 1), 1);
        let keepers = &state.topics["t"].partitions[0];
        assert!(
            keepers.has_rivals(1),
            "the leader must clear the ELR before it acknowledges anything"
        );
        assert_eq!(alter(&mut state, 2), 1, "raising it now would block writes");
        for broker in 1..3 {
            let presence = Presence { broker, session: 1 };
            state.apply(Command::Return(presence));
        }
        (0..6).for_each(|index| sync_all(&mut state, index));
        assert_eq!(state.topics["t"].least_in_sync, 2);
    }

    #[test]
    fn a_topic_grows_by_partitions_that_have_leaders_and_asking_twice_changes_nothing() {
        let mut state = state(3, 3, 2);
        let grow = |partitions, most_on_broker| {
            Command::Grow(Grow {
                topic: 7,
                partitions,
                most_on_broker,
                only_validates: false,
            })
        };
        let refused = state.apply(grow(9, 8));
        assert_eq!(refused.error, ErrorCode::INVALID_PARTITIONS);
        for _ in 0..2 {
            assert_eq!(state.apply(grow(9, 9)), Outcome::default());
            let partitions = &state.topics["t"].partitions;
            assert_eq!(partitions.len(), 9);
            assert!(partitions.iter().all(|one| one.leader != Keepers::NOBODY));
        }
    }

    #[test]
    fn the_first_replica_leads_again_when_it_has_everything() {
        let mut state = state(3, 3, 2);
        let (leader, ..) = first(&state);
        let presence = Presence {
            broker: leader,
            session: 1,
        };
        let elect = || Command::Elect(Elect { topic: 7, index: 0 });
        assert_eq!(state.apply(elect()).error, ErrorCode::ELECTION_NOT_NEEDED);
        state.apply(Command::Fence(presence.clone()));
        assert_ne!(first(&state).0, leader);
        state.apply(Command::Return(presence));
        let refused = state.apply(elect());
        assert_eq!(refused.error, ErrorCode::PREFERRED_LEADER_NOT_AVAILABLE);
        sync_all(&mut state, 0);
        assert_eq!(state.apply(elect()), Outcome::default());
        assert_eq!(first(&state).0, leader);
    }
}
