//! Partition reassignment when a CommitLog is scaled. A scale-down removes the brokers with the highest ids, after their replicas
//! have been reassigned.

use quorate_kafka::ErrorCode;

use super::outcome::{NO_CHANGE, Outcome, refuse};
use super::{ClusterMetadata, PartitionState};

quorate_kafka::message! {
    /// The target broker count.
    struct TargetSize {
        /// Rises with every request, so that a stale one is ignored.
        generation: i64,
        /// Brokers with a lower id stay. 0 means unset: all stay.
        brokers: i32,
    }
}

impl TargetSize {
    /// Whether a broker stays.
    pub fn includes(&self, broker: i32) -> bool {
        self.brokers == 0 || broker < self.brokers
    }
}

impl ClusterMetadata {
    pub(super) fn resize(&mut self, size: TargetSize) -> Result<i64, Outcome> {
        if size.generation <= self.size.generation {
            return NO_CHANGE;
        }
        if size.brokers < 1 {
            let reason = "the broker count must be at least 1".into();
            return refuse(ErrorCode::INVALID_REQUEST, reason);
        }
        self.size = size;
        // A move to a departing broker ends where it is, and the departing replicas are then replaced like any others.
        for state in self
            .topics
            .values_mut()
            .flat_map(|topic| &mut topic.partitions)
        {
            if !state.target.iter().all(|one| self.size.includes(*one)) {
                state.set_replicas(state.replicas.clone());
            }
        }
        self.start_reassignments();
        let topics: Vec<_> = self.topics.values().map(|topic| topic.id).collect();
        topics
            .into_iter()
            .for_each(|topic| self.complete_reassignments(topic));
        Ok(0)
    }

    /// The number of brokers still required: those with higher ids host no replica.
    pub fn required_brokers(&self) -> i32 {
        let topics = self.topics.values();
        let partition_state = topics.flat_map(|topic| &topic.partitions);
        let highest = partition_state
            .flat_map(|partition_state| &partition_state.replicas)
            .max();
        highest
            .map_or(0, |highest| highest + 1)
            .max(self.size.brokers)
    }

    /// The number of partitions that still have a replica on a broker being removed.
    pub fn reassigning_partitions(&self) -> usize {
        let topics = self.topics.values();
        let partition_state = topics.flat_map(|topic| &topic.partitions);
        let is_leaving = |broker: &i32| !self.size.includes(*broker);
        partition_state
            .filter(|partition_state| partition_state.replicas.iter().any(is_leaving))
            .count()
    }

    /// Starts reassignments: adds replicas to partitions that have too few on the remaining brokers. That covers topics created
    /// in a smaller cluster and replicas on brokers being removed.
    pub(super) fn start_reassignments(&mut self) {
        let mut loads = self.loads();
        let all = loads.len();
        let mut grown = Vec::new();
        for topic in self.topics.values() {
            let wanted = (topic.replicas as usize).min(all);
            for (partition_state, index) in topic.partitions.iter().zip(0..) {
                let (staying, going) = split(partition_state, &self.size);
                if staying.len() < wanted && partition_state.target.is_empty() {
                    let chosen = self.choose_replicas(staying, wanted, usize::MAX, &mut loads);
                    let replicas = chosen.map(|chosen| [chosen, going].concat());
                    grown.push((topic.id, index, replicas));
                }
            }
        }
        for (topic, index, replicas) in grown {
            if let (Some((partition_state, _)), Some(replicas)) =
                (self.partition_mut(topic, index), replicas)
            {
                partition_state.replicas = replicas;
                partition_state.revision += 1;
            }
        }
    }

    /// Completes a topic's reassignments: drops the departing replicas of each partition whose target replicas are all in the
    /// ISR.
    pub(super) fn complete_reassignments(&mut self, topic: u128) {
        let (size, all) = (self.size.clone(), self.loads().len());
        let mut topics = self.topics.values_mut();
        let Some(topic) = topics.find(|known| known.id == topic) else {
            return;
        };
        let wanted = (topic.replicas as usize).min(all);
        let mut is_released = false;
        for partition_state in &mut topic.partitions {
            let (staying, going) = split(partition_state, &size);
            let have_all = staying.iter().all(|one| partition_state.isr.contains(one));
            if going.is_empty()
                || staying.len() < wanted
                || !have_all
                || !partition_state.target.is_empty()
            {
                continue;
            }
            // `min.insync.replicas` cannot exceed the remaining replicas.
            topic.min_isr = topic.min_isr.min(staying.len() as i32);
            partition_state.replicas = staying;
            going
                .into_iter()
                .for_each(|broker| partition_state.remove_candidate(broker));
            partition_state.revision += 1;
            is_released = true;
        }
        if is_released {
            self.elect_leaders();
        }
    }
}

/// Splits the replicas into those that stay and those being removed.
fn split(partition_state: &PartitionState, size: &TargetSize) -> (Vec<i32>, Vec<i32>) {
    let replicas = partition_state.replicas.iter().copied();
    replicas.partition(|broker| size.includes(*broker))
}

#[cfg(test)]
mod tests {
    use super::super::tests::{first_partition, register, state, sync_all};
    use super::super::{Command, Outcome};
    use super::*;

    fn resize(state: &mut ClusterMetadata, generation: i64, brokers: i32) -> Outcome {
        let size = TargetSize {
            generation,
            brokers,
        };
        state.apply(Command::Resize(size))
    }

    #[test]
    fn a_departing_broker_keeps_its_replicas_until_the_reassignment_completes() {
        let mut state = state(5, 3, 2);
        assert_eq!(
            (state.required_brokers(), state.reassigning_partitions()),
            (5, 0)
        );
        resize(&mut state, 1, 3);
        let moving = state.reassigning_partitions();
        assert!(moving > 0 && state.required_brokers() == 5);
        let partition_state = &state.topics["t"].partitions;
        assert!(
            partition_state
                .iter()
                .all(|one| (0..3).all(|b| one.replicas.contains(&b)))
        );
        assert!(partition_state.iter().all(|one| one.isr.len() >= 3));
        for index in 0..6 {
            sync_all(&mut state, index);
            let partition_state = &state.topics["t"].partitions[index as usize];
            assert_eq!(partition_state.isr, [0, 1, 2].into());
            assert!(
                (0..3).contains(&partition_state.leader),
                "{partition_state:?}"
            );
        }
        assert_eq!(
            (state.required_brokers(), state.reassigning_partitions()),
            (3, 0)
        );
        assert_eq!(resize(&mut state, 1, 5), Outcome::default());
        assert_eq!(state.size.brokers, 3, "the generation is stale");
        state.apply(register(4, 1, 2, 9));
        assert_eq!(first_partition(&state).1, [0, 1, 2]);
    }

    #[test]
    fn min_isr_is_capped_by_the_remaining_brokers() {
        let mut state = state(5, 5, 4);
        resize(&mut state, 1, 3);
        let topic = &state.topics["t"];
        assert_eq!(topic.min_isr, 3);
        assert!(topic.partitions.iter().all(|one| one.replicas.len() == 3));
        assert_eq!(state.required_brokers(), 3);
    }
}
