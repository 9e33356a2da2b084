//! Rack-aware placement of partition replicas on brokers. It prefers live brokers, then distinct zones, then the least loaded. A
//! fenced broker is assigned only if there are too few others, and catches up when it returns.

use std::collections::BTreeMap;

use super::{ClusterMetadata, PartitionState};

/// A broker's preferred leaderships and replica count.
#[derive(Clone, Copy, Debug, Default)]
pub struct Load {
    leaders: usize,
    /// Its preferred leaderships among the partitions being placed.
    new_leaders: usize,
    replicas: usize,
}

/// The load per broker.
pub type Loads = BTreeMap<i32, Load>;

impl ClusterMetadata {
    /// Places new partitions. Returns `None` if there are too few brokers or one would exceed its replica limit.
    pub(super) fn place(
        &self,
        partitions: usize,
        replicas: usize,
        max: usize,
        assigned: Option<&[Vec<i32>]>,
    ) -> Option<Vec<PartitionState>> {
        let mut loads = self.loads();
        let placed = (0..partitions).map(|index| {
            let given = assigned.map_or_else(Vec::new, |assigned| assigned[index].clone());
            for broker in &given {
                loads
                    .get_mut(broker)
                    .filter(|load| load.replicas < max)?
                    .replicas += 1;
            }
            let replicas = self.choose_replicas(given, replicas, max, &mut loads)?;
            let there = replicas.iter().copied().filter(|one| self.is_live(*one));
            // Without a live replica, the first one to return leads.
            let is_offline = there.clone().next().is_none();
            Some(PartitionState {
                isr: there.collect(),
                elr: replicas.iter().copied().filter(|_| is_offline).collect(),
                replicas,
                ..PartitionState::default()
            })
        });
        placed.collect()
    }

    /// The load of each broker that is not being removed.
    pub(super) fn loads(&self) -> Loads {
        let all = self.brokers.keys().filter(|one| self.size.includes(**one));
        let mut loads: Loads = all.map(|one| (*one, Load::default())).collect();
        let topics = self.topics.values();
        for partition_state in topics.flat_map(|topic| &topic.partitions) {
            for (replica_index, broker) in partition_state.replicas.iter().enumerate() {
                if let Some(load) = loads.get_mut(broker) {
                    load.replicas += 1;
                    load.leaders += usize::from(replica_index == 0);
                }
            }
        }
        loads
    }

    /// Shortens `kept` to the replication factor. It keeps the preferred leader, and drops replicas
    /// that share a zone first, then those on the most loaded brokers.
    pub(super) fn drop_replicas(
        &self,
        mut kept: Vec<i32>,
        replicas: usize,
        loads: &mut Loads,
    ) -> Vec<i32> {
        let zone = |broker: &i32| self.brokers.get(broker).map(|member| &member.zone);
        while kept.len() > replicas
            && let Some(worst) = (1..kept.len()).max_by_key(|at| {
                let broker = &kept[*at];
                let neighbours = kept.iter().filter(|other| zone(other) == zone(broker));
                (neighbours.count(), loads.get(broker).map(|it| it.replicas))
            })
        {
            loads
                .entry(kept.remove(worst))
                .and_modify(|load| load.replicas -= 1);
        }
        kept
    }

    /// Extends `chosen` to the replication factor.
    pub(super) fn choose_replicas(
        &self,
        mut chosen: Vec<i32>,
        replicas: usize,
        max: usize,
        loads: &mut Loads,
    ) -> Option<Vec<i32>> {
        let zone = |broker: &i32| self.brokers.get(broker).map(|member| &member.zone);
        for replica_index in chosen.len()..replicas {
            let free = loads
                .iter()
                .filter(|(broker, load)| !chosen.contains(*broker) && load.replicas < max);
            let best = free.min_by_key(|(broker, load)| {
                let neighbours = chosen.iter().filter(|other| zone(other) == zone(broker));
                let leads = (replica_index == 0).then_some((load.new_leaders, load.leaders));
                let is_away = !self.is_live(**broker);
                (is_away, neighbours.count(), leads, load.replicas, **broker)
            });
            let best = *best?.0;
            let load = loads.entry(best).or_default();
            load.replicas += 1;
            load.leaders += usize::from(replica_index == 0);
            // Log entries from before the first rebalance were placed by the totals alone, and must
            // replay alike.
            load.new_leaders += usize::from(replica_index == 0 && self.rebalance.brokers > 0);
            chosen.push(best);
        }
        Some(chosen)
    }
}
