//! A starting member's part in staging. A download that breaks off ends the process, and the next
//! one starts over.

use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use tokio::task::spawn_blocking;

use super::client::{POLL_INTERVAL, StagingClient};
use super::connection::{Connection, Direction};
use crate::data::{Loader, SnapshotHandle};
use crate::persistence::{Persistence, Record};
use crate::progress::StartupProgress;

const ACTIVITY: &str = "copying its keys from the staging pod";
const FAILED: &str = "cannot load the keys from the staging pod";

/// Makes the staged keys, if there are any, the first snapshot of an unused volume.
pub async fn download_to_volume(
    client: &StagingClient,
    persistence: Arc<Persistence>,
    progress: StartupProgress,
) -> Result<()> {
    if persistence.is_unused()?
        && let Some(mut connection) = connect(client).await?
    {
        spawn_blocking(move || {
            let step = progress.begin(ACTIVITY, None);
            persistence.seed(|sink| {
                connection.read_records(&mut |key, value| {
                    step.advance(value.len());
                    sink(key, value)
                })
            })
        })
        .await?
        .context(FAILED)?;
    }
    Ok(())
}

/// Loads the staged keys, if there are any, and lets a member without persistence serve.
pub async fn download_to_memory(
    client: &StagingClient,
    data: Arc<SnapshotHandle>,
    progress: StartupProgress,
) -> Result<()> {
    let connection = connect(client).await?;
    spawn_blocking(move || {
        if let Some(connection) = connection {
            load(connection, &data, &progress).context(FAILED)?;
        }
        data.serve_without_persistence()
    })
    .await?
}

fn load(
    mut connection: Connection,
    data: &SnapshotHandle,
    progress: &StartupProgress,
) -> Result<()> {
    let step = progress.begin(ACTIVITY, None);
    let mut loader = Loader::new(data);
    data.begin_load(0)?;
    connection.read_records(&mut |key, value| match Record::parse(key, value)? {
        Record::Frames(frames) => {
            step.advance(frames.len());
            loader.push(frames)
        }
        Record::Header { .. } | Record::Checkpoint(_) => Ok(()),
    })?;
    loader.flush()?;
    let evicted = data.end_load()?;
    tracing::info!(evicted, "loaded the keys from the staging pod");
    Ok(())
}

/// Waits for the staging pod for as long as the operator names one. Starting empty instead would
/// make the operator delete the only copy. This also holds while the file asks for uploads: an old
/// member that has restarted would upload an empty keyspace over its staged one.
async fn connect(client: &StagingClient) -> Result<Option<Connection>> {
    while let Some(file) = client.file().await? {
        ensure!(!client.stop.is_cancelled(), "the member is stopping");
        match client.connect(&file, Direction::Download).await {
            Ok(connection) => return Ok(Some(connection)),
            Err(error) => tracing::warn!(%error, "waiting for the staging pod, which has the keys"),
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(None)
}
