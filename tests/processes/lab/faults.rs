//! Every local fault has a measured effect on real members. A run without one would be `unknown`.

use std::collections::BTreeSet;

use super::run;

/// Runs each nemesis once on a RaftCluster, and returns the number of fault types that took effect.
fn effective_faults(seconds: u32, nemeses: &[&str]) -> usize {
    let nemeses: Vec<_> = nemeses
        .iter()
        .map(|faults| {
            format!(
                "{{combine: [{faults}], interval: 1s, duration: 2s, times: 1, awaitReady: true}}"
            )
        })
        .collect();
    let plan = format!(
        "target: {{kind: RaftCluster, spec: {{members: 3}}}}\n\
         workload: register\nrate: 50\nminOperations: 2\nduration: {seconds}s\nnemeses: [{}]\n",
        nemeses.join(", ")
    );
    let faults = run(&plan, &[]).assert_verdict("valid").history().faults;
    let effective = faults.iter().filter(|fault| fault.effect.is_some());
    effective
        .map(|fault| &fault.name)
        .collect::<BTreeSet<_>>()
        .len()
}

#[test]
fn hooks_proxy_and_file_system_work_together() {
    quorate_requirements::require!(FUSE);
    let faults = "{fault: partition, nodes: follower}, {fault: delay, nodes: all, delay: 5ms}, \
        {fault: clock-skew, nodes: all}, {fault: memory-pressure, nodes: all, size: 64Mi}, \
        {fault: disk-slow, nodes: all, delay: 1ms}";
    assert_eq!(effective_faults(3, &[faults]), 5);
}

#[test]
#[ignore = "takes a minute: make soak PART=lab/faults"]
fn the_remaining_faults_take_effect() {
    let nemeses = [
        "{fault: corrupt-messages, nodes: leader}",
        "clock-jump, cpu-pressure",
        "terminate",
        "{fault: power-loss, nodes: all}",
        "disk-full",
        "disk-error",
        "scale",
        "upgrade",
        "disk-corrupt",
    ];
    assert_eq!(effective_faults(28, &nemeses), 10);
}

/// A RaftCluster never reads the clock that the lab moves. A GeoStore stamps each write with it.
#[test]
#[ignore = "slow: make soak PART=lab/faults"]
fn members_read_a_skewed_or_jumping_clock() {
    let plan = "{target: GeoStore, workload: set, rate: 50, duration: 8s, nemeses: [\
        {fault: clock-skew, interval: 1s, duration: 2s, times: 1}, \
        {fault: clock-jump, interval: 1s, duration: 2s, times: 1}]}";
    let faults = run(plan, &[]).assert_verdict("valid").history().faults;
    assert_eq!(faults.len(), 2);
    for fault in faults {
        let effect = fault.effect.unwrap();
        let (_, reads) = effect.split_once("(read ").unwrap();
        assert!(!reads.starts_with('0'), "{}: {effect}", fault.name);
    }
}
