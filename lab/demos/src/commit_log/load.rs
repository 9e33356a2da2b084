//! Load generator for the CommitLog demos: produces increasing numbers to the partitions in turn, and records the acknowledged
//! offsets.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use anyhow::Result;
use quorate_kind_clients::commit_log::producer::Producer;

use super::topic::{ClientThread, REQUEST_TIMEOUT, Record, RecordPosition, TOPIC};
use crate::harness::Harness;

const BATCH: u64 = 20;
const BATCH_INTERVAL: Duration = Duration::from_millis(10);

#[derive(Default)]
struct Shared {
    is_over: AtomicBool,
    acknowledged: AtomicU64,
    longest_ms: AtomicU64,
}

/// A running producer.
pub struct Load {
    shared: Arc<Shared>,
    work: ClientThread<BTreeMap<RecordPosition, Record>>,
}

impl Load {
    pub async fn start(harness: &Harness, partitions: i32) -> Result<Self> {
        let shared = Arc::<Shared>::default();
        let state = Arc::clone(&shared);
        let work = ClientThread::start(harness, REQUEST_TIMEOUT, move |client| {
            let (mut writer, mut written) = (Producer::open(client, TOPIC)?, BTreeMap::new());
            for partition in (0..partitions).cycle() {
                if state.is_over.load(Relaxed) {
                    break;
                }
                let numbers = (state.acknowledged.load(Relaxed)..).take(BATCH as usize);
                let values: Vec<_> = numbers.map(|one| one.to_string().into_bytes()).collect();
                let entries: Vec<_> = values.iter().map(|one| (None, Some(&one[..]))).collect();
                let started = Instant::now();
                let first = writer.write(partition as usize, &entries)?;
                state
                    .longest_ms
                    .fetch_max(started.elapsed().as_millis() as u64, Relaxed);
                state.acknowledged.fetch_add(BATCH, Relaxed);
                let placed = (first..).zip(values);
                written.extend(placed.map(|(at, value)| ((partition, at), (None, Some(value)))));
                std::thread::sleep(BATCH_INTERVAL);
            }
            Ok(written)
        });
        let work = work.await?;
        Ok(Self { shared, work })
    }

    /// Waits for more acknowledgements. Returns the longest batch latency since the last call, in seconds.
    pub async fn wait_written(&self, harness: &Harness) -> Result<f64> {
        let acknowledged = || self.shared.acknowledged.load(Relaxed);
        let wanted = acknowledged() + 10 * BATCH;
        let more = async || Ok((acknowledged() >= wanted).then_some(()));
        harness.wait("records are acknowledged", more).await?;
        Ok(self.shared.longest_ms.swap(0, Relaxed) as f64 / 1000.0)
    }

    /// Stops the producer, and returns the acknowledged records.
    pub async fn stop(self) -> Result<BTreeMap<RecordPosition, Record>> {
        self.shared.is_over.store(true, Relaxed);
        self.work.join().await
    }
}
