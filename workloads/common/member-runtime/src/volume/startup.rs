//! A member's start on a full volume. Recovery has to write, so a member that lacks space even
//! without its ballast waits for it. A crash loop would delay its return by minutes of backoff.

use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use axum::Router;
use axum::http::StatusCode;
use axum::routing::get;
use quorate_server_base::http::problem::ApiError;
use quorate_store::FileSystem;
use quorate_wire::WAITING_FOR_SPACE;

use super::{POLL_INTERVAL, Volume};
use crate::Member;

/// Room for the table that RocksDB makes of a write-ahead log, and for a Raft log segment.
const MIN_START_BYTES: u64 = 24 << 20;

impl Member {
    /// Opens the data directory, once it has room for recovery. Call it before binding any port.
    pub async fn open_volume(&self, dir: &Path, reserve_bytes: u64) -> Result<Arc<Volume>> {
        let volume = Volume::open(dir, reserve_bytes)?;
        let is_short = || {
            volume
                .disk
                .available()
                .is_ok_and(|free| free < MIN_START_BYTES)
        };
        if reserve_bytes > 0 && is_short() {
            tracing::error!("{WAITING_FOR_SPACE}");
            // The operator would take a status without groups for that of an empty disk.
            let routes = Router::new()
                .route("/livez", get(|| async { "ok\n" }))
                .fallback(|| async {
                    ApiError::new(
                        StatusCode::SERVICE_UNAVAILABLE,
                        "disk-full",
                        "Disk full",
                        WAITING_FOR_SPACE,
                    )
                });
            let done = self.stop.child_token();
            let health =
                self.http
                    .serve_health_until(self.bind_health().await?, routes, done.clone());
            while !done.is_cancelled() && is_short() {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
            done.cancel();
            health.await?;
            ensure!(!self.stop.is_cancelled(), "{WAITING_FOR_SPACE}");
            self.heartbeat.touch();
        }
        Ok(Arc::clone(self.volume.get_or_init(|| volume)))
    }

    /// The result of [`Self::open_volume`].
    pub fn volume(&self) -> Result<Arc<Volume>> {
        self.volume.get().cloned().context("the volume is not open")
    }
}
