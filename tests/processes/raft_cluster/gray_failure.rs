//! Tests gray failures in a RaftCluster: a leader that is reachable but cannot work. Another member must soon take over, and
//! clients must be served while the failure lasts.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_testkit::{CrashFs, Fault, Member, condition, signal};
use rustix::process::Signal;

use super::cluster::{Cluster, DEADLINE, KIND, Spec};

const CAPACITY_BYTES: u64 = 4 << 30;
/// Below the free space reserve, and more than is written during the fault.
const LOW_SPACE: Fault = Fault::FreeSpace(48 << 20);
/// The latency of each write and fsync on a slow disk.
const SLOW: Fault = Fault::Slow(Duration::from_millis(100));
/// A throttled process alternates between running and being paused for these durations.
const RUN_TIME: Duration = Duration::from_millis(15);
const PAUSE_TIME: Duration = Duration::from_millis(185);

/// Waits until another member is the leader and clients are served.
fn wait_new_leader(cluster: &Cluster, old: &Member) -> Result<()> {
    cluster.up.wait("a new leader is elected", DEADLINE, || {
        Ok(cluster.leader()?.name != old.name)
    })?;
    cluster.wait_served()
}

/// Injects a fault into the leader's disk, and checks that the resource reports it.
fn degrade_leader_disk(
    cluster: &mut Cluster,
    disk: &CrashFs,
    fault: Fault,
    reasons: &[&str],
) -> Result<()> {
    cluster.measure_fault(&format!("the leader's disk: {fault:?}"), |cluster| {
        let old = cluster.leader()?;
        let volume: PathBuf = ["default", &format!("data-{}", old.name)].iter().collect();
        disk.inject(&volume, fault)?;
        wait_new_leader(cluster, &old)?;
        cluster
            .up
            .wait("the status reports the fault", DEADLINE, || {
                let resource = cluster.up.get(KIND, &cluster.name)?;
                let degraded = condition(&resource, "Degraded").context("no condition")?;
                let printed = degraded.0 == "True" && reasons.contains(&degraded.1);
                ensure!(printed, "{degraded:?}");
                Ok(true)
            })?;
        disk.heal();
        cluster.wait_ready(DEADLINE)
    })
}

#[test]
fn a_leader_with_a_frozen_or_full_disk_steps_down() -> Result<()> {
    quorate_requirements::require!(FUSE);
    let spec = Spec::default();
    let (mut cluster, disk) = Cluster::start_on_disk("gray", &spec, &[], CAPACITY_BYTES)?;
    let result = degrade_leader_disk(&mut cluster, &disk, Fault::Hang, &["DiskStalled"])
        .and_then(|()| degrade_leader_disk(&mut cluster, &disk, LOW_SPACE, &["DiskFull"]));
    disk.heal();
    cluster.finish_after(result)
}

#[test]
#[ignore = "a long fault run: make soak PART=processes/raft-cluster"]
fn a_leader_with_a_failing_disk_slow_disk_or_slow_cpu_steps_down() -> Result<()> {
    let spec = Spec::default();
    let (mut cluster, disk) = Cluster::start_on_disk("slow", &spec, &[], CAPACITY_BYTES)?;
    cluster.up.expect_fatal_errors("Input/output error");
    let result = degrade_leader_disk(&mut cluster, &disk, Fault::Eio, &["PodNotStarting"])
        // Under many writes a slow disk briefly looks stalled.
        .and_then(|()| degrade_leader_disk(&mut cluster, &disk, SLOW, &["DiskSlow", "DiskStalled"]))
        .and_then(|()| {
            cluster.measure_fault("the leader's core is slow", |cluster| {
                let old = cluster.leader()?;
                let slow = SlowCore::of(old.pid);
                wait_new_leader(cluster, &old)?;
                drop(slow);
                cluster.wait_ready(DEADLINE)
            })
        });
    disk.heal();
    cluster.finish_after(result)
}

/// Throttles a process with SIGSTOP and SIGCONT until it is dropped.
struct SlowCore {
    over: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl SlowCore {
    fn of(pid: i32) -> Self {
        let over = Arc::new(AtomicBool::new(false));
        let seen = Arc::clone(&over);
        let thread = std::thread::spawn(move || {
            while !seen.load(Ordering::Relaxed) && signal(pid, Signal::STOP).is_ok() {
                std::thread::sleep(PAUSE_TIME);
                if signal(pid, Signal::CONT).is_err() {
                    return;
                }
                std::thread::sleep(RUN_TIME);
            }
        });
        let thread = Some(thread);
        Self { over, thread }
    }
}

impl Drop for SlowCore {
    fn drop(&mut self) {
        self.over.store(true, Ordering::Relaxed);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}
