//! Backups. A backup's records are the live keys in order, each with its encoded record.

use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use axum::Router;
use prost::Message;
use quorate_kv_store_core::backup::Export;
use quorate_kv_store_core::{keys, range};
use quorate_member_runtime::backup::{Backups, Sink, Snapshot, restore_route};
use quorate_multi_raft_core::metadata;

use crate::handle::Handle;
use crate::restore;
use crate::settings::MemberSettings;

/// How long one range may be unavailable before a backup fails or a restore reports it, at least.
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
    let range_bytes = settings.split_bytes / 2;
    let range_timeout = range_timeout(settings);
    let service = backups.clone();
    let restore = restore_route(backups, raft, metadata::GROUP, move |backup, import| {
        restore::prepare(&service, backup, import, range_bytes)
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
        while let Some(request) = export.request() {
            let response = call_blocking(&self.store, &request, timeout)?;
            for entry in export.on_response(response)? {
                sink(&entry.key, &entry.record.encode_to_vec())?;
            }
        }
        Ok(())
    }
}

pub(crate) fn range_timeout(settings: &MemberSettings) -> Duration {
    MIN_RANGE_TIMEOUT.max(settings.request_timeout() * TRANSACTION_STEPS)
}

/// Repeats a request until its range answers, or `timeout` has passed.
pub(crate) fn call_blocking(
    store: &Handle,
    request: &range::Request,
    timeout: Duration,
) -> Result<range::Response> {
    let runtime = tokio::runtime::Handle::current();
    let started = Instant::now();
    let response = loop {
        match runtime.block_on(store.call(request.clone())) {
            Err(_) if started.elapsed() < timeout => std::thread::sleep(RETRY_DELAY),
            result => break result,
        }
    };
    response.with_context(|| {
        let key = keys::display(request.key());
        format!("the range at {key} did not answer")
    })
}
