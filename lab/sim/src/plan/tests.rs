//! Plans in the simulator: verdicts, determinism, pace, measured effects and refusals.

use quorate_check::{Budget, Checker};
use quorate_history::Verdict;
use quorate_lab_plan::Plan;

use crate::{Simulated, simulate};

const RAFT: &str = "target: RaftCluster";
const CACHE: &str = "target: {kind: Cache, spec: {mode: Cluster, replicas: 2, replication: {acknowledge: Replica}}}";
const LOG: &str = "target: {kind: CommitLog, spec: {brokers: 3}}";
const KV: &str = "target: {kind: KvStore, spec: {ranges: {splitRequestsPerSecond: 10}}}";
const LIMITER: &str = "target: {kind: RateLimiter, spec: {mode: Cluster, replicas: 3, rules: [{name: r, by: [user], limit: 2, unit: Hour, algorithm: SlidingLog, onPartition: Deny}]}}";

/// A plan in which each fault has one turn.
fn plan(target: &str, workload: &str, faults: &[&str]) -> Plan {
    let nemesis =
        |fault| format!("{{fault: {fault}, interval: 1s, duration: 2s, awaitReady: true}}");
    let nemeses = faults.iter().map(nemesis).collect::<Vec<_>>().join(", ");
    let seconds = 1 + 3 * faults.len();
    Plan::parse(&format!(
        "{{{target}, workload: {workload}, rate: 50, duration: {seconds}s, nemeses: [{nemeses}]}}"
    ))
    .unwrap()
}

fn assert_verdict(plan: &Plan, checker: &Checker, verdict: Verdict) -> Simulated {
    let (run, name) = (simulate(plan, 1).unwrap(), plan.target.name());
    assert_eq!(
        run.invariants.verdict,
        Verdict::Valid,
        "{name}: {}",
        run.invariants
    );
    let result = quorate_check::run(checker, &run.history, &Budget::default()).unwrap();
    assert_eq!(result.verdict, verdict, "{name}: {result}");
    run
}

#[test]
fn every_kind_is_valid_and_reproducible_under_its_faults() {
    let scale = "scale, by: 1";
    for (target, workload, checker, own_faults) in [
        (
            RAFT,
            "{type: register, deletes: true}",
            Checker::Linearizable,
            &[
                "disk-slow",
                "disk-full",
                "disk-error",
                scale,
                "disk-corrupt",
            ][..],
        ),
        (CACHE, "set", Checker::Set, &["terminate", scale]),
        (
            LOG,
            "log",
            Checker::Log,
            &["terminate", "disk-slow", "disk-full", "disk-corrupt"],
        ),
        (
            "target: GeoStore",
            "{type: crdt, routing: random}",
            Checker::Crdt,
            &[],
        ),
        (
            "target: GeoStore",
            "counter",
            Checker::EventualCounter,
            &["clock-jump", "disk-full", scale],
        ),
        (
            "target: JobQueue",
            "jobs",
            Checker::Jobs,
            &["kill, among: worker"],
        ),
        (LIMITER, "rate", Checker::Rate, &["terminate"]),
        (
            KV,
            "mixed",
            Checker::MixedLevels,
            &["clock-jump", "terminate", "disk-full", scale],
        ),
    ] {
        let faults = [
            &["kill", "pause", "partition", "delay", "power-loss"],
            own_faults,
        ]
        .concat();
        let plan = plan(target, workload, &faults);
        let run = assert_verdict(&plan, &checker, Verdict::Valid);
        let effective = run
            .history
            .faults
            .iter()
            .filter(|fault| fault.effect.is_some());
        assert_eq!(
            effective.count(),
            faults.len(),
            "{target}: {:?}",
            run.history.faults
        );
        assert!(
            run == simulate(&plan, 1).unwrap(),
            "{target} is not reproducible"
        );
    }
}

#[test]
fn transactions_and_scans_span_ranges() {
    for (workload, checker) in [
        ("bank", Checker::Bank),
        ("list-append", Checker::StrictSerializable),
        ("set", Checker::Set),
    ] {
        assert_verdict(
            &plan(KV, workload, &["partition", "kill"]),
            &checker,
            Verdict::Valid,
        );
    }
}

#[test]
fn a_cut_off_member_serves_only_requests_that_need_one_replica() {
    let plan = plan(
        "target: KvStore",
        "{type: mixed, timeout: 50ms}",
        &["partition, nodes: leader"; 2],
    );
    let history = assert_verdict(&plan, &Checker::MixedLevels, Verdict::Valid).history;
    let mut functions = std::collections::BTreeSet::new();
    for fault in &history.faults {
        for operation in history
            .operations
            .iter()
            .filter(|it| it.node.as_ref() == fault.nodes.first())
        {
            if fault.started < operation.invoked && operation.returned < fault.ended {
                assert_eq!(
                    operation.is_ok(),
                    operation.f.starts_with("eventual-"),
                    "{operation:?}"
                );
                functions.insert(operation.f.as_str());
            }
        }
    }
    assert!(
        functions.contains("eventual-write") && functions.contains("write"),
        "{functions:?}"
    );
}

#[test]
fn weaker_settings_are_invalid() {
    for (target, workload, checker) in [
        (
            RAFT,
            "{type: register, reads: stale}",
            Checker::Linearizable,
        ),
        // With the default timeout, one write blocks a cut-off client for the whole partition.
        (
            KV,
            "{type: register, reads: stale, keys: 2, timeout: 100ms}",
            Checker::Linearizable,
        ),
        (&CACHE.replace("Replica", "Primary"), "set", Checker::Set),
        (LOG, "{type: log, keys: 1, writes: one}", Checker::Log),
        (&LIMITER.replace("Deny", "Allow"), "rate", Checker::Rate),
    ] {
        assert_verdict(
            &plan(target, workload, &["partition, nodes: leader"]),
            &checker,
            Verdict::Invalid,
        );
    }
    for (reads, verdict) in [("stale", Verdict::Invalid), ("session", Verdict::Valid)] {
        let workload = format!("{{type: set, keys: 1, routing: random, reads: {reads}}}");
        assert_verdict(
            &plan("target: GeoStore", &workload, &["partition"; 2]),
            &Checker::Session,
            verdict,
        );
    }
}

#[test]
fn a_cache_loses_writes_only_to_a_power_loss_between_two_syncs() {
    for (fsync, fault, may_lose) in [
        ("Always", "power-loss, nodes: all", false),
        ("EverySecond", "kill, nodes: all", false),
        ("EverySecond", "power-loss, nodes: all", true),
    ] {
        let persistence = format!("persistence: {{appendFsync: {fsync}}}, mode");
        let target = CACHE.replace("mode", &persistence);
        let plan = plan(&target, "set", &[fault; 2]);
        // A power loss keeps a random part of the unsynced writes, so not every seed loses one.
        let loses_writes = (1..=4).any(|seed| {
            let run = simulate(&plan, seed).unwrap();
            assert_eq!(run.invariants.verdict, Verdict::Valid, "{}", run.invariants);
            let result = quorate_check::run(&Checker::Set, &run.history, &Budget::default());
            result.unwrap().verdict != Verdict::Valid
        });
        assert_eq!(loses_writes, may_lose, "{fsync}, {fault}");
    }
}

#[test]
fn size_concurrency_rate_and_duration_shape_the_history() {
    let text = "{target: {kind: RaftCluster, spec: {members: 5}}, workload: set, concurrency: 7, rate: 70, duration: 2s}";
    let plan = Plan::parse(text).unwrap();
    let history = simulate(&plan, 1).unwrap().history;
    let load = || history.operations.iter().filter(|it| !it.is_final);
    assert_eq!(
        load()
            .filter(|it| it.is_ok() && it.invoked <= 2_000_000)
            .count(),
        140
    );
    assert_eq!(load().map(|it| it.process).max(), Some(6));
    assert_eq!(
        load().filter_map(|it| it.node.as_deref()).max(),
        Some("n-4")
    );
    assert!(history != simulate(&plan, 2).unwrap().history);
}

#[test]
fn a_failed_assertion_is_invalid() {
    let run = simulate(
        &plan("target: RaftCluster, readyTimeout: 1ms", "set", &[]),
        1,
    )
    .unwrap();
    assert_eq!(run.invariants.verdict, Verdict::Invalid);
    assert!(
        run.invariants.anomalies[0]
            .sentence
            .starts_with("liveness: ")
    );
}

#[test]
fn what_the_simulator_lacks_is_refused_by_name() {
    for (target, workload, fault, cause) in [
        (
            RAFT,
            "bank",
            "kill",
            "no `bank` for this target; it has register, set",
        ),
        (RAFT, "set", "cpu-pressure", "no `cpu-pressure`"),
        (RAFT, "set", "scale, by: -3", "cannot scale 3 by -3"),
        (RAFT, "set", "kill, nodes: [x]", "no node x"),
        (
            CACHE,
            "{type: set, routing: random}",
            "kill",
            "workload.routing",
        ),
        (CACHE, "{type: set, keys: 99}", "kill", "workload.keys"),
        ("target: Cache", "set", "kill", "target.spec.mode"),
        (
            "target: {kind: RaftCluster, spec: {members: 9}}",
            "set",
            "kill",
            "1 to 7, not 9",
        ),
        (
            "target: {kind: RaftCluster, spec: {timing: {electionTimeoutMs: 1}}}",
            "set",
            "kill",
            "target.spec.timing.electionTimeoutMs",
        ),
    ] {
        let error = format!(
            "{:#}",
            simulate(&plan(target, workload, &[fault]), 1).unwrap_err()
        );
        assert!(error.contains(cause), "{error}");
    }
}
