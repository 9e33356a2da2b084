//! Tests a RaftCluster whose members are paused or partitioned: the operator restarts none.

use crate::lab::run;
use crate::test_lock::lock_machine;

fn serves_without_a_restart(fault: &str, nodes: &str) {
    let _lock = lock_machine();
    let plan = format!(
        "target: RaftCluster
workload: {{type: register, keys: 40, deletes: true, routing: random, timeout: 1s}}
rate: 100
duration: 13s
nemeses: [{{fault: {fault}, nodes: {nodes}, interval: 1s, duration: 12s}}]"
    );
    let run = run(&plan, &[]);
    assert!(!run.assert_verdict("valid").writers_during(0).is_empty());
    for ordinal in 0..3 {
        let log = run.read(&format!("logs/lab-rcl-{ordinal}.log"));
        assert_eq!(log.matches("serving").count(), 1, "{log}");
    }
}

#[test]
#[ignore = "a long fault run: make soak PART=processes/raft-cluster"]
fn a_follower_and_then_the_leader_is_paused_and_resumed() {
    serves_without_a_restart("pause", "follower");
    serves_without_a_restart("pause", "leader");
}

#[test]
fn the_leader_is_partitioned_and_healed() {
    serves_without_a_restart("partition", "leader");
}
