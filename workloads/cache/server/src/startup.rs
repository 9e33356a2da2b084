//! Fills a member's keyspace before it serves: from its volume, a backup or the staging pod.

use std::sync::Arc;

use anyhow::Result;
use quorate_member_runtime::backup::Backups;
use tokio::sync::watch;

use crate::data::{SnapshotHandle, SnapshotReceiver, snapshot_channel};
use crate::persistence::Persistence;
use crate::progress::StartupProgress;
use crate::settings::Mode;
use crate::staging::{self, StagingClient, UploadStatus};

pub struct Startup {
    source: Source,
    pub is_loading: watch::Sender<bool>,
    pub progress: StartupProgress,
    /// Set for a member that can upload its keys to a staging pod.
    pub upload: Option<watch::Sender<UploadStatus>>,
}

enum Source {
    Empty,
    Volume(Arc<Persistence>, Option<StagingClient>),
    Staging(Arc<SnapshotHandle>, StagingClient),
}

impl Startup {
    /// Also returns the data thread's end, if that has to wait for [`Self::load`].
    pub fn new(
        mode: Mode,
        persistence: Option<(Arc<Persistence>, SnapshotReceiver)>,
        staging: Option<StagingClient>,
    ) -> (Self, Option<SnapshotReceiver>) {
        let (source, receiver) = match (persistence, staging) {
            (Some((persistence, receiver)), staging) => {
                (Source::Volume(persistence, staging), Some(receiver))
            }
            (None, Some(staging)) => {
                let (data, receiver) = snapshot_channel();
                (Source::Staging(Arc::new(data), staging), Some(receiver))
            }
            (None, None) => (Source::Empty, None),
        };
        let can_upload = mode == Mode::Standalone && matches!(source, Source::Staging(..));
        let startup = Self {
            source,
            is_loading: watch::Sender::new(receiver.is_some()),
            progress: StartupProgress::default(),
            upload: can_upload.then(watch::Sender::default),
        };
        (startup, receiver)
    }

    pub async fn load(self, backups: &Backups) -> Result<()> {
        match self.source {
            Source::Empty => {}
            Source::Volume(persistence, client) => {
                if let Some(client) = &client {
                    staging::download_to_volume(
                        client,
                        Arc::clone(&persistence),
                        self.progress.clone(),
                    )
                    .await?;
                }
                persistence.start(backups, self.progress).await?;
            }
            Source::Staging(data, client) => {
                staging::download_to_memory(&client, Arc::clone(&data), self.progress).await?;
                if let Some(status) = self.upload {
                    tokio::spawn(staging::upload_on_request(client, data, status));
                }
            }
        }
        self.is_loading.send_replace(false);
        Ok(())
    }
}
