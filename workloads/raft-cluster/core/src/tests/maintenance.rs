//! Automatic compaction, alarms and the hash check.

use std::time::Duration;

use super::*;
use crate::layout::record_key;
use crate::table::Table;
use crate::{HashAction, Maintenance, MaintenanceConfig, MemberFacts, Voters};

/// Writes once a second for 100 seconds, as the only member.
fn run(
    stored: &mut Stored,
    retention_seconds: u64,
    max_history_bytes: u64,
    free_bytes: u64,
) -> Header {
    let config = MaintenanceConfig {
        retention: Duration::from_secs(retention_seconds),
        max_history_bytes,
        hash_check_interval: Duration::MAX,
    };
    let facts = MemberFacts {
        id: 1,
        leader_term: Some(1),
        voters: vec![1],
        free_bytes,
        is_full: free_bytes == 0,
    };
    let mut maintenance = Maintenance::new(config, Duration::ZERO);
    for now in (1..=100).map(Duration::from_secs) {
        stored.set("a", "value", 0);
        while let Some(op) = stored.view(|view| maintenance.poll(now, view, &facts)) {
            stored.run(op).unwrap();
        }
    }
    stored.header()
}

#[test]
fn history_is_compacted_by_age_size_and_free_space() {
    let run = |seconds, max, free| run(&mut Stored::default(), seconds, max, free);
    assert_eq!(run(0, 0, 1).compacted, 0);
    assert_eq!(run(10, 1 << 20, 1 << 20).compacted, 90);
    assert!((800..=1000).contains(&run(0, 1000, 1 << 20).history_bytes));
    assert!((800..=1000).contains(&run(0, 1 << 20, 4000).history_bytes));
}

#[test]
fn the_alarm_of_a_full_disk_clears_itself() {
    let mut stored = Stored::default();
    assert_eq!(run(&mut stored, 0, 1 << 20, 0).compacted, 100);
    assert_eq!(stored.view(|it| it.alarms())[0].alarm(), AlarmType::Nospace);
    run(&mut stored, 0, 1 << 20, 1 << 20);
    assert_eq!(stored.view(|it| it.alarms()), []);
}

/// Runs a hash check with writes between the reports. Returns which members must be repaired.
fn check(members: &mut [Stored; 3]) -> [bool; 3] {
    let commit = |members: &mut [Stored; 3], op: Op| {
        members.iter_mut().for_each(|it| _ = it.run(op.clone()))
    };
    let action =
        |member: &Stored, at: usize| member.view(|it| it.hash_action(at as u64, &|| false));
    commit(members, Op::StartHashCheck(Voters { ids: vec![0, 1, 2] }));
    for at in 0..3 {
        let Some(HashAction::Report(report)) = action(&members[at], at) else {
            panic!()
        };
        commit(members, Op::Put(put("later", "", 0)));
        commit(members, Op::ReportHash(report));
    }
    [0, 1, 2].map(|at| matches!(action(&members[at], at), Some(HashAction::Repair(_))))
}

#[test]
fn a_minority_is_repaired_and_without_a_majority_writes_stop() {
    let mut members: [Stored; 3] = Default::default();
    for member in &mut members {
        member.set("a", "", 0);
        member.set("b", "", 0);
    }
    assert_eq!(check(&mut members), [false; 3]);
    members[1].delete(&record_key(b"a"));
    assert_eq!(check(&mut members), [false, true, false]);
    assert!(!members[0].header().is_corrupt);
    members[2].delete(&record_key(b"b"));
    assert_eq!(check(&mut members), [false; 3]);
    for member in &mut members {
        assert_eq!(
            member.run(Op::Put(put("c", "", 0))),
            Err(EtcdError::Corrupt)
        );
    }
    members[0].delete(&record_key(b"a"));
    assert_eq!(check(&mut members), [false, false, true]);
    members[0].set("c", "", 0);
}
