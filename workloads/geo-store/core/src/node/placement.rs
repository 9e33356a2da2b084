//! Which members of a region hold each partition, by the region's consistent-hash ring.

use quorate_wire::geo_store::{Region, Topology};

use crate::causal::Partition;
use crate::partition_set::PartitionSet;
use crate::ring::{self, Ring};

/// Partitions whose Redis commands run on the same member.
#[derive(Clone, Debug)]
pub(super) struct Group {
    pub partitions: PartitionSet,
    /// Their replicas, in order of preference.
    pub order: Vec<u32>,
}

/// The replicas of each partition in one region.
#[derive(Clone, Debug, Default)]
pub(super) struct Placement {
    pub members: u32,
    pub replication_factor: u32,
    replicas: Vec<Vec<u32>>,
    groups: Vec<Group>,
}

impl Placement {
    pub fn new(region: &Region, partitions: Partition) -> Self {
        let ring = Ring::new(region.members);
        let position = |partition: Partition| ring::hash(&partition.to_be_bytes());
        let replicas = |partition| ring.replicas(position(partition), region.replication_factor);
        let replicas: Vec<Vec<u32>> = (0..partitions).map(replicas).collect();
        let mut orders = replicas.clone();
        // If every member has every key, one order isolates transactions on any keys.
        if region.replication_factor >= region.members {
            orders.iter_mut().for_each(|order| order.sort_unstable());
        }
        let group = |order: &Vec<u32>| Group {
            partitions: (0..partitions)
                .filter(|it| orders[usize::from(*it)] == *order)
                .collect(),
            order: order.clone(),
        };
        Self {
            members: region.members,
            replication_factor: region.replication_factor,
            replicas,
            groups: orders.iter().map(group).collect(),
        }
    }

    /// The ordinals of a partition's replicas, in order of preference.
    pub fn replicas(&self, partition: Partition) -> &[u32] {
        self.replicas
            .get(usize::from(partition))
            .map_or(&[], Vec::as_slice)
    }

    pub fn group(&self, partition: Partition) -> Option<&Group> {
        self.groups.get(usize::from(partition))
    }

    pub fn partitions_of(&self, ordinal: u32) -> PartitionSet {
        let all = (0..).zip(&self.replicas);
        all.filter_map(|(partition, replicas)| replicas.contains(&ordinal).then_some(partition))
            .collect()
    }
}

/// A hash that is equal on all members that know the same regions and sizes, whichever resource they belong to.
pub(super) fn topology_digest(topology: &Topology) -> u64 {
    let hash = |it: &Region| ring::hash(format!("{}/{}", it.name, it.members).as_bytes());
    let populated = topology.regions.iter().filter(|region| region.members > 0);
    populated.map(hash).fold(0, u64::wrapping_add)
}
