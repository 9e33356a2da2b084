//! The recovery benchmark's two loads: the fill, and the steady writes that continue during recovery.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{LazyLock, Mutex};
use std::time::{Duration, Instant};

use anyhow::Result;
use bytes::Bytes;

use super::protocol::{Entry, Target};
use super::subject::{Kind, Subject};

const CLIENTS: u32 = 16;
const STEADY_KEYS: u64 = 100_000;
const STEADY_VALUE_BYTES: usize = 200;
const SAMPLE_KEYS: u64 = 200;

/// Values are slices of this. It is larger than the window of any compression in the stores.
static RANDOM: LazyLock<Bytes> = LazyLock::new(|| {
    let mut bytes = vec![0; 128 << 20];
    fastrand::fill(&mut bytes);
    bytes.into()
});

fn entry(prefix: &str, index: u64, value_bytes: usize) -> Entry {
    let start = fastrand::Rng::with_seed(index).usize(..RANDOM.len() - value_bytes);
    let value = RANDOM.slice(start..start + value_bytes);
    (format!("{prefix}{index:09}"), value)
}

fn on_threads(clients: u32, client: impl Fn(usize) -> Result<()> + Sync) -> Result<()> {
    let client = &client;
    std::thread::scope(|scope| {
        let threads = (0..clients as usize).map(|index| scope.spawn(move || client(index)));
        Vec::from_iter(threads)
            .into_iter()
            .try_for_each(|thread| thread.join().expect("a client does not panic"))
    })
}

/// Writes the subject's entries as fast as the store accepts them.
pub fn fill(subject: &Subject, target: &Target) -> Result<()> {
    let next = AtomicU64::new(0);
    // More workflows at once would exceed the limit of unfinished jobs.
    let clients = if subject.kind == Kind::JobQueue {
        1
    } else {
        CLIENTS
    };
    on_threads(clients, |client| {
        let firsts = std::iter::repeat_with(|| next.fetch_add(subject.batch, Relaxed));
        let batches = firsts.take_while(|first| *first < subject.entries);
        let batches = batches.map(|first| {
            let indices = first..subject.entries.min(first + subject.batch);
            Vec::from_iter(indices.map(|index| entry("data", index, subject.value_bytes)))
        });
        target.write(client, batches)
    })
}

/// Checks that what [`fill`] wrote is there.
pub fn check(subject: &Subject, target: &Target) -> Result<()> {
    let indices = (0..SAMPLE_KEYS).map(|_| fastrand::u64(..subject.entries));
    let sample = indices.map(|index| entry("data", index, subject.value_bytes));
    target.check(&Vec::from_iter(sample), subject.entries, subject.batch)
}

/// What the clients of the steady load saw.
#[derive(Debug, Default)]
pub struct Waits {
    pub writes: u64,
    /// The longest time until a write was acknowledged, with its retries.
    pub longest: Duration,
}

/// Runs `work` under the steady load. `work` can take the figures so far, which resets them.
pub fn under_load<T>(
    subject: &Subject,
    target: &Target,
    work: impl FnOnce(&dyn Fn() -> Waits) -> Result<T>,
) -> Result<T> {
    let is_done = AtomicBool::new(false);
    let waits = Mutex::new(Waits::default());
    let lock = || waits.lock().expect("a client does not panic");
    let client = |client| {
        let interval = Duration::from_secs(CLIENTS.into()) / subject.writes_per_second;
        let mut sent_at: Option<Instant> = None;
        let batches = std::iter::from_fn(|| {
            if let Some(waited) = sent_at.map(|sent_at| sent_at.elapsed()) {
                let mut waits = lock();
                waits.writes += 1;
                waits.longest = waits.longest.max(waited);
                drop(waits);
                std::thread::sleep(interval.saturating_sub(waited));
            }
            sent_at = Some(Instant::now());
            let entry = entry("load", fastrand::u64(..STEADY_KEYS), STEADY_VALUE_BYTES);
            (!is_done.load(Relaxed)).then(|| vec![entry])
        });
        target.write(client, batches)
    };
    std::thread::scope(|scope| {
        let load = scope.spawn(|| on_threads(CLIENTS.min(subject.writes_per_second), client));
        let result = work(&|| std::mem::take(&mut *lock()));
        is_done.store(true, Relaxed);
        let loaded = load.join().expect("a client does not panic");
        result.and_then(|result| loaded.map(|()| result))
    })
}
