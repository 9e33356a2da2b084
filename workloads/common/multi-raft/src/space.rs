//! Tells the Raft groups about the volume's free space and the size of the state store.

use std::path::Path;
use std::time::{Duration, Instant};

use prometheus::IntGauge;
use quorate_multi_raft_core::Input;
use quorate_store::Disk;
use tokio::sync::watch;

use crate::data::STATE;
use crate::events::{Event, Events};

/// Gives followers time to fetch the entries of a segment. Afterwards they need a snapshot.
const RECLAIM_INTERVAL: Duration = Duration::from_secs(5);
const STORE_SIZE_INTERVAL: Duration = Duration::from_secs(5);

/// A measurement of a member's volume.
#[derive(Clone, Copy, Debug, Default)]
pub struct FreeSpace {
    /// Excludes what the member withholds for its ballast and for compactions.
    pub bytes: u64,
    /// Whether that is below the reserve.
    pub is_full: bool,
    /// Whether the memtables fit on the volume.
    pub can_flush: bool,
}

pub(crate) async fn follow(mut space: watch::Receiver<FreeSpace>, gauge: IntGauge, events: Events) {
    let mut was_full = false;
    let mut waiting_since = Instant::now();
    space.mark_changed();
    while space.changed().await.is_ok() {
        let free = *space.borrow_and_update();
        gauge.set(i64::try_from(free.bytes).unwrap_or(i64::MAX));
        if std::mem::replace(&mut was_full, free.is_full) != free.is_full {
            events.send(Event::Input(Input::ReadOnly(free.is_full)));
            waiting_since = Instant::now();
        }
        if free.is_full && free.can_flush && waiting_since.elapsed() >= RECLAIM_INTERVAL {
            events.send(Event::Input(Input::ReclaimLog));
            waiting_since = Instant::now();
        }
    }
}

pub(crate) async fn measure_store(disk: Disk, events: Events) {
    loop {
        let disk = disk.clone();
        match tokio::task::spawn_blocking(move || disk.size(Path::new(STATE))).await {
            Ok(Ok(bytes)) => events.send(Event::Input(Input::StoreSize(bytes))),
            Ok(Err(error)) => tracing::warn!(%error, "the size of the state store is unknown"),
            // The runtime is shutting down.
            Err(_) => return,
        }
        tokio::time::sleep(STORE_SIZE_INTERVAL).await;
    }
}
