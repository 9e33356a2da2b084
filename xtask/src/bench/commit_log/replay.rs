//! A consumer that replays a topic from the disk, again and again, while a producer is measured.

use std::fs::File;
use std::path::Path;
use std::time::Instant;

use anyhow::{Result, anyhow};
use rustix::fs::{Advice, fadvise};

use super::clients::{Clients, Measurement};
use super::scenarios::{CONSUMED, KIBIBYTE};

const TOPIC: &str = "cold";
const RECORDS: u64 = 300_000;

/// Writes the topic.
pub fn prepare(clients: &Clients, address: &str) -> Result<()> {
    clients.create(&KIBIBYTE, address, TOPIC, true)?;
    clients.run(&KIBIBYTE, address, TOPIC, RECORDS).map(drop)
}

/// Replays at full speed until `measure` returns. `folder` holds the brokers' data.
pub fn beside(
    clients: &Clients,
    address: &str,
    folder: &Path,
    measure: impl FnOnce() -> Result<Measurement> + Send,
) -> Result<Measurement> {
    evict(folder)?;
    std::thread::scope(|scope| {
        let (producer, started, mut bytes) = (scope.spawn(measure), Instant::now(), 0);
        while !producer.is_finished() {
            clients.run(&CONSUMED, address, TOPIC, RECORDS)?;
            bytes += RECORDS * KIBIBYTE.bytes;
            evict(folder)?;
        }
        Ok(Measurement {
            replayed_per_second: bytes as f64 / started.elapsed().as_secs_f64(),
            ..producer
                .join()
                .map_err(|_| anyhow!("the producer panicked"))??
        })
    })
}

/// Drops the files below a folder from the page cache, except those that are being written: that would start their writeback.
fn evict(folder: &Path) -> Result<()> {
    for entry in std::fs::read_dir(folder)? {
        let path = entry?.path();
        // Brokers rename their temporary files.
        let Ok(file) = File::open(&path) else {
            continue;
        };
        let metadata = file.metadata()?;
        if metadata.is_dir() {
            evict(&path)?;
        } else if metadata
            .modified()?
            .elapsed()
            .is_ok_and(|age| age.as_secs() >= 1)
        {
            fadvise(file, 0, None, Advice::DontNeed)?;
        }
    }
    Ok(())
}
