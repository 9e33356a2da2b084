//! Placement in a Cache cluster: assigns equal slot ranges to the first shards, and nodes to shards, spread over zones where
//! possible. A surplus node stays in its shard until enough others are in sync.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::{ActiveEpoch, Controller};
use crate::cluster::map::{ClusterMap, Command, Name, Shard};
use crate::slot::{SLOTS, Slots};

impl Controller {
    pub(super) fn assign_nodes(
        &self,
        active_epoch: ActiveEpoch,
        now: Duration,
        commands: &mut Vec<Command>,
    ) {
        let (map, layout) = (&self.map, &self.map.layout);
        let controller_epoch = active_epoch.epoch;
        if map.shards.is_empty() {
            // With persistence, a missing node may have the keys that the cluster starts with.
            let late = !self.settings.is_persistent
                && now >= active_epoch.since + self.settings.bootstrap_wait;
            let complete = map.nodes.len() >= layout.nodes() as usize;
            if layout.shards > 0 && !map.nodes.is_empty() && (complete || late) {
                commands.push(Command::CreateShards {
                    controller_epoch,
                    shards: even_ranges(layout.shards),
                });
            }
            return;
        }
        for (shard, members) in changed_assignments(map) {
            let state = &map.shards[shard as usize];
            let primary = state.primary.as_ref().filter(|id| map.is_registered(id));
            let is_primary_alive =
                primary.is_some_and(|id| self.recent_heartbeat(id, now).is_some());
            // An unassigned node discards its keys. They may be the last, if the primary is silent.
            if !is_primary_alive && !members.is_superset(&state.members) {
                continue;
            }
            commands.push(Command::AssignMembers {
                controller_epoch,
                shard,
                members,
            });
        }
    }
}

/// Splits all slots into equal ranges.
fn even_ranges(shards: u32) -> Vec<Slots> {
    let start = |shard: u32| (u32::from(SLOTS) * shard / shards) as u16;
    let range = |shard| (start(shard)..start(shard + 1)).collect();
    (0..shards).map(range).collect()
}

/// The new members of each shard whose membership changes. Free nodes go to shards that have too few permanent members. Once
/// a shard has enough, its surplus members are removed, except the primary, which fails over first.
fn changed_assignments<'m>(map: &'m ClusterMap) -> BTreeMap<u32, BTreeSet<Name>> {
    let (layout, shard_size) = (&map.layout, map.layout.shard_size());
    // An unassigned node is a failover candidate until its primary removes it from the in-sync set. Only then is it free.
    let held = |state: &'m Shard| state.members.iter().chain(state.in_sync.keys());
    let placed: BTreeSet<&Name> = map.shards.iter().flat_map(held).collect();
    let is_free = |name: &&Name| layout.keeps(name) && !placed.contains(name);
    let mut free: Vec<&Name> = map.nodes.keys().filter(is_free).collect();
    let members = map.shards.iter().map(|state| {
        let enough = map.final_members(state);
        let mut members = enough.unwrap_or_else(|| state.members.clone());
        let primary = state.primary.iter().map(|id| id.name.clone());
        members.extend(primary.filter(|name| state.members.contains(name) || layout.keeps(name)));
        members
    });
    let mut assignments: Assignments = (0..).zip(members).collect();
    let staying =
        |members: &BTreeSet<Name>| members.iter().filter(|name| layout.keeps(name)).count();
    let mut new: Vec<(u32, &Name)> = Vec::new();
    while !free.is_empty() {
        let lacks = |(number, members): &(&u32, &BTreeSet<Name>)| {
            **number < layout.shards && staying(members) < shard_size
        };
        let open = assignments.iter().filter(lacks);
        let emptiest = open.min_by_key(|(number, members)| (staying(members), **number));
        let Some(number) = emptiest.map(|(number, _)| *number) else {
            break;
        };
        let members = assignments.entry(number).or_default();
        let best = (0..free.len()).min_by_key(|at| (same_zone_count(map, members, free[*at]), *at));
        let Some(best) = best else { break };
        let name = free.remove(best);
        members.insert(name.clone());
        new.push((number, name));
    }
    // The last nodes may have found only shards that already have their zone.
    while let Some((one, other)) = find_swap(map, &assignments, &new) {
        let ((from, name), (to, instead)) = (new[one], new[other]);
        for (shard, removed, added) in [(from, name, instead), (to, instead, name)] {
            let members = assignments.entry(shard).or_default();
            members.remove(removed);
            members.insert(added.clone());
        }
        (new[one].1, new[other].1) = (instead, name);
    }
    assignments.retain(|number, members| map.shards[*number as usize].members != *members);
    assignments
}

/// The members of each shard.
type Assignments = BTreeMap<u32, BTreeSet<Name>>;

/// The number of other members in a node's zone.
fn same_zone_count(map: &ClusterMap, members: &BTreeSet<Name>, name: &Name) -> usize {
    let zone = |name: &Name| map.nodes.get(name).map(|node| &node.endpoint.zone);
    let others = members.iter().filter(|other| *other != name);
    others.filter(|other| zone(other) == zone(name)).count()
}

/// Two newly assigned nodes whose swap improves the zone spread.
fn find_swap(
    map: &ClusterMap,
    assignments: &Assignments,
    new: &[(u32, &Name)],
) -> Option<(usize, usize)> {
    let near = |shard: u32, name: &Name| same_zone_count(map, &assignments[&shard], name);
    new.iter().enumerate().find_map(|(at, (shard, name))| {
        let own = near(*shard, name);
        let better = |(to, other): &(u32, &Name)| {
            to != shard && near(*shard, other) + near(*to, name) < own + near(*to, other)
        };
        let with = new.iter().position(better).filter(|_| own > 0);
        Some((at, with?))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::map::{Endpoint, Layout, Member, ProcessId};

    fn map(zones: &[&str], shards: u32, shard_size: u32) -> ClusterMap {
        let node = |(number, zone): (usize, &&str)| {
            let endpoint = Endpoint {
                zone: (*zone).into(),
                ..Endpoint::default()
            };
            let member = Member {
                incarnation: 1,
                endpoint,
            };
            (format!("n-{number}").into(), member)
        };
        let shard = |slots| Shard {
            slots,
            ..Shard::default()
        };
        let layout = Layout {
            generation: 1,
            shards,
            replicas: shard_size - 1,
        };
        ClusterMap {
            layout,
            nodes: zones.iter().enumerate().map(node).collect(),
            shards: even_ranges(shards).into_iter().map(shard).collect(),
            ..ClusterMap::default()
        }
    }

    #[test]
    fn slots_are_even_at_every_size() {
        for shards in 1..=100 {
            let ranges = even_ranges(shards);
            let sizes: Vec<usize> = ranges.iter().map(Slots::len).collect();
            assert_eq!(sizes.iter().sum::<usize>(), usize::from(SLOTS));
            let (min, max) = (sizes.iter().min().unwrap(), sizes.iter().max().unwrap());
            assert!(max - min <= 1, "{shards}: {sizes:?}");
        }
    }

    #[test]
    fn shard_members_are_in_different_zones() {
        let cases: [(&[&str], u32, u32); 4] = [
            (&["a", "b", "c", "a", "b", "c"], 3, 2),
            (&["a", "a", "b", "b", "c", "c"], 3, 2),
            (&["a", "a", "a", "b", "b", "b", "c", "c", "c"], 3, 3),
            (&["a", "a", "a", "b", "b", "b", "b", "a"], 4, 2),
        ];
        for (zones, shards, shard_size) in cases {
            assert_zones_differ(zones, shards, shard_size);
        }
    }

    /// Kubernetes keeps the zone skew at most one, but does not say which ordinals get which zone.
    #[test]
    fn shard_members_are_in_different_zones_for_any_even_spread() {
        let names = ["a", "b", "c", "d", "e"];
        let mut random = fastrand::Rng::with_seed(7);
        for _ in 0..1000 {
            let (shards, shard_size) = (random.u32(1..=12), random.u32(1..=4));
            let zones = &names[..random.usize(shard_size as usize..=5)];
            let mut nodes = zones.repeat(shards as usize * shard_size as usize);
            nodes.truncate(shards as usize * shard_size as usize);
            random.shuffle(&mut nodes);
            assert_zones_differ(&nodes, shards, shard_size);
        }
    }

    fn assert_zones_differ(zones: &[&str], shards: u32, shard_size: u32) {
        let map = map(zones, shards, shard_size);
        let (assignments, shard_size) = (changed_assignments(&map), shard_size as usize);
        assert_eq!(assignments.len(), shards as usize);
        for members in assignments.values() {
            let apart = members.iter().map(|name| &map.nodes[name].endpoint.zone);
            let apart: BTreeSet<_> = apart.collect();
            assert_eq!(
                (members.len(), apart.len()),
                (shard_size, shard_size),
                "{zones:?}: {assignments:?}"
            );
        }
    }

    #[test]
    fn assigned_nodes_stay_assigned() {
        let mut map = map(&["a", "b", "a"], 1, 2);
        map.shards[0].members = ["n-0".into()].into();
        assert_eq!(
            changed_assignments(&map),
            [(0, ["n-0".into(), "n-1".into()].into())].into()
        );
        map.shards[0].members = ["n-0".into(), "n-1".into()].into();
        assert!(changed_assignments(&map).is_empty());
    }

    #[test]
    fn a_primary_unassigned_during_promotion_is_reassigned() {
        let mut map = map(&["a", "a"], 2, 1);
        let state = &mut map.shards[0];
        state.members = ["n-0".into()].into();
        state.in_sync = [("n-0".into(), 1), ("n-1".into(), 1)].into();
        state.primary = Some(ProcessId {
            name: "n-1".into(),
            incarnation: 1,
        });
        assert_eq!(
            changed_assignments(&map),
            [(0, ["n-1".into()].into())].into()
        );
    }

    #[test]
    fn a_surplus_node_is_replaced_before_it_is_unassigned() {
        let mut map = map(&["a", "a", "a"], 1, 2);
        let names = |names: &[&str]| names.iter().map(|name| (*name).into()).collect();
        let state = &mut map.shards[0];
        state.members = names(&["n-0", "n-2"]);
        state.in_sync = [("n-0".into(), 1), ("n-2".into(), 1)].into();
        state.primary = Some(ProcessId {
            name: "n-2".into(),
            incarnation: 1,
        });
        let all: BTreeSet<Name> = names(&["n-0", "n-1", "n-2"]);
        assert_eq!(changed_assignments(&map), [(0, all.clone())].into());
        map.shards[0].members = all;
        assert!(changed_assignments(&map).is_empty(), "n-1 has no copy yet");
        map.shards[0].in_sync.insert("n-1".into(), 1);
        assert!(changed_assignments(&map).is_empty(), "n-2 is the primary");
        map.shards[0].primary = Some(ProcessId {
            name: "n-0".into(),
            incarnation: 1,
        });
        assert_eq!(
            changed_assignments(&map),
            [(0, names(&["n-0", "n-1"]))].into()
        );
    }

    #[test]
    fn a_failover_candidate_is_not_reassigned() {
        let mut map = map(&["a", "a", "a"], 3, 1);
        for (state, name) in map.shards.iter_mut().zip(["n-0", "n-1"]) {
            state.members = [name.into()].into();
        }
        map.shards[0].in_sync = [("n-0".into(), 1), ("n-2".into(), 1)].into();
        assert!(changed_assignments(&map).is_empty());
        map.shards[0].in_sync.remove("n-2");
        assert_eq!(
            changed_assignments(&map),
            [(2, ["n-2".into()].into())].into()
        );
    }
}
