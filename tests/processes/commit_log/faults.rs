//! Tests CommitLog brokers under full disks, power loss and corrupt segments.

use std::fs::File;
use std::os::unix::fs::FileExt;

use anyhow::{Context, Result, ensure};
use quorate_testkit::commit_log::TOPIC;
use quorate_testkit::{Crash, CrashFs, Expect, Load, condition, signal};
use rustix::process::Signal;

use super::brokers::BROKERS;
use super::{DEADLINE, EXAMPLE, KIND, Log, READ, numbers};
use crate::test_lock::lock_machine;

const CAPACITY_BYTES: u64 = 4 << 30;
/// The byte at which a segment is damaged. All records around it were acknowledged before the first fault.
const DAMAGED_AT: usize = 100_000;

impl Log {
    /// Starts the load, and lets a consumer group read some of it.
    fn loaded(&self) -> Result<(Load, String)> {
        let (load, addresses) = (self.load()?, self.addresses()?);
        ensure!(self.consume_next(&addresses)? == numbers(0..READ));
        Ok((load, addresses))
    }

    fn wait_healthy(&self, addresses: &str) -> Result<()> {
        self.wait_in_sync(addresses)?;
        self.up.wait_ready(KIND, "demo", DEADLINE)
    }
}

#[test]
#[ignore = "it takes a minute: make soak PART=processes/commit-log"]
fn records_survive_full_disks_and_power_loss() -> Result<()> {
    let _lock = lock_machine();
    let folder = tempfile::tempdir()?;
    let disk = CrashFs::mount(&folder.path().join("state/volumes"), CAPACITY_BYTES)?;
    let log = Log::start_cluster(folder)?;
    let (load, addresses) = log.loaded()?;
    for crash in [Crash::Lose, Crash::Tear(7), Crash::Tear(8)] {
        load.measure_fault(&format!("power lost ({crash:?})"), Expect::Outage, || {
            let lost = log.up.lose_power(&disk, crash, DEADLINE)?;
            println!("commit log: {lost} bytes had not been synced");
            log.wait_healthy(&addresses)
        })?;
    }
    let kcat = format!("kcat -b {addresses} -p 0");
    let write = format!("seq 9999 | {kcat} -P -t other -X retries=0");
    log.run_shell(&[&write])?;
    load.measure_fault("no space on any disk", Expect::Outage, || {
        disk.set_capacity(0);
        let refused = log
            .run_shell(&[&write])
            .err()
            .context("the write succeeded on a full disk")?;
        ensure!(refused.to_string().contains("Broker: "), "{refused}");
        let read = log.run_shell(&[&format!("{kcat} -C -t {TOPIC} -c 9 -q")])?;
        ensure!(read == numbers(0..9), "{read:?}");
        disk.set_capacity(CAPACITY_BYTES);
        log.wait_healthy(&addresses)
    })?;
    log.verify(load)
}

#[test]
#[ignore = "it takes a minute: make soak PART=processes/commit-log"]
fn a_corrupt_or_truncated_segment_is_refetched() -> Result<()> {
    let _lock = lock_machine();
    let log = Log::start_cluster(tempfile::tempdir()?)?;
    let (load, addresses) = log.loaded()?;
    for (role, after_leader) in [("leader", 0), ("follower", 1)] {
        for (what, is_flip) in [("has a bit flipped", true), ("is cut short", false)] {
            let leader = log.wait_in_sync(&addresses)?;
            let broker = log.broker((leader + after_leader) % BROKERS as i64)?;
            let find_segments =
                format!("find state/volumes -path '*{}*/topics/*.log'", broker.name);
            let largest = log.run_shell(&[&format!("ls -S $({find_segments}) | head -1")])?;
            let segment = log.folder.path().join(largest.trim());
            let whole = std::fs::read(&segment)?;
            let whole = whole
                .get(..2 * DAMAGED_AT)
                .context("the segment is too short")?;
            load.measure_fault(
                &format!("a {role}'s segment {what}"),
                Expect::Service,
                || {
                    let file = File::options().write(true).open(&segment)?;
                    match is_flip {
                        true => file.write_all_at(&[whole[DAMAGED_AT] ^ 4], DAMAGED_AT as u64)?,
                        false => file.set_len(DAMAGED_AT as u64)?,
                    }
                    // A restart checks the segment's length and starts a scrub, which is otherwise due once a day.
                    signal(broker.pid, Signal::KILL)?;
                    log.up.wait("the segment is repaired", DEADLINE, || {
                        Ok(std::fs::read(&segment)?.starts_with(whole))
                    })?;
                    log.wait_healthy(&addresses)
                },
            )?;
        }
    }
    log.verify(load)
}

#[test]
fn a_sole_replica_with_a_corrupt_tail_goes_offline_and_is_reported() -> Result<()> {
    quorate_requirements::require!(FUSE, KCAT);
    let _lock = lock_machine();
    let folder = tempfile::tempdir()?;
    let disk = CrashFs::mount(&folder.path().join("state/volumes"), CAPACITY_BYTES)?;
    let log = Log::start(EXAMPLE, folder)?;
    let kcat = format!("kcat -b {} -p 0", log.addresses()?);
    log.run_shell(&[&format!("seq 0 8 | {kcat} -P -t harmed")])?;
    let segment = log.run_shell(&["find state/volumes -path '*/topics/*.log' -size +0"])?;
    let segment = log.folder.path().join(segment.trim());
    log.run_shell(&[&format!("seq 0 8 | {kcat} -P -t whole")])?;
    let mut damaged = std::fs::read(&segment)?;
    *damaged.last_mut().context("the segment is empty")? ^= 4;
    {
        let file = File::options().write(true).open(&segment)?;
        file.write_all_at(&damaged, 0)?;
        file.sync_data()?;
    }
    log.up.lose_power(&disk, Crash::Lose, DEADLINE)?;
    log.up.wait("another topic is served", DEADLINE, || {
        Ok(log.run_shell(&[&format!("{kcat} -C -t whole -e -q")])? == numbers(0..9))
    })?;
    ensure!(std::fs::read(&segment)? == damaged, "the log was cut");
    log.up.wait("the status locates the damage", DEADLINE, || {
        let resource = log.up.get(KIND, "demo")?;
        let printed = condition(&resource, "Degraded").context("no condition")?;
        let names_segment = printed.2.contains("harmed") && printed.2.contains(".log");
        ensure!(printed.1 == "DataOffline" && names_segment, "{printed:?}");
        Ok(true)
    })?;
    let reset = || anyhow::Ok(log.up.get(KIND, "demo")?["status"]["data"]["reset"].clone());
    ensure!(reset()?.is_null());
    log.run_shell(&[&format!(
        r#"curl -fsS -H content-type:application/json {}:7070/topics/harmed/salvage \
           -d '{{"partition": 0, "acceptDataLoss": true}}'"#,
        log.broker(0)?.address
    )])?;
    log.up.wait("the salvage is a DataReset", DEADLINE, || {
        let reset = reset()?;
        Ok(reset["cause"].to_string().contains("salvage"))
    })
}
