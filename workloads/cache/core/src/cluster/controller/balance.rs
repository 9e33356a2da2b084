//! Resharding: adds and removes shards, and starts slot migrations until each shard has an equal share. Only surplus slots
//! move. A shard is removed after all its slots have migrated.

use super::{Controller, Reign};
use crate::cluster::Acknowledge;
use crate::cluster::map::{Command, Map};
use crate::slot::Slots;

impl Controller {
    pub(super) fn balance(&self, reign: Reign, commands: &mut Vec<Command>) {
        let (map, reign) = (&self.map, reign.number);
        let (shards, wanted) = (map.layout.shards, map.layout.shards as usize);
        if map.shards.is_empty() {
            return;
        }
        if map.shards.len() < wanted {
            return commands.push(Command::Grow { reign, shards });
        }
        let idle = map.shards.iter().all(|place| place.gives.is_none());
        let last = map.shards.last();
        if map.shards.len() > wanted && idle && last.is_some_and(|last| last.slots.is_empty()) {
            return commands.push(Command::Shrink { reign });
        }
        // With `acknowledge: replica`, a primary without a replica cannot acknowledge an import, so the migration would stall.
        // Otherwise do not wait for replicas that have no free node: this migration may be what frees one.
        let least = match self.settings.acknowledge {
            Acknowledge::Primary => 1,
            Acknowledge::Replica => 2,
        };
        if let Some((shard, to, slots)) = gift(map, least) {
            commands.push(Command::Give {
                reign,
                shard,
                to,
                slots,
            });
        }
    }
}

/// The next slot migration: source, target and slots. A shard is part of one migration at a time. It imports only when all
/// its members are in sync, and at least `min_in_sync` of them if the layout has that many.
fn gift(map: &Map, least: usize) -> Option<(u32, u32, Slots)> {
    let sizes: Vec<usize> = map.shards.iter().map(|place| place.slots.len()).collect();
    let (shares, each) = (map.shares(), map.layout.each());
    let busy = |at: usize| {
        let takes = |gift: &crate::cluster::map::Gift| gift.to as usize == at;
        let mut gifts = map.shards.iter().filter_map(|place| place.gives.as_ref());
        map.shards[at].gives.is_some() || gifts.any(takes)
    };
    let ready = |at: usize| {
        let place = &map.shards[at];
        let held = each.min(place.members.len().max(least));
        place.primary.is_some() && place.in_sync.len() >= held
    };
    let mut places = (0..sizes.len()).filter(|at| !busy(*at) && map.shards[*at].primary.is_some());
    let from = places.clone().find(|at| sizes[*at] > shares[*at])?;
    let to = places.find(|at| sizes[*at] < shares[*at] && ready(*at))?;
    let many = (sizes[from] - shares[from]).min(shares[to] - sizes[to]);
    let slots = map.shards[from].slots.iter();
    let slots = slots.skip(sizes[from] - many).collect();
    Some((from as u32, to as u32, slots))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::map::{Id, Layout, Shard};
    use crate::slot::SLOTS;

    fn shard(slots: Slots) -> Shard {
        let name: std::sync::Arc<str> = "a".into();
        let incarnation = 1;
        Shard {
            slots,
            members: [name.clone()].into(),
            in_sync: [(name.clone(), incarnation)].into(),
            primary: Some(Id { name, incarnation }),
            ..Shard::default()
        }
    }

    fn layout(shards: usize, replicas: u32) -> Layout {
        Layout {
            generation: 1,
            shards: shards as u32,
            replicas,
        }
    }

    /// Migrates until the shards are balanced. Returns the number of moved slots.
    fn settle(map: &mut Map, wanted: usize) -> usize {
        map.layout = layout(wanted, 0);
        let (mut moved, misplaced) = (0, map.misplaced());
        while let Some((from, to, slots)) = gift(map, 1) {
            assert!(from != to && !slots.is_empty());
            moved += slots.len();
            for slot in slots.iter() {
                map.shards[from as usize].slots.remove(slot);
                map.shards[to as usize].slots.insert(slot);
            }
        }
        assert_eq!((moved, map.misplaced()), (misplaced, 0));
        moved
    }

    #[test]
    fn no_more_slots_move_than_must() {
        let mut map = Map {
            shards: vec![shard(Slots::all())],
            ..Map::default()
        };
        for wanted in 2..=12 {
            map.shards.push(shard(Slots::none()));
            let moved = settle(&mut map, wanted);
            assert!(
                moved <= usize::from(SLOTS) / wanted + 1,
                "{wanted}: {moved}"
            );
            let sizes = map.shards.iter().map(|place| place.slots.len());
            let (least, most) = (sizes.clone().min().unwrap(), sizes.max().unwrap());
            assert!(most - least <= 1, "{wanted}: {least} to {most}");
        }
        for wanted in (1..12).rev() {
            let leaving = map.shards[wanted].slots.len();
            assert_eq!(settle(&mut map, wanted), leaving);
            assert!(map.shards.pop().unwrap().slots.is_empty());
        }
        assert_eq!(map.shards[0].slots, Slots::all());
    }

    #[test]
    fn a_shard_takes_when_its_members_are_in_sync() {
        let mut map = Map {
            shards: vec![shard(Slots::all()), shard(Slots::none())],
            layout: layout(2, 1),
            ..Map::default()
        };
        assert_eq!(gift(&map, 2), None, "its replica is not even known yet");
        assert!(gift(&map, 1).is_some(), "the migration may free its replica");
        map.shards[1].members.insert("b".into());
        assert_eq!(gift(&map, 1), None);
        map.shards[1].in_sync.insert("b".into(), 1);
        assert!(gift(&map, 2).is_some());
    }
}
