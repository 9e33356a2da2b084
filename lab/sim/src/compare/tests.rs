//! Each protocol shows the guarantees that it is known for, and lacks the others.

use quorate_history::Verdict::{Invalid, Valid};
use quorate_lab_plan::Plan;

use super::{DEFAULT_PLAN, Measurement, compare};

fn measure(plan: &str, runs: u64) -> [Measurement; 5] {
    compare(&Plan::parse(plan).unwrap(), 1, runs, &|_| ())
        .unwrap()
        .try_into()
        .unwrap()
}

fn assert_guarantees([raft, paxos, synchronous, asynchronous, multi_master]: &[Measurement; 5]) {
    for strong in [raft, paxos, synchronous] {
        assert_eq!(
            (strong.verdicts, strong.lost_writes),
            ([Valid; 5], 0),
            "{}",
            strong.protocol
        );
        assert!(
            strong.availability() < multi_master.availability(),
            "{}",
            strong.protocol
        );
    }
    assert_eq!(
        asynchronous.verdicts,
        [Invalid, Invalid, Invalid, Invalid, Valid]
    );
    assert!(asynchronous.lost_writes > 0);
    assert_eq!(
        (multi_master.verdicts, multi_master.lost_writes),
        ([Invalid, Invalid, Valid, Valid, Valid], 0)
    );
}

#[test]
#[ignore = "slow: make soak PART=units"]
fn the_default_plan_separates_the_protocols() {
    assert_guarantees(&measure(DEFAULT_PLAN, 2));
}

#[test]
fn without_faults_every_protocol_serves_every_request() {
    let plan = "{target: RaftCluster, workload: register, duration: 2s, rate: 50}";
    let rows = measure(plan, 1);
    assert_eq!(rows, measure(plan, 1));
    for row in &rows {
        assert_eq!(
            (row.availability(), row.lost_writes),
            (1.0, 0),
            "{}",
            row.protocol
        );
        assert!(
            row.messages >= 2 * row.writes as u64,
            "{} must reach both peers",
            row.protocol
        );
    }
    let [.., synchronous, asynchronous, multi_master] = rows.map(|row| row.write_latency(50));
    assert!(multi_master < asynchronous && asynchronous < synchronous);
}

#[test]
fn a_plan_that_favors_one_protocol_is_refused() {
    for (fields, cause) in [
        ("target: Cache, workload: set", "for a RaftCluster"),
        ("target: RaftCluster, workload: bank", "workload.type"),
        (
            "target: RaftCluster, workload: set, checkers: [set]",
            "checkers:",
        ),
        (
            "target: RaftCluster, workload: set, expect: {maxErrors: 0}",
            "expect:",
        ),
        (
            "target: RaftCluster, workload: {type: set, reads: stale}",
            "workload.reads",
        ),
        (
            "target: RaftCluster, workload: set, nemeses: [power-loss]",
            "`power-loss`",
        ),
    ] {
        let error = compare(
            &Plan::parse(&format!("{{{fields}}}")).unwrap(),
            1,
            1,
            &|_| (),
        )
        .unwrap_err();
        assert!(error.to_string().contains(cause), "{error}");
    }
}
