//! Placement: assigns equal slot ranges to the first shards, and nodes to shards, spread over zones where possible. A surplus
//! node stays in its shard until enough others are in sync.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::{Controller, Reign};
use crate::cluster::map::{Command, Map, Name, Shard};
use crate::slot::{SLOTS, Slots};

impl Controller {
    pub(super) fn place(&self, reign: Reign, now: Duration, commands: &mut Vec<Command>) {
        let (map, layout) = (&self.map, &self.map.layout);
        let reign_number = reign.number;
        if map.shards.is_empty() {
            let late = now >= reign.since + self.settings.gather;
            let complete = map.nodes.len() >= layout.nodes() as usize;
            if layout.shards > 0 && !map.nodes.is_empty() && (complete || late) {
                commands.push(Command::Found {
                    reign: reign_number,
                    shards: even(layout.shards),
                });
            }
            return;
        }
        for (shard, members) in seats(map) {
            commands.push(Command::Place {
                reign: reign_number,
                shard,
                members,
            });
        }
    }
}

/// Splits all slots into equal ranges.
fn even(shards: u32) -> Vec<Slots> {
    let start = |shard: u32| (u32::from(SLOTS) * shard / shards) as u16;
    let range = |shard| (start(shard)..start(shard + 1)).collect();
    (0..shards).map(range).collect()
}

/// The new members of each shard whose membership changes. Free nodes go to shards that have too few permanent members. Once
/// a shard has enough, its surplus members are removed, except the primary, which fails over first.
fn seats<'m>(map: &'m Map) -> BTreeMap<u32, BTreeSet<Name>> {
    let (layout, each) = (&map.layout, map.layout.each());
    // An unassigned node is a failover candidate until its primary removes it from the in-sync set. Only then is it free.
    let held = |place: &'m Shard| place.members.iter().chain(place.in_sync.keys());
    let placed: BTreeSet<&Name> = map.shards.iter().flat_map(held).collect();
    let is_free = |name: &&Name| layout.keeps(name) && !placed.contains(name);
    let mut free: Vec<&Name> = map.nodes.keys().filter(is_free).collect();
    let members = map.shards.iter().map(|place| {
        let enough = map.enough(place);
        let mut members = enough.unwrap_or_else(|| place.members.clone());
        let primary = place.primary.iter().map(|id| id.name.clone());
        members.extend(primary.filter(|name| place.members.contains(name) || layout.keeps(name)));
        members
    });
    let mut seats: Seats = (0..).zip(members).collect();
    let staying =
        |members: &BTreeSet<Name>| members.iter().filter(|name| layout.keeps(name)).count();
    let mut new: Vec<(u32, &Name)> = Vec::new();
    while !free.is_empty() {
        let lacks = |(number, members): &(&u32, &BTreeSet<Name>)| {
            **number < layout.shards && staying(members) < each
        };
        let open = seats.iter().filter(lacks);
        let emptiest = open.min_by_key(|(number, members)| (staying(members), **number));
        let Some(number) = emptiest.map(|(number, _)| *number) else {
            break;
        };
        let members = seats.entry(number).or_default();
        let best = (0..free.len()).min_by_key(|at| (neighbours(map, members, free[*at]), *at));
        let Some(best) = best else { break };
        let name = free.remove(best);
        members.insert(name.clone());
        new.push((number, name));
    }
    // The last nodes may have found only shards that already have their zone.
    while let Some((one, other)) = exchange(map, &seats, &new) {
        let ((from, name), (to, instead)) = (new[one], new[other]);
        for (shard, goes, comes) in [(from, name, instead), (to, instead, name)] {
            let members = seats.entry(shard).or_default();
            members.remove(goes);
            members.insert(comes.clone());
        }
        (new[one].1, new[other].1) = (instead, name);
    }
    seats.retain(|number, members| map.shards[*number as usize].members != *members);
    seats
}

/// The members of each shard.
type Seats = BTreeMap<u32, BTreeSet<Name>>;

/// The number of other members in a node's zone.
fn neighbours(map: &Map, members: &BTreeSet<Name>, name: &Name) -> usize {
    let zone = |name: &Name| map.nodes.get(name).map(|node| &node.contact.zone);
    let others = members.iter().filter(|other| *other != name);
    others.filter(|other| zone(other) == zone(name)).count()
}

/// Two newly assigned nodes whose swap improves the zone spread.
fn exchange(map: &Map, seats: &Seats, new: &[(u32, &Name)]) -> Option<(usize, usize)> {
    let near = |shard: u32, name: &Name| neighbours(map, &seats[&shard], name);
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
    use crate::cluster::map::{Contact, Id, Layout, Member};

    fn map(zones: &[&str], shards: u32, each: u32) -> Map {
        let node = |(number, zone): (usize, &&str)| {
            let contact = Contact {
                zone: (*zone).into(),
                ..Contact::default()
            };
            let member = Member {
                incarnation: 1,
                contact,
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
            replicas: each - 1,
        };
        Map {
            layout,
            nodes: zones.iter().enumerate().map(node).collect(),
            shards: even(shards).into_iter().map(shard).collect(),
            ..Map::default()
        }
    }

    #[test]
    fn slots_are_even_at_every_size() {
        for shards in 1..=100 {
            let ranges = even(shards);
            let sizes: Vec<usize> = ranges.iter().map(Slots::len).collect();
            assert_eq!(sizes.iter().sum::<usize>(), usize::from(SLOTS));
            let (min, max) = (sizes.iter().min().unwrap(), sizes.iter().max().unwrap());
            assert!(max - min <= 1, "{shards}: {sizes:?}");
        }
    }

    #[test]
    fn the_members_of_a_shard_stand_in_different_zones() {
        let cases: [(&[&str], u32, u32); 4] = [
            (&["a", "b", "c", "a", "b", "c"], 3, 2),
            (&["a", "a", "b", "b", "c", "c"], 3, 2),
            (&["a", "a", "a", "b", "b", "b", "c", "c", "c"], 3, 3),
            (&["a", "a", "a", "b", "b", "b", "b", "a"], 4, 2),
        ];
        for (zones, shards, each) in cases {
            stand_apart(zones, shards, each);
        }
    }

    /// Kubernetes keeps the zone skew at most one, but does not say which ordinals get which zone.
    #[test]
    fn so_they_do_wherever_pods_are_spread_evenly() {
        let names = ["a", "b", "c", "d", "e"];
        let mut random = fastrand::Rng::with_seed(7);
        for _ in 0..1000 {
            let (shards, each) = (random.u32(1..=12), random.u32(1..=4));
            let zones = &names[..random.usize(each as usize..=5)];
            let mut nodes = zones.repeat(shards as usize * each as usize);
            nodes.truncate(shards as usize * each as usize);
            random.shuffle(&mut nodes);
            stand_apart(&nodes, shards, each);
        }
    }

    fn stand_apart(zones: &[&str], shards: u32, each: u32) {
        let map = map(zones, shards, each);
        let (seats, each) = (seats(&map), each as usize);
        assert_eq!(seats.len(), shards as usize);
        for members in seats.values() {
            let apart = members.iter().map(|name| &map.nodes[name].contact.zone);
            let apart: BTreeSet<_> = apart.collect();
            assert_eq!(
                (members.len(), apart.len()),
                (each, each),
                "{zones:?}: {seats:?}"
            );
        }
    }

    #[test]
    fn who_has_a_place_keeps_it() {
        let mut map = map(&["a", "b", "a"], 1, 2);
        map.shards[0].members = ["n-0".into()].into();
        assert_eq!(
            seats(&map),
            [(0, ["n-0".into(), "n-1".into()].into())].into()
        );
        map.shards[0].members = ["n-0".into(), "n-1".into()].into();
        assert!(seats(&map).is_empty());
    }

    #[test]
    fn a_primary_that_was_let_go_of_while_it_was_promoted_is_a_member_again() {
        let mut map = map(&["a", "a"], 2, 1);
        let place = &mut map.shards[0];
        place.members = ["n-0".into()].into();
        place.in_sync = [("n-0".into(), 1), ("n-1".into(), 1)].into();
        place.primary = Some(Id {
            name: "n-1".into(),
            incarnation: 1,
        });
        assert_eq!(seats(&map), [(0, ["n-1".into()].into())].into());
    }

    #[test]
    fn who_shall_go_is_followed_first() {
        let mut map = map(&["a", "a", "a"], 1, 2);
        let names = |names: &[&str]| names.iter().map(|name| (*name).into()).collect();
        let place = &mut map.shards[0];
        place.members = names(&["n-0", "n-2"]);
        place.in_sync = [("n-0".into(), 1), ("n-2".into(), 1)].into();
        place.primary = Some(Id {
            name: "n-2".into(),
            incarnation: 1,
        });
        let all: BTreeSet<Name> = names(&["n-0", "n-1", "n-2"]);
        assert_eq!(seats(&map), [(0, all.clone())].into());
        map.shards[0].members = all;
        assert!(seats(&map).is_empty(), "n-1 has no copy yet");
        map.shards[0].in_sync.insert("n-1".into(), 1);
        assert!(seats(&map).is_empty(), "n-2 is the primary");
        map.shards[0].primary = Some(Id {
            name: "n-0".into(),
            incarnation: 1,
        });
        assert_eq!(seats(&map), [(0, names(&["n-0", "n-1"]))].into());
    }

    #[test]
    fn nobody_gets_another_place_who_may_have_to_take_over() {
        let mut map = map(&["a", "a", "a"], 3, 1);
        for (place, name) in map.shards.iter_mut().zip(["n-0", "n-1"]) {
            place.members = [name.into()].into();
        }
        map.shards[0].in_sync = [("n-0".into(), 1), ("n-2".into(), 1)].into();
        assert!(seats(&map).is_empty());
        map.shards[0].in_sync.remove("n-2");
        assert_eq!(seats(&map), [(2, ["n-2".into()].into())].into());
    }
}
