//! Partition reassignment for scaling. A scale-down removes the brokers with the highest ids, after their replicas have been
//! reassigned.

use quorate_kafka::ErrorCode;

use super::apply::{NOTHING, Outcome, refuse};
use super::{Keepers, State};

quorate_kafka::message! {
    /// The target broker count.
    struct Size {
        /// Rises with every request, so that a stale one is ignored.
        generation: i64,
        /// Brokers with a lower id stay. 0 means unset: all stay.
        brokers: i32,
    }
}

impl Size {
    /// Whether a broker stays.
    pub fn keeps(&self, broker: i32) -> bool {
        self.brokers == 0 || broker < self.brokers
    }
}

impl State {
    pub(super) fn resize(&mut self, size: Size) -> Result<i64, Outcome> {
        if size.generation <= self.size.generation {
            return NOTHING;
        }
        if size.brokers < 1 {
            let why = "the broker count must be at least 1".into();
            return refuse(ErrorCode::INVALID_REQUEST, why);
        }
        self.size = size;
        self.spread();
        let topics: Vec<_> = self.topics.values().map(|topic| topic.id).collect();
        topics.into_iter().for_each(|topic| self.release(topic));
        Ok(0)
    }

    /// The number of brokers still required: those with higher ids host no replica.
    pub fn needed(&self) -> i32 {
        let topics = self.topics.values();
        let keepers = topics.flat_map(|topic| &topic.partitions);
        let highest = keepers.flat_map(|keepers| &keepers.replicas).max();
        highest
            .map_or(0, |highest| highest + 1)
            .max(self.size.brokers)
    }

    /// The number of partitions that still have a replica on a broker being removed.
    pub fn moving(&self) -> usize {
        let topics = self.topics.values();
        let keepers = topics.flat_map(|topic| &topic.partitions);
        let goes = |broker: &i32| !self.size.keeps(*broker);
        keepers
            .filter(|keepers| keepers.replicas.iter().any(goes))
            .count()
    }

    /// Starts reassignments: adds replicas to partitions that have too few on the remaining brokers. That covers topics created
    /// in a smaller cluster and replicas on brokers being removed.
    pub(super) fn spread(&mut self) {
        let mut loads = self.loads();
        let all = loads.len();
        let mut grown = Vec::new();
        for topic in self.topics.values() {
            let wanted = (topic.replicas as usize).min(all);
            for (keepers, index) in topic.partitions.iter().zip(0..) {
                let (staying, going) = split(keepers, &self.size);
                if staying.len() < wanted {
                    let chosen = self.choose(staying, wanted, usize::MAX, &mut loads);
                    let replicas = chosen.map(|chosen| [chosen, going].concat());
                    grown.push((topic.id, index, replicas));
                }
            }
        }
        for (topic, index, replicas) in grown {
            if let (Some((keepers, _)), Some(replicas)) = (self.keepers_mut(topic, index), replicas)
            {
                keepers.replicas = replicas;
                keepers.revision += 1;
            }
        }
    }

    /// Completes a topic's reassignments: drops the departing replicas of each partition whose target replicas are all in the
    /// ISR.
    pub(super) fn release(&mut self, topic: u128) {
        let (size, all) = (self.size.clone(), self.loads().len());
        let mut topics = self.topics.values_mut();
        let Some(topic) = topics.find(|known| known.id == topic) else {
            return;
        };
        let wanted = (topic.replicas as usize).min(all);
        let mut is_released = false;
        for keepers in &mut topic.partitions {
            let (staying, going) = split(keepers, &size);
            let have_all = staying.iter().all(|one| keepers.in_sync.contains(one));
            if going.is_empty() || staying.len() < wanted || !have_all {
                continue;
            }
            // `min.insync.replicas` cannot exceed the remaining replicas.
            topic.least_in_sync = topic.least_in_sync.min(staying.len() as i32);
            keepers.replicas = staying;
            going.into_iter().for_each(|broker| keepers.lose(broker));
            keepers.revision += 1;
            is_released = true;
        }
        if is_released {
            self.settle();
        }
    }
}

/// Splits the replicas into those that stay and those being removed.
fn split(keepers: &Keepers, size: &Size) -> (Vec<i32>, Vec<i32>) {
    let replicas = keepers.replicas.iter().copied();
    replicas.partition(|broker| size.keeps(*broker))
}

#[cfg(test)]
mod tests {
    use super::super::tests::{first, register, state, sync_all};
    use super::super::{Command, Outcome};
    use super::*;

    fn resize(state: &mut State, generation: i64, brokers: i32) -> Outcome {
        let size = Size {
            generation,
            brokers,
        };
        state.apply(Command::Resize(size))
    }

    #[test]
    fn who_goes_keeps_everything_until_others_have_it() {
        let mut state = state(5, 3, 2);
        assert_eq!((state.needed(), state.moving()), (5, 0));
        resize(&mut state, 1, 3);
        let moving = state.moving();
        assert!(moving > 0 && state.needed() == 5);
        let keepers = &state.topics["t"].partitions;
        assert!(
            keepers
                .iter()
                .all(|one| (0..3).all(|b| one.replicas.contains(&b)))
        );
        assert!(keepers.iter().all(|one| one.in_sync.len() >= 3));
        for index in 0..6 {
            sync_all(&mut state, index);
            let keepers = &state.topics["t"].partitions[index as usize];
            assert_eq!(keepers.in_sync, [0, 1, 2].into());
            assert!((0..3).contains(&keepers.leader), "{keepers:?}");
        }
        assert_eq!((state.needed(), state.moving()), (3, 0));
        assert_eq!(resize(&mut state, 1, 5), Outcome::default());
        assert_eq!(state.size.brokers, 3, "the generation is stale");
        state.apply(register(4, 1, 2, 9));
        assert_eq!(first(&state).1, [0, 1, 2]);
    }

    #[test]
    fn a_topic_that_demands_more_than_there_are_is_content_with_all() {
        let mut state = state(5, 5, 4);
        resize(&mut state, 1, 3);
        let topic = &state.topics["t"];
        assert_eq!(topic.least_in_sync, 3);
        assert!(topic.partitions.iter().all(|one| one.replicas.len() == 3));
        assert_eq!(state.needed(), 3);
    }
}
