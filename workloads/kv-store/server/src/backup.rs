//! Backup and restore. A backup's records are the live keys in order, each with its encoded record.

use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context, Result};
use axum::Router;
use prost::Message;
use quorate_kv_store_core::backup::{Export, Restore};
use quorate_kv_store_core::keys;
use quorate_kv_store_core::placement::{FIRST_RANGE, restored_metadata};
use quorate_member_runtime::backup::{Backup, Backups, Sink, Snapshot, restore_route};
use quorate_multi_raft_core::{Import, metadata};

use crate::handle::Handle;
use crate::settings::MemberSettings;

/// How long one range may be unavailable before the backup fails, at least.
const MIN_RANGE_TIMEOUT: Duration = Duration::from_secs(20);
/// A backup waits for earlier transactions: two rounds of prepares, a decision and a resolution.
const TRANSACTION_STEPS: u32 = 4;
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// `POST /admin/backup` and `POST /admin/restore`.
pub(crate) fn routes(
    backups: &Backups,
    raft: &quorate_multi_raft::Handle,
    store: Handle,
    settings: &MemberSettings,
) -> Router {
    let split_bytes = settings.split_bytes;
    let range_timeout = MIN_RANGE_TIMEOUT.max(settings.request_timeout() * TRANSACTION_STEPS);
    let restore = restore_route(backups, raft, metadata::GROUP, move |backup, import| {
        load(backup, import, split_bytes / 2)
    });
    backups
        .routes(move || {
            Ok(ClusterSnapshot {
                store: store.clone(),
                range_timeout,
            })
        })
        .merge(restore)
}

struct ClusterSnapshot {
    store: Handle,
    range_timeout: Duration,
}

impl Snapshot for ClusterSnapshot {
    fn partitions(&self) -> (Vec<u16>, u16) {
        (vec![0], 1)
    }

    fn export(self, sink: Sink<'_>) -> Result<()> {
        let mut export = Export::default();
        let result = self.run(&mut export, self.range_timeout, sink);
        if result.is_err() {
            export.cancel();
            if let Err(error) = self.run(&mut export, Duration::ZERO, sink) {
                tracing::warn!(%error, "ranges keep a failed backup's old values until the next backup, or for a day");
            }
        }
        result
    }
}

impl ClusterSnapshot {
    fn run(&self, export: &mut Export, timeout: Duration, sink: Sink<'_>) -> Result<()> {
        let runtime = tokio::runtime::Handle::current();
        while let Some(request) = export.request() {
            let started = Instant::now();
            let response = loop {
                match runtime.block_on(self.store.call(request.clone())) {
                    Err(_) if started.elapsed() < timeout => std::thread::sleep(RETRY_DELAY),
                    result => break result,
                }
            };
            let response = response.with_context(|| {
                format!(
                    "the range at {} did not answer",
                    keys::display(request.key())
                )
            })?;
            for entry in export.on_response(response)? {
                sink(&entry.key, &entry.record.encode_to_vec())?;
            }
        }
        Ok(())
    }
}

fn load(backup: &Backup, import: &mut Import<'_>, range_bytes: u64) -> Result<()> {
    // Versions grow by less than one per microsecond, so the original cluster has not reached this.
    let version = SystemTime::UNIX_EPOCH.elapsed()?.as_micros().try_into()?;
    let mut restore = Restore::new(FIRST_RANGE, range_bytes, version);
    backup.read(|records| {
        for (group, rows) in restore.push(records)? {
            import.write_group(group, rows)?;
        }
        Ok(())
    })?;
    let ((group, rows), ranges) = restore.finish();
    import.write_group(group, rows)?;
    Ok(import.write_group(metadata::GROUP, restored_metadata(&ranges))?)
}
