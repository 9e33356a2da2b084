//! A consumer that replays a topic from the disk while a producer is measured.

use std::fs::File;
use std::io::Read;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use rustix::fs::{Advice, fadvise};

use super::clients::{Clients, Measurement, Replayed};
use super::scenarios::{KIBIBYTE, Scenario};

/// Enough to outlast the producer, so that nothing is evicted during a measurement.
const RECORDS: u64 = 3_000_000;
/// Slightly longer than the kernel's delay between free page reports.
const REPORT_INTERVAL: Duration = Duration::from_millis(2500);
const MAX_REPORT_INTERVALS: usize = 40;

fn topic(partitions: i64) -> String {
    format!("cold-{partitions}")
}

/// Writes this percentage of the topic.
pub fn prepare(clients: &Clients, address: &str, partitions: i64, percent: u64) -> Result<()> {
    let scenario = Scenario {
        partitions,
        settings: Some(&["sticky.partitioning.linger.ms=0"]),
        ..KIBIBYTE
    };
    clients.create(&scenario, address, &topic(partitions), true)?;
    clients
        .run(
            &scenario,
            address,
            &topic(partitions),
            RECORDS * percent / 100,
        )
        .map(drop)
}

/// Replays at full speed until `measure` returns.
pub fn beside(
    clients: &Clients,
    address: &str,
    partitions: i64,
    p99_before: f64,
    measure: impl FnOnce() -> Result<Measurement>,
) -> Result<Measurement> {
    let mut consumer = clients.replay(address, &topic(partitions), partitions)?;
    let stdout = consumer.stdout.as_mut().context("no standard output")?;
    stdout
        .read_exact(&mut [0])
        .context("the replay did not start")?;
    let started = Instant::now();
    let measured = measure();
    let seconds = started.elapsed().as_secs_f64();
    let output = consumer.wait_with_output()?;
    ensure!(
        output.status.success(),
        "the replay ended before the producer; if it ran out of records, lower --percent or raise --replay-percent"
    );
    let records = String::from_utf8(output.stdout)?.trim().parse()?;
    Ok(Measurement {
        replayed: Replayed {
            records,
            bytes_per_second: (records * KIBIBYTE.bytes) as f64 / seconds,
            p99_before,
        },
        ..measured?
    })
}

/// Drops the synced files below a folder from the page cache.
///
/// A virtual machine with free page reporting then returns the pages to its host, which can stall its disk for over 100 ms
/// without any read. This waits until the reports have ended.
pub fn evict(folder: &Path) -> Result<()> {
    evict_files(folder)?;
    for _ in 0..MAX_REPORT_INTERVALS {
        let before = free_page_reports();
        std::thread::sleep(REPORT_INTERVAL);
        if free_page_reports() == before {
            break;
        }
    }
    Ok(())
}

/// The interrupt counters of the virtio balloon's reporting queue, if there is one.
fn free_page_reports() -> Option<String> {
    let interrupts = std::fs::read_to_string("/proc/interrupts").ok()?;
    interrupts
        .lines()
        .find(|line| line.ends_with("reporting_vq"))
        .map(str::to_owned)
}

fn evict_files(folder: &Path) -> Result<()> {
    for entry in std::fs::read_dir(folder)? {
        let path = entry?.path();
        // Brokers rename their temporary files.
        let Ok(file) = File::open(&path) else {
            continue;
        };
        match file.metadata()?.is_dir() {
            true => evict_files(&path)?,
            false => fadvise(file, 0, None, Advice::DontNeed)?,
        }
    }
    Ok(())
}
