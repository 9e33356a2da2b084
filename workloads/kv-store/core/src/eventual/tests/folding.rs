//! Collection, drains, crashes and tombstones.

use quorate_raft::MemberId;

use super::*;

#[test]
fn a_strong_request_folds_the_majority_writes_that_the_leader_missed() {
    let mut cluster = Cluster::new(without_repair());
    let names = ["a", "b", "c", "d"];
    cluster.isolate(&[0]);
    for name in names {
        cluster.write(1, put(name, "v", 2)).unwrap();
    }
    let spans = vec![(key("b"), key("d")), (key("a"), key("c"))];
    cluster.isolate(&[1, 2]);
    assert!(!cluster.collect(spans.clone()));
    cluster.isolate(&[1]);
    assert!(cluster.collect(spans));
    assert_eq!(
        names.map(|name| cluster.members[0].committed(&key(name)).is_some()),
        [true, true, true, false]
    );
}

#[test]
fn an_acknowledged_write_survives_a_crash_before_and_after_its_fold() {
    for seed in 0..40 {
        let mut cluster = Cluster::new(EventualConfig::default());
        cluster.write(0, put("k", "v", 3)).unwrap();
        cluster.run([0, 1, 6][seed as usize % 3]);
        cluster.isolate(&[2]);
        cluster.members[2].crash(seed);
        assert!(cluster.get(2, "k", 1).is_some(), "seed {seed}");
    }
}

#[test]
fn a_move_waits_for_the_only_copy_of_a_write() {
    let mut cluster = Cluster::new(without_repair());
    cluster.isolate(&[2]);
    cluster.set_voters(&[0, 1, 2, 3]);
    cluster.write(2, put("k", "v", 1)).unwrap();
    assert!(!cluster.drain(&[]));
    cluster.isolate(&[]);
    assert!(cluster.drain(&[]));
    cluster.isolate(&[2]);
    cluster.set_voters(&[0, 1, 3]);
    assert_eq!(cluster.get(3, "k", 3).unwrap(), "v");
    // The removed member has not heard of its removal.
    for seed in 0..4 {
        cluster.members[2].crash(seed);
        assert!(cluster.write(2, put("k", "late", 1)).is_err());
    }
}

#[test]
fn a_replaced_member_hands_off_its_writes_when_it_returns() {
    let mut cluster = Cluster::new(EventualConfig::default());
    cluster.isolate(&[2]);
    cluster.write(2, put("k", "v", 1)).unwrap();
    cluster.members[2].crash(0);
    cluster.set_voters(&[0, 1, 2, 3]);
    assert!(cluster.drain(&[MemberId(2)]));
    cluster.set_voters(&[0, 1, 3]);
    cluster.isolate(&[]);
    cluster.run(3);
    assert_eq!(cluster.get(3, "k", 1).unwrap(), "v");
    assert_eq!(cluster.members[2].eventual.stats().index_bytes, 0);
}

/// Member 2 takes these writes alone, and is then replaced.
fn replace_member_with_writes(cluster: &mut Cluster, count: usize) -> Vec<String> {
    let names: Vec<_> = (0..count).map(|number| format!("k{number}")).collect();
    cluster.isolate(&[2]);
    for name in &names {
        cluster.write(2, put(name, "v", 1)).unwrap();
    }
    cluster.members[2].crash(0);
    cluster.set_voters(&[0, 1, 2, 3]);
    assert!(cluster.drain(&[MemberId(2)]));
    cluster.set_voters(&[0, 1, 3]);
    names
}

#[test]
fn the_handoffs_in_flight_are_limited() {
    let mut cluster = Cluster::new(EventualConfig::default());
    replace_member_with_writes(&mut cluster, 50);
    cluster.isolate(&[0, 1, 3]);
    let in_flight = (0..200).map(|_| {
        cluster.tick();
        cluster.members[2].eventual.handoffs()
    });
    assert_eq!(in_flight.max(), Some(32));
    cluster.isolate(&[]);
    cluster.run(20);
    assert_eq!(cluster.members[2].eventual.stats().index_bytes, 0);
}

#[test]
fn handoffs_wait_for_room_in_the_hint_queues() {
    let mut cluster = Cluster::new(EventualConfig {
        max_hint_bytes: 3 << 10,
        ..EventualConfig::default()
    });
    let names = replace_member_with_writes(&mut cluster, 20);
    cluster.isolate(&[]);
    cluster.run(20);
    let stats = cluster.members[2].eventual.stats();
    assert_eq!((stats.index_bytes, stats.dropped_hints), (0, 0));
    for name in &names {
        assert_eq!(cluster.get(3, name, 1).unwrap(), "v");
    }
}

#[test]
fn a_purge_neither_loses_a_write_nor_lets_an_old_hint_undo_a_delete() {
    let mut cluster = Cluster::new(EventualConfig {
        tombstone_lifetime: Duration::from_secs(8),
        anti_entropy_interval: NEVER,
        ..EventualConfig::default()
    });
    cluster.isolate(&[2]);
    cluster.write(2, put("kept", "v", 1)).unwrap();
    cluster.members[2].crash(0);
    cluster.write(3, put("deleted", "v", 2)).unwrap();
    cluster.isolate(&[2, 3]);
    cluster.write(0, delete("deleted", 2)).unwrap();
    cluster.run(12);
    assert!(cluster.members[0].committed(&key("deleted")).is_some());
    cluster.isolate(&[3]);
    cluster.run(12);
    assert_eq!(cluster.members[0].committed(&key("deleted")), None);
    assert_eq!(cluster.members[3].eventual.stats().hints, 1);
    cluster.isolate(&[]);
    cluster.run(2);
    assert_eq!(cluster.get(2, "deleted", 3), None);
    assert_eq!(cluster.get(0, "kept", 1).unwrap(), "v");
}

#[test]
fn a_tombstone_stays_while_a_live_voter_does_not_hand_in_its_writes() {
    let mut cluster = Cluster::new(EventualConfig {
        tombstone_lifetime: Duration::from_secs(8),
        ..EventualConfig::default()
    });
    cluster.write(0, delete("deleted", 3)).unwrap();
    cluster.isolate(&[2]);
    for _ in 0..30 {
        let ctx = &mut cluster.members[0].ctx;
        ctx.peers.on_message(MemberId(2), ctx.now);
        cluster.run(1);
    }
    assert!(cluster.members[0].committed(&key("deleted")).is_some());
    cluster.isolate(&[]);
    cluster.run(12);
    assert_eq!(cluster.members[0].committed(&key("deleted")), None);
}
