//! Backup and restore. One broker takes a cut of all partitions, and copies from their leaders what
//! the last backup lacks. [`quorate_commit_log_core::backup`] states the invariants.

mod client;

use std::cell::Cell;
use std::time::Duration;

use anyhow::{Context, Result};
use axum::Router;
use quorate_commit_log_core::Settings;
use quorate_commit_log_core::backup::{self, BackupIndex};
use quorate_member_runtime::Member;
use quorate_member_runtime::backup::{
    Backup, BackupStore, Backups, ChunkSink, Contents, Index, PartWriter,
};
use quorate_store::Disk;
use quorate_wire::{BackupPart, RecoveryProgress};
use tokio::sync::watch;

use crate::data::{BrokerHandle, now};
use client::BrokerClient;

const CHUNK_BYTES: usize = 8 << 20;

/// `POST /admin/backup`.
pub fn routes(backups: &Backups, broker: BrokerHandle) -> Router {
    backups.routes(move || Ok(BrokerClient(broker.clone())))
}

impl PartWriter for BrokerClient {
    fn write_part(
        self,
        store: &BackupStore,
        name: &str,
        _: BackupPart,
        contents: Contents,
    ) -> Result<()> {
        store.write_incremental(name, contents, |base, put| export(&self, base, put))
    }
}

fn export(client: &BrokerClient, base: Option<Index>, put: ChunkSink<'_>) -> Result<Index> {
    // After a rollback the base may have a newer format. The backup is then a full one.
    let base = base
        .and_then(|it| BackupIndex::decode(it.data.into()).ok())
        .unwrap_or_default();
    let index = backup::export(client, base, CHUNK_BYTES, put, &mut fastrand::Rng::new())?;
    let chunks = index
        .logs
        .values()
        .flat_map(|logs| logs.values())
        .flat_map(|log| &log.chunks);
    Ok(Index {
        chunks: chunks.map(|chunk| chunk.name.clone()).collect(),
        data: index.encode().into(),
    })
}

/// Restores the pending backup, while the liveness probe keeps passing.
pub async fn restore(
    member: &Member,
    backups: &Backups,
    disk: Disk,
    settings: Settings,
    progress: watch::Sender<Option<RecoveryProgress>>,
) {
    let load = move |source: &Backup| {
        let index = BackupIndex::decode(source.index()?.data.into())
            .context("its index cannot be decoded; it may have a newer format")?;
        let logs = index.logs.values().flat_map(|logs| logs.values());
        let total = logs
            .flat_map(|log| &log.chunks)
            .map(|it| it.bytes as u64)
            .sum();
        let done = Cell::new(0);
        let read = |name: &str| {
            let chunk = source.chunk(name)?;
            done.set(done.get() + chunk.len() as u64);
            let unit = RecoveryProgress::BYTES;
            progress.send_replace(Some(RecoveryProgress::new(
                "restoring a backup",
                unit,
                done.get(),
                Some(total),
            )));
            Ok(chunk)
        };
        backup::restore(&disk, &settings, &index, &read, now).map_err(anyhow::Error::from_boxed)
    };
    let mut restoring = std::pin::pin!(backups.restore(load));
    while tokio::time::timeout(Duration::from_secs(1), &mut restoring)
        .await
        .is_err()
    {
        member.heartbeat.touch();
    }
}
