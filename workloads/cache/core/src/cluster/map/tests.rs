//! Tests of the commands that change the Cache's cluster map, and of their fencing.

use super::*;
use crate::cluster::wire::{decode, encode};

fn id(name: &str, incarnation: u64) -> ProcessId {
    ProcessId {
        name: name.into(),
        incarnation,
    }
}

fn register(id: ProcessId, replaces: Option<u64>) -> Command {
    Command::Register {
        id,
        replaces,
        endpoint: Endpoint::default(),
    }
}

fn promote(epoch: u64, to: ProcessId) -> Command {
    Command::Promote {
        controller_epoch: 1,
        shard: 0,
        epoch,
        to,
    }
}

fn sync(epoch: u64, revision: u64, in_sync: &[(&str, u64)]) -> Command {
    let in_sync = in_sync
        .iter()
        .map(|(name, incarnation)| ((*name).into(), *incarnation));
    Command::UpdateInSync {
        shard: 0,
        epoch,
        revision,
        in_sync: in_sync.collect(),
    }
}

/// One shard of a, b and c, of which a is the primary of epoch 1.
fn one_shard() -> ClusterMap {
    let mut map = ClusterMap::default();
    let controller = id("a", 1);
    let mut commands = vec![Command::Activate {
        controller,
        token: 1,
    }];
    commands.extend(["a", "b", "c"].map(|name| register(id(name, 1), None)));
    commands.push(Command::CreateShards {
        controller_epoch: 1,
        shards: vec![Slots::all()],
    });
    commands.push(Command::AssignMembers {
        controller_epoch: 1,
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
fn registration_must_name_the_replaced_incarnation() {
    let mut map = one_shard();
    assert!(!map.apply(register(id("b", 2), None)));
    assert!(map.apply(register(id("b", 2), Some(1))));
    // A late command of the dead process.
    assert!(!map.apply(register(id("b", 1), None)));
    assert!(map.is_registered(&id("b", 2)) && !map.is_registered(&id("b", 1)));
}

#[test]
fn only_an_in_sync_replica_is_promoted() {
    let mut map = one_shard();
    assert!(!map.apply(promote(1, id("b", 1))));
    assert!(!map.apply(sync(1, 1, &[("b", 1)])), "without the primary");
    assert!(
        !map.apply(sync(1, 1, &[("a", 1), ("b", 9)])),
        "of a dead process"
    );
    assert!(map.apply(sync(1, 1, &[("a", 1), ("b", 1)])));
    assert!(
        !map.apply(sync(1, 1, &[("a", 1)])),
        "a stale revision was applied"
    );
    assert!(!map.apply(promote(1, id("c", 1))));
    assert!(
        !map.apply(promote(0, id("b", 1))),
        "a stale epoch was applied"
    );
    assert!(map.apply(promote(1, id("b", 1))));
    let state = &map.shards[0];
    assert_eq!((state.epoch, state.recovery_epoch), (2, 1));
    assert_eq!(state.in_sync, [("b".into(), 1)].into());
    assert_eq!(map.role(&id("b", 1)), Role::Primary { shard: 0, epoch: 2 });
    assert_eq!(map.role(&id("a", 1)), Role::Replica { shard: 0, epoch: 2 });
    assert_eq!(map.role(&id("b", 2)), Role::Idle);
}

#[test]
fn a_shard_starts_empty_only_when_its_memory_is_lost() {
    let mut map = one_shard();
    assert!(map.apply(sync(1, 1, &[("a", 1), ("b", 1)])));
    assert!(map.apply(register(id("a", 2), Some(1))));
    assert!(!map.apply(promote(1, id("a", 2))), "b holds everything");
    assert!(map.apply(register(id("b", 2), Some(1))));
    assert!(map.apply(promote(1, id("a", 2))));
    assert_eq!(map.shards[0].recovery_epoch, 2);
    let forget = Command::Forget {
        controller_epoch: 1,
        name: "a".into(),
    };
    assert!(map.apply(forget));
    assert!(map.apply(promote(2, id("c", 1))));
}

#[test]
fn an_old_controller_epoch_is_fenced() {
    let mut map = one_shard();
    let controller = id("b", 1);
    assert!(map.apply(Command::Activate {
        controller,
        token: 7
    }));
    assert!(map.apply(register(id("a", 2), Some(1))));
    assert!(!map.apply(promote(1, id("a", 2))));
}

#[test]
fn a_slot_migration_commits_once() {
    let mut map = one_shard();
    let grow = Command::AddShards {
        controller_epoch: 1,
        shards: 2,
    };
    assert!(map.apply(grow));
    let epoch = map.shards[1].epoch;
    let promote = Command::Promote {
        controller_epoch: 1,
        shard: 1,
        epoch,
        to: id("b", 1),
    };
    assert!(epoch > 0 && map.apply(promote));
    let start = |slots: std::ops::Range<u16>| Command::StartMigration {
        controller_epoch: 1,
        shard: 0,
        to: 1,
        slots: slots.collect(),
    };
    let finish = |map: &ClusterMap, to_epoch| Command::FinishMigration {
        shard: 0,
        epoch: 1,
        migration: map.shards[0].migration.as_ref().unwrap().id,
        to_epoch,
    };
    assert!(map.apply(start(0..10)));
    let first = finish(&map, epoch + 1);
    assert!(
        !map.apply(finish(&map, epoch)),
        "to a primary that did not import them"
    );
    assert!(map.apply(first.clone()));
    assert_eq!(map.shards[1].slots, (0..10).collect());
    assert!(map.apply(start(10..20)));
    assert!(
        !map.apply(first),
        "a late command of the previous migration"
    );
    assert!(map.apply(finish(&map, epoch + 1)));
    assert_eq!(map.shards[1].slots, (0..20).collect());
}

#[test]
fn the_map_round_trips() {
    let map = one_shard();
    assert_eq!(decode(encode(&map)), Ok(map));
}

#[test]
fn resharding_commands_are_refused_unless_they_fit_the_map() {
    let (mut map, controller_epoch) = (one_shard(), 1);
    let remove = || Command::RemoveShard { controller_epoch };
    let start = |shard, to| Command::StartMigration {
        controller_epoch,
        shard,
        to,
        slots: (0..10).collect(),
    };
    let set_layout = |generation, shards| Command::SetLayout {
        controller_epoch,
        layout: Layout {
            generation,
            shards,
            replicas: 0,
        },
    };
    for (command, is_accepted) in [
        (set_layout(2, 2), true),
        (set_layout(2, 2), false),
        (set_layout(1, 3), false),
        (set_layout(3, 0), false),
        (set_layout(2, 3), true),
        (
            Command::CreateShards {
                controller_epoch,
                shards: Vec::new(),
            },
            false,
        ),
        (remove(), false),
        (
            Command::AddShards {
                controller_epoch,
                shards: 3,
            },
            true,
        ),
        (remove(), true),
        (start(0, 2), false),
        (start(0, 0), false),
        (start(1, 0), false),
        (start(0, 1), true),
        (start(0, 1), false),
        (remove(), false),
    ] {
        let before = map.clone();
        assert_eq!(map.apply(command.clone()), is_accepted, "{command:?}");
        assert_eq!(map != before, is_accepted, "{command:?}");
    }
}

#[test]
fn a_forgotten_node_leaves_its_shard_incomplete() {
    assert!(!ClusterMap::default().has_all_members());
    let mut map = one_shard();
    map.layout.replicas = 2;
    assert!(map.has_all_members());
    assert!(map.apply(Command::Forget {
        controller_epoch: 1,
        name: "c".into()
    }));
    assert!(!map.has_all_members());
}

#[test]
fn an_unassigned_node_may_stay_in_sync_but_not_join() {
    let mut map = one_shard();
    assert!(map.apply(sync(1, 1, &[("a", 1), ("b", 1)])));
    map.shards[0].members = ["a".into()].into();
    assert!(!map.apply(sync(1, 2, &[("a", 1), ("c", 1)])));
    assert!(map.apply(sync(1, 2, &[("a", 1), ("b", 1)])));
}

#[test]
fn a_loss_is_recorded_only_for_a_recovery_and_is_absent_from_earlier_encodings() {
    let record = Command::RecordLoss {
        controller_epoch: 1,
        shard: 0,
        loss: DataLoss {
            epoch: 2,
            members: ["a".into()].into(),
            source: Some("b".into()),
        },
    };
    assert_eq!(record.level(), 5);
    let mut failed_over = one_shard();
    assert!(failed_over.apply(sync(1, 1, &[("a", 1), ("b", 1)])));
    assert!(failed_over.apply(promote(1, id("b", 1))));
    assert!(!failed_over.apply(record.clone()));

    let mut map = one_shard();
    assert!(map.apply(register(id("a", 2), Some(1))));
    assert!(!map.apply(record.clone()), "nothing was promoted");
    assert!(map.apply(promote(1, id("b", 1))));
    assert!(map.apply(record.clone()) && !map.apply(record));
    assert_eq!(decode(encode(&map)), Ok(map));
    // Release 0.5.0 encodes the empty map like this.
    assert_eq!(
        encode(&ClusterMap::default())[..],
        [1, 0, 0, 0, 0, 0, 0, 0, 0]
    );
}
