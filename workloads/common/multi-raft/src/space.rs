//! Monitors a Raft member's free disk space. Below a configured reserve, client writes are refused while votes, compaction and
//! reads continue, so that a full disk never blocks the group's own work.

use std::sync::Arc;
use std::time::Duration;

use prometheus::IntGauge;
use quorate_store::Disk;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Within this distance of the reserve, a fast writer could use it up between two regular polls.
const NEAR_RESERVE_BYTES: u64 = 1 << 30;
const NEAR_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Updates `free_bytes`, and tells `on_change` whether the disk is now below the reserve. Runs until it is aborted.
pub async fn watch(disk: Disk, reserve: u64, free_bytes: IntGauge, on_change: impl Fn(bool)) {
    let mut below = false;
    let mut failed = false;
    loop {
        let mut interval = POLL_INTERVAL;
        let polled_disk = Arc::clone(&disk);
        match tokio::task::spawn_blocking(move || polled_disk.available()).await {
            Ok(Ok(free)) => {
                failed = false;
                free_bytes.set(i64::try_from(free).unwrap_or(i64::MAX));
                if reserve > 0 && free.saturating_sub(reserve) < NEAR_RESERVE_BYTES {
                    interval = NEAR_POLL_INTERVAL;
                }
                let now = is_below(below, free, reserve);
                if now != below {
                    below = now;
                    log_change(below, free, reserve);
                    on_change(below);
                }
            }
            Ok(Err(error)) if !failed => {
                failed = true;
                tracing::warn!(%error, "the free space of the data folder cannot be read");
            }
            _ => {}
        }
        tokio::time::sleep(interval).await;
    }
}

/// Applies hysteresis: writes resume only at an eighth above the reserve, so the state does not flap.
fn is_below(was: bool, free: u64, reserve: u64) -> bool {
    if was {
        free < reserve.saturating_add(reserve / 8)
    } else {
        free < reserve
    }
}

fn log_change(below: bool, free: u64, reserve: u64) {
    if below {
        tracing::warn!(
            free,
            reserve,
            "free space is below free-space-reserve-bytes: client writes are refused by this member until space returns; enlarge the volume or remove data"
        );
    } else {
        tracing::info!(
            free,
            reserve,
            "free space is back: client writes are accepted again"
        );
    }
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
        assert!(
            !is_below(false, 0, 0) && !is_below(true, 0, 0),
            "no reserve, no refusal"
        );
    }
}
