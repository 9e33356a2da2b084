//! Keeps a member working on a full volume.
//!
//! Clients may add data until only the reserve, the [`ballast`] and the stores' compaction headroom
//! are left. Everything else continues in that space, and deleted data is compacted away, so that
//! writes resume. The ballast covers the case that something else takes the rest.

mod metrics;
mod startup;

use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, Instant};

use anyhow::Context;
pub use quorate_multi_raft::space::FreeSpace;
use quorate_rocks::StoreSpace;
use quorate_store::{FileSystem, RealFs, StateError, ballast};
use quorate_wire::group_limits::FREE_SPACE_RESERVE_BYTES;
use tokio::sync::watch;

/// The reserve of a kind that has no setting for it.
pub const DEFAULT_RESERVE_BYTES: u64 = FREE_SPACE_RESERVE_BYTES.default as u64;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Within this distance of the reserve, a fast writer could use it up between two regular polls.
const NEAR_RESERVE_BYTES: u64 = 1 << 30;
const NEAR_POLL_INTERVAL: Duration = Duration::from_millis(100);
const RECLAIM_INTERVAL: Duration = Duration::from_secs(2);
/// The pause after a scan or compaction, as a multiple of its duration.
const RECLAIM_PAUSE_FACTOR: u32 = 5;
/// What flushes and compactions leave free for logs and small files.
const MARGIN_BYTES: u64 = 8 << 20;

/// A member's data directory. It is watched until it is dropped.
pub struct Volume {
    disk: RealFs,
    reserve_bytes: u64,
    stores: Mutex<Vec<StoreSpace>>,
    free_space: watch::Sender<FreeSpace>,
}

impl Volume {
    /// Creates the directory if needed. A reserve of 0 also disables the ballast. Blocks.
    pub fn open(dir: &Path, reserve_bytes: u64) -> anyhow::Result<Arc<Self>> {
        let disk = RealFs::open(dir).with_context(|| {
            format!(
                "data-dir: {} cannot be used; give a folder that this user may write to",
                dir.display()
            )
        })?;
        let volume = Arc::new(Self {
            disk,
            reserve_bytes,
            stores: Mutex::default(),
            free_space: watch::Sender::default(),
        });
        if let Err(error) = volume.measure() {
            tracing::warn!(%error, "cannot prepare the volume");
        }
        repeat("measure-space", Arc::downgrade(&volume), Self::measure)?;
        repeat("reclaim-space", Arc::downgrade(&volume), Self::reclaim)?;
        Ok(volume)
    }

    /// Withholds headroom for a store on this volume, and compacts it when the volume is full.
    pub fn add_store(&self, store: StoreSpace) {
        self.stores().push(store);
    }

    /// Receives every measurement.
    pub fn free_space(&self) -> watch::Receiver<FreeSpace> {
        self.free_space.subscribe()
    }

    fn stores(&self) -> MutexGuard<'_, Vec<StoreSpace>> {
        self.stores.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn measure(&self) -> Result<Duration, StateError> {
        let reserve = self.reserve_bytes;
        let has_ballast = (reserve > 0).then(|| ballast::adjust(&self.disk));
        // The space of a released ballast is not for clients.
        let released = match has_ballast {
            None | Some(Ok(true)) => 0,
            Some(_) => ballast::BYTES,
        };
        let available = self.disk.available()?;
        let room = available.saturating_sub(MARGIN_BYTES);
        let stores = self.stores().clone();
        let headroom: u64 = stores.iter().map(StoreSpace::headroom).sum();
        let bytes = available.saturating_sub(released + headroom);
        let was_full = self.free_space.borrow().is_full;
        let is_full = is_below(was_full, bytes, reserve);
        let can_flush = stores.iter().map(StoreSpace::memtable_bytes).sum::<u64>() < room;
        self.free_space.send_replace(FreeSpace {
            bytes,
            is_full,
            can_flush,
        });
        if is_full && !was_full {
            tracing::warn!(
                free = bytes,
                reserve,
                "free space is below the reserve; delete data or enlarge the volume"
            );
        } else if was_full && !is_full {
            tracing::info!(free = bytes, reserve, "free space is back");
        }
        for store in &stores {
            store.limit_compactions(room)?;
        }
        has_ballast.transpose()?;
        let is_near = bytes.saturating_sub(reserve) < NEAR_RESERVE_BYTES;
        Ok(if is_near {
            NEAR_POLL_INTERVAL
        } else {
            POLL_INTERVAL
        })
    }

    /// RocksDB compacts in response to writes, and a full store gets too few of them.
    fn reclaim(&self) -> Result<Duration, StateError> {
        let started = Instant::now();
        let stores = self.stores().clone();
        for store in stores {
            let is_full = self.free_space.borrow().is_full;
            if is_full && store.has_garbage()? {
                store.reclaim(self.disk.available()?.saturating_sub(MARGIN_BYTES))?;
            }
        }
        Ok(RECLAIM_INTERVAL.max(started.elapsed() * RECLAIM_PAUSE_FACTOR))
    }
}

/// Runs `step` after each pause that it returns. It gets its own thread, because the runtime's
/// shutdown would wait for a long compaction or a hung disk.
fn repeat(
    task: &'static str,
    volume: Weak<Volume>,
    step: fn(&Volume) -> Result<Duration, StateError>,
) -> io::Result<()> {
    let run = move || {
        let mut has_failed = false;
        std::thread::sleep(NEAR_POLL_INTERVAL);
        while let Some(result) = volume.upgrade().map(|volume| step(&volume)) {
            if let Err(error) = &result
                && !has_failed
            {
                tracing::warn!(task, %error, "cannot manage the volume's free space");
            }
            has_failed = result.is_err();
            std::thread::sleep(result.unwrap_or(POLL_INTERVAL));
        }
    };
    std::thread::Builder::new()
        .name(task.into())
        .spawn(run)
        .map(drop)
}

/// Applies hysteresis: writes resume only at an eighth above the reserve, so the state does not flap.
fn is_below(was: bool, free: u64, reserve: u64) -> bool {
    free < reserve.saturating_add(if was { reserve / 8 } else { 0 })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn threshold_has_hysteresis() {
        assert!(!is_below(false, 800, 800));
        assert!(is_below(false, 799, 800));
        assert!(is_below(true, 899, 800));
        assert!(!is_below(true, 900, 800));
        assert!(!is_below(false, 0, 0) && !is_below(true, 0, 0));
    }
}
