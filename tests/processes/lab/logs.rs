//! Tests of the `log`, `queue` and `rate` workloads. The JobQueue's fault tests run `jobs`.

use anyhow::Result;
use quorate_testkit::commit_log::Kafka;

use super::lab_run::run;
use crate::test_lock::lock_machine;

#[test]
fn a_broker_is_a_valid_log_and_queue() {
    let _lock = lock_machine();
    for workload in ["log", "queue"] {
        let plan = format!(
            "target: {{kind: CommitLog, spec: {{brokers: 1}}}}
workload: {{type: {workload}, timeout: 30s}}
duration: 1s
minOperations: 1"
        );
        run(&plan, &[]).assert_verdict("valid");
    }
}

#[test]
fn a_volatile_rate_limiter_exceeds_its_limit_after_a_kill() {
    let _lock = lock_machine();
    let plan = "target:
  kind: RateLimiter
  spec: {persistence: {enabled: false}, rules: [{name: all, limit: 3, unit: Day}]}
workload: rate
duration: 3s
nemeses: [{fault: kill, interval: 2s, duration: 500ms}]";
    let run = run(plan, &[]);
    run.assert_verdict("invalid");
    assert!(run.stdout.contains("limit-exceeded"), "{}", run.stdout);
}

#[test]
#[ignore = "downloads Kafka and takes two minutes: make soak PART=lab/faults"]
fn apache_kafka_is_a_valid_log() -> Result<()> {
    let _lock = lock_machine();
    let env = format!(
        "env: {{CLASSPATH: {:?}, ",
        Kafka::get()?.libraries.join("*")
    );
    let plan = include_str!("../../../examples/lab/kafka.yaml").replace("env: {", &env);
    run(&plan, &[]).assert_verdict("valid");
    Ok(())
}
