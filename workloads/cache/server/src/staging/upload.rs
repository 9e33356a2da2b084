//! The old member's part in staging: it uploads its keys, and then takes no more writes.

use std::sync::Arc;

use anyhow::Result;
use serde::Serialize;
use tokio::sync::watch;
use tokio::task::spawn_blocking;

use super::client::{POLL_INTERVAL, StagingClient};
use super::connection::{Connection, Direction};
use crate::data::SnapshotHandle;
use crate::persistence::Record;

/// The field `staging` of the member's status. Its presence tells the operator that it can upload.
#[derive(Clone, Default, Serialize)]
pub struct UploadStatus {
    /// The staging volume that has all keys. Writes are paused while it is set.
    volume: Option<String>,
    /// Why the latest attempt failed.
    error: Option<String>,
}

/// Follows the operator's staging file. It never returns.
pub async fn upload_on_request(
    client: StagingClient,
    data: Arc<SnapshotHandle>,
    status: watch::Sender<UploadStatus>,
) {
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let error = step(&client, &data, &status).await.err();
        let error = error.map(|error| format!("{error:#}"));
        if error.is_some() && error != status.borrow().error {
            tracing::warn!(error, "cannot upload the keys to the staging pod yet");
        }
        status.send_modify(|status| status.error = error);
    }
}

async fn step(
    client: &StagingClient,
    data: &Arc<SnapshotHandle>,
    status: &watch::Sender<UploadStatus>,
) -> Result<()> {
    let file = client.file().await?;
    let file = file.filter(|file| file.direction == Direction::Upload);
    let uploaded = status.borrow().volume.clone();
    if file.as_ref().map(|file| &file.volume) == uploaded.as_ref() {
        return Ok(());
    }
    let data = Arc::clone(data);
    let Some(file) = file.filter(|_| uploaded.is_none()) else {
        // The change was reverted, or the staging volume was replaced.
        status.send_modify(|status| status.volume = None);
        return spawn_blocking(move || data.serve_without_persistence()).await?;
    };
    let connection = client.connect(&file, Direction::Upload).await?;
    spawn_blocking(move || {
        upload(connection, &data).or_else(|error| data.serve_without_persistence().and(Err(error)))
    })
    .await??;
    tracing::info!("uploaded the keys to the staging pod; writes wait for the new pod");
    status.send_modify(|status| status.volume = Some(file.volume));
    Ok(())
}

fn upload(mut connection: Connection, data: &SnapshotHandle) -> Result<()> {
    connection.write_records(|sink| {
        Record::Header { tier_bytes: 0 }.write(sink)?;
        data.save_and_stop_writes(&mut |frames| Record::Frames(frames).write(sink))
    })?;
    connection.wait_for_confirmation()
}
