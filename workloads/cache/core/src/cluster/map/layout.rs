//! The desired layout of a Cache cluster: the numbers of shards and replicas. It uses the nodes with the lowest pod ordinals.
//! Other nodes can stop once their data has moved to these.

use std::collections::BTreeSet;

use super::{ClusterMap, Name, ProcessId, Shard};
use crate::cluster::wire::wire;
use crate::planted::planted;
use crate::slot::SLOTS;

/// The layout that the operator wants.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Layout {
    /// Increases with every change, so that a late older layout is rejected.
    pub generation: u64,
    /// The number of shards; 0 until a layout is set.
    pub shards: u32,
    /// Replicas per shard, excluding the primary.
    pub replicas: u32,
}
wire!(struct Layout { generation, shards, replicas });

impl Layout {
    /// Nodes per shard.
    pub(in crate::cluster) fn shard_size(&self) -> usize {
        1 + self.replicas as usize
    }

    /// The total number of nodes.
    pub fn nodes(&self) -> u32 {
        self.shards.saturating_mul(self.replicas.saturating_add(1))
    }

    /// Whether the layout includes a node.
    pub fn keeps(&self, name: &Name) -> bool {
        ordinal(name).is_none_or(|ordinal| ordinal < self.nodes())
    }
}

/// The number at the end of a pod's name.
pub(in crate::cluster) fn ordinal(name: &Name) -> Option<u32> {
    name.rsplit_once('-')?.1.parse().ok()
}

impl ClusterMap {
    /// A full set of in-sync members that the layout keeps, preferring the primary. The other members can then be removed.
    /// `None` while there are too few.
    pub(in crate::cluster) fn final_members(&self, state: &Shard) -> Option<BTreeSet<Name>> {
        // A primary may have been unassigned during its promotion.
        let belongs =
            |id: &ProcessId| state.members.contains(&id.name) || state.primary.as_ref() == Some(id);
        let is_kept = |id: &ProcessId| self.layout.keeps(&id.name) && belongs(id);
        let mut candidates: Vec<ProcessId> =
            self.failover_candidates(state).filter(is_kept).collect();
        candidates.sort_by_key(|id| state.primary.as_ref() != Some(id));
        let shard_size = self.layout.shard_size();
        let enough = candidates.into_iter().take(shard_size).map(|id| id.name);
        let enough: BTreeSet<Name> = enough.collect();
        (enough.len() == shard_size).then_some(enough)
    }

    /// Whether every shard has all its members.
    pub fn has_all_members(&self) -> bool {
        let shard_size = self.layout.shard_size();
        let mut shards = self.shards.iter();
        !self.shards.is_empty() && shards.all(|state| state.members.len() >= shard_size)
    }

    /// The target slot count of each shard. The remainder goes to the shards that have most slots now.
    pub(in crate::cluster) fn target_slot_counts(&self) -> Vec<usize> {
        let wanted = self.layout.shards as usize;
        let sizes: Vec<usize> = self.shards.iter().map(|state| state.slots.len()).collect();
        let mut shares = vec![0; sizes.len().max(wanted)];
        let Some(base) = usize::from(SLOTS).checked_div(wanted) else {
            return shares;
        };
        let rest = usize::from(SLOTS) - base * wanted;
        let mut order: Vec<usize> = (0..wanted).collect();
        order.sort_by_key(|at| (usize::MAX - sizes.get(*at).unwrap_or(&0), *at));
        for (state, at) in order.into_iter().enumerate() {
            shares[at] = base + usize::from(state < rest);
        }
        shares
    }

    /// The number of slots that still have to migrate.
    pub fn misplaced_slots(&self) -> usize {
        let sizes = self.shards.iter().map(|state| state.slots.len());
        let beyond = sizes.zip(self.target_slot_counts());
        beyond.map(|(size, share)| size.saturating_sub(share)).sum()
    }

    /// The number of nodes that must keep running: one more than the highest ordinal in use.
    pub fn needed_nodes(&self) -> u32 {
        if planted!(ScalesInBeforeMigration) {
            return self.layout.nodes();
        }
        let holders = self.shards.iter().flat_map(|state| {
            let primary = state.primary.iter().map(|id| &id.name);
            primary.chain(&state.members).chain(state.in_sync.keys())
        });
        let ordinals = holders.filter_map(ordinal);
        ordinals.max().map_or(0, |highest| highest + 1)
    }

    /// Whether slots and members match the layout. A member that is temporarily out of sync still counts.
    pub fn is_settled(&self) -> bool {
        let (layout, shard_size) = (&self.layout, self.layout.shard_size());
        let has_final_members = |state: &Shard| {
            let mut members = state.members.iter();
            state.members.len() == shard_size && members.all(|name| layout.keeps(name))
        };
        self.shards.len() == layout.shards as usize
            && self.misplaced_slots() == 0
            && self.shards.iter().all(has_final_members)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::map::{Endpoint, Member};
    use crate::slot::Slots;

    /// One shard of these nodes, of which the first is the primary and all are in sync.
    fn of(names: &[&str], layout: Layout) -> ClusterMap {
        let names: Vec<Name> = names.iter().map(|name| (*name).into()).collect();
        let member = Member {
            incarnation: 1,
            endpoint: Endpoint::default(),
        };
        let shard = Shard {
            slots: Slots::all(),
            primary: Some(ProcessId {
                name: names[0].clone(),
                incarnation: 1,
            }),
            members: names.iter().cloned().collect(),
            in_sync: names.iter().map(|name| (name.clone(), 1)).collect(),
            ..Shard::default()
        };
        ClusterMap {
            layout,
            nodes: names
                .into_iter()
                .map(|name| (name, member.clone()))
                .collect(),
            shards: vec![shard],
            ..ClusterMap::default()
        }
    }

    #[test]
    fn a_node_is_released_once_enough_others_are_in_sync() {
        let layout = Layout {
            generation: 1,
            shards: 1,
            replicas: 1,
        };
        let mut map = of(&["n-2", "n-0", "n-1"], layout);
        assert_eq!(
            map.final_members(&map.shards[0]),
            Some(["n-0".into(), "n-1".into()].into())
        );
        assert_eq!((map.needed_nodes(), map.is_settled()), (3, false));
        map.shards[0].in_sync.remove("n-1");
        assert_eq!(map.final_members(&map.shards[0]), None);
        map.shards[0].members.remove("n-2");
        map.shards[0].in_sync.remove("n-2");
        assert_eq!(map.needed_nodes(), 3, "it is the primary still");
        map.shards[0].primary = Some(ProcessId {
            name: "n-0".into(),
            incarnation: 1,
        });
        assert_eq!((map.needed_nodes(), map.is_settled()), (2, true));
    }

    #[test]
    fn fewer_replicas_leave_the_primary_where_it_is() {
        let layout = Layout {
            generation: 1,
            shards: 2,
            replicas: 0,
        };
        let map = of(&["n-1", "n-0"], layout);
        assert_eq!(
            map.final_members(&map.shards[0]),
            Some(["n-1".into()].into())
        );
        assert_eq!(map.misplaced_slots(), usize::from(SLOTS) / 2);
    }
}
