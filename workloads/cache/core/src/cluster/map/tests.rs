//! Tests of the map commands and their fencing.

use super::*;
use crate::cluster::wire::{decode, encode};

fn id(name: &str, incarnation: u64) -> Id {
    Id {
        name: name.into(),
        incarnation,
    }
}

fn register(id: Id, replaces: Option<u64>) -> Command {
    Command::Register {
        id,
        replaces,
        contact: Contact::default(),
    }
}

fn promote(epoch: u64, to: Id) -> Command {
    Command::Promote {
        reign: 1,
        shard: 0,
        epoch,
        to,
    }
}

fn sync(epoch: u64, revision: u64, in_sync: &[(&str, u64)]) -> Command {
    let in_sync = in_sync
        .iter()
        .map(|(name, incarnation)| ((*name).into(), *incarnation));
    Command::Sync {
        shard: 0,
        epoch,
        revision,
        in_sync: in_sync.collect(),
    }
}

/// One shard of a, b and c, of which a is the primary of epoch 1.
fn founded() -> Map {
    let mut map = Map::default();
    let ruler = id("a", 1);
    let mut commands = vec![Command::Reign { ruler, token: 1 }];
    commands.extend(["a", "b", "c"].map(|name| register(id(name, 1), None)));
    commands.push(Command::Found {
        reign: 1,
        shards: vec![Slots::all()],
    });
    commands.push(Command::Place {
        reign: 1,
        shard: 0,
        members: ["a".into(), "b".into(), "c".into()].into(),
    });
    commands.push(promote(0, id("a", 1)));
    for command in commands {
        assert!(map.apply(command.clone()), "{command:?}");
    }
    map
}

#[test]
fn a_name_goes_over_from_the_process_that_had_it() {
    let mut map = founded();
    assert!(!map.apply(register(id("b", 2), None)));
    assert!(map.apply(register(id("b", 2), Some(1))));
    // A late command of the dead process.
    assert!(!map.apply(register(id("b", 1), None)));
    assert!(map.knows(&id("b", 2)) && !map.knows(&id("b", 1)));
}

#[test]
fn only_who_holds_everything_is_promoted() {
    let mut map = founded();
    assert!(!map.apply(promote(1, id("b", 1))));
    assert!(!map.apply(sync(1, 1, &[("b", 1)])), "without the primary");
    assert!(
        !map.apply(sync(1, 1, &[("a", 1), ("b", 9)])),
        "of a dead process"
    );
    assert!(map.apply(sync(1, 1, &[("a", 1), ("b", 1)])));
    assert!(!map.apply(sync(1, 1, &[("a", 1)])), "an old revision");
    assert!(!map.apply(promote(1, id("c", 1))));
    assert!(!map.apply(promote(0, id("b", 1))), "an old epoch");
    assert!(map.apply(promote(1, id("b", 1))));
    let place = &map.shards[0];
    assert_eq!((place.epoch, place.emptied), (2, 1));
    assert_eq!(place.in_sync, [("b".into(), 1)].into());
    assert_eq!(map.role(&id("b", 1)), Role::Primary { shard: 0, epoch: 2 });
    assert_eq!(map.role(&id("a", 1)), Role::Replica { shard: 0, epoch: 2 });
    assert_eq!(map.role(&id("b", 2)), Role::Idle);
}

#[test]
fn a_shard_starts_empty_only_when_its_memory_is_lost() {
    let mut map = founded();
    assert!(map.apply(sync(1, 1, &[("a", 1), ("b", 1)])));
    assert!(map.apply(register(id("a", 2), Some(1))));
    assert!(!map.apply(promote(1, id("a", 2))), "b holds everything");
    assert!(map.apply(register(id("b", 2), Some(1))));
    assert!(map.apply(promote(1, id("a", 2))));
    assert_eq!(map.shards[0].emptied, 2);
    let forget = Command::Forget {
        reign: 1,
        name: "a".into(),
    };
    assert!(map.apply(forget));
    assert!(map.apply(promote(2, id("c", 1))));
}

#[test]
fn an_earlier_reign_decides_nothing() {
    let mut map = founded();
    let ruler = id("b", 1);
    assert!(map.apply(Command::Reign { ruler, token: 7 }));
    assert!(map.apply(register(id("a", 2), Some(1))));
    assert!(!map.apply(promote(1, id("a", 2))));
}

#[test]
fn slots_change_hands_once() {
    let mut map = founded();
    let grow = Command::Grow {
        reign: 1,
        shards: 2,
    };
    assert!(map.apply(grow));
    let epoch = map.shards[1].epoch;
    let appoint = Command::Promote {
        reign: 1,
        shard: 1,
        epoch,
        to: id("b", 1),
    };
    assert!(epoch > 0 && map.apply(appoint));
    let give = |slots: std::ops::Range<u16>| Command::Give {
        reign: 1,
        shard: 0,
        to: 1,
        slots: slots.collect(),
    };
    let hand = |map: &Map, to_epoch| Command::Hand {
        shard: 0,
        epoch: 1,
        gift: map.shards[0].gives.as_ref().unwrap().number,
        to_epoch,
    };
    assert!(map.apply(give(0..10)));
    let first = hand(&map, epoch + 1);
    assert!(
        !map.apply(hand(&map, epoch)),
        "to a primary that did not import them"
    );
    assert!(map.apply(first.clone()));
    assert_eq!(map.shards[1].slots, (0..10).collect());
    assert!(map.apply(give(10..20)));
    assert!(!map.apply(first), "a late command of the previous migration");
    assert!(map.apply(hand(&map, epoch + 1)));
    assert_eq!(map.shards[1].slots, (0..20).collect());
}

#[test]
fn the_map_is_written_and_read() {
    let map = founded();
    assert_eq!(decode(encode(&map)), Ok(map));
}
