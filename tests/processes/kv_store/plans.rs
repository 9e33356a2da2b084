//! A short lab plan. The soak runs the full plans in `examples/lab`.

use crate::lab::run;
use crate::test_lock::lock_machine;

#[test]
fn batches_stay_atomic_while_ranges_split_and_a_leader_is_killed() {
    let _lock = lock_machine();
    // The accounts exceed the split size.
    let plan = "
target: {kind: KvStore, spec: {ranges: {splitBytes: 4096, mergeBytes: 0}}}
workload: {type: bank, keys: 100, timeout: 10s}
concurrency: 4
rate: 50
duration: 5s
nemeses: [{fault: kill, nodes: leader, interval: 3s, duration: 2s}]";
    run(plan, &[]).assert_verdict("valid");
}
