//! Runs plans against real etcd and Redis.

use std::process::Command;

use anyhow::Result;

use super::key_value::WORKLOADS;
use super::lab_run::LabRun;
use crate::shell::cached;
use crate::test_lock::{lock_machine, quorate};

const ETCD: &str = include_str!("../../../examples/lab/etcd.yaml");

/// Three primaries. The last node joins them into a cluster.
const REDIS_CLUSTER: &str = r#"
target:
  protocol: redis
  nodes:
    - name: redis
      count: 3
      port: 6379
      peerPorts: [16379]
      peer: "{address}:6379"
      command: [sh, start.sh]
      files:
        start.sh: |
          if [ {index} = 2 ]; then
            until redis-cli --cluster create $(echo {peers} | tr , ' ') --cluster-yes; do sleep 1; done &
          fi
          exec redis-server --bind {listen} --protected-mode no --cluster-enabled yes --cluster-announce-ip {address}
duration: 3s
nemeses: [{fault: pause, interval: 1s, duration: 1s}]
"#;

fn run_with(tool: &str, install: &str, plan: &str) -> Result<LabRun> {
    let (folder, mut command) = (cached(tool, install)?, Command::new(quorate()));
    command.env(
        "PATH",
        format!("{}:{}", folder.display(), std::env::var("PATH")?),
    );
    Ok(LabRun::start(command, plan, &[]).finish())
}

fn run_etcd(plan: &str) -> Result<LabRun> {
    run_with(
        "etcd-server",
        "apt-get download etcd-server && dpkg -x *.deb . && mv usr/bin/etcd .",
        plan,
    )
}

fn run_redis(plan: &str) -> Result<LabRun> {
    // Debian's redis-check-rdb is also the server, selected by argv[0].
    run_with(
        "redis-server",
        "ln -s \"$(command -v redis-check-rdb)\" redis-server",
        plan,
    )
}

#[test]
#[ignore = "downloads etcd and takes four minutes: make soak PART=lab/faults"]
fn etcd_is_valid_under_every_workload_but_not_with_stale_reads() -> Result<()> {
    let _lock = lock_machine();
    let run = |workload: &str| {
        run_etcd(&ETCD.replace("workload: register", &format!("workload: {workload}")))
    };
    for workload in WORKLOADS {
        run(workload)?.assert_verdict("valid");
    }
    run("{type: register, reads: stale}")?.assert_verdict("invalid");
    Ok(())
}

#[test]
#[ignore = "takes a minute: make soak PART=lab/faults"]
fn the_report_lists_the_writes_that_redis_with_sentinel_loses() -> Result<()> {
    let _lock = lock_machine();
    let run = run_redis("redis-sentinel")?;
    let (operations, report) = (
        run.assert_verdict("invalid").history().operations,
        run.read("report.html"),
    );
    let final_reads = operations.iter().filter(|it| it.is_final);
    let kept: Vec<_> = final_reads
        .filter_map(|it| it.result.as_array())
        .flatten()
        .collect();
    let adds = operations
        .iter()
        .enumerate()
        .filter(|(_, it)| it.f == "add" && it.is_ok());
    let lost: Vec<_> = adds
        .filter(|(_, add)| !kept.contains(&&add.value))
        .collect();
    assert!(!lost.is_empty() && !kept.is_empty());
    for (index, add) in lost {
        assert!(
            report.contains(&format!("#{index} (add ")),
            "the report lacks {add}"
        );
    }
    Ok(())
}

#[test]
#[ignore = "takes a minute: make soak PART=lab/faults"]
fn a_redis_cluster_without_failovers_is_valid_under_every_workload() -> Result<()> {
    let _lock = lock_machine();
    for workload in WORKLOADS {
        run_redis(&format!("{REDIS_CLUSTER}workload: {workload}"))?.assert_verdict("valid");
    }
    Ok(())
}
