//! Uploads and downloads. Without `spec.files`, an object is durable on a majority of the
//! schedulers before the leader records it.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use aws_lc_rs::digest::{SHA256, digest};
use futures::stream::FuturesUnordered;
use futures::{StreamExt, TryStreamExt};
use http::StatusCode;
use quorate_backup::Bucket;
use quorate_job_queue_core::files::{FileCall, FileReply, Object, Upload, UploadClass, hex};
use quorate_job_queue_files::chunks::{self, CHUNK_BYTES, Chunks};
use quorate_multi_raft_core::BLOBS_DIR;
use quorate_wire::{BackupLocation, Suffrage};

use super::bucket::BucketStore;
use super::buffers;
use super::directory::{Directory, Volume};
use super::peers::Peers;
use super::responses::{Result, read_error, unavailable, unexpected_reply, write_error};
use crate::settings::MemberSettings;

pub(super) const PROBLEM_CODE: &str = "FileStoreFailing";
/// How long a copy beyond the majority may take. Repair makes up for one that is abandoned.
const STRAGGLER_TIMEOUT: Duration = Duration::from_secs(30);

/// Where new objects are written.
pub(super) enum Backend {
    Replicated,
    SharedVolume(Directory),
    Bucket(Box<BucketStore>),
}

pub(in crate::scheduler) struct FileStore {
    pub peers: Peers,
    /// This scheduler's copies. They stay readable after `spec.files` is set.
    pub(super) local: Directory,
    pub(super) backend: Backend,
    /// Begins the names of the objects that this cluster writes. In a shared location it deletes
    /// no others, so a restored copy cannot harm its source.
    pub(super) prefix: String,
    /// Starts the next sweep early.
    pub(super) repair_now: tokio::sync::Notify,
}

impl FileStore {
    pub async fn open(
        peers: Peers,
        cluster: &str,
        settings: &MemberSettings,
    ) -> anyhow::Result<Arc<Self>> {
        let location = settings
            .files_location
            .as_deref()
            .map(serde_json::from_str::<BackupLocation>)
            .transpose();
        let backend = match location.context("files-location")? {
            None => {
                anyhow::ensure!(
                    settings.files_dir.is_none() && settings.files_credentials_dir.is_none(),
                    "files-dir and files-credentials-dir need files-location"
                );
                Backend::Replicated
            }
            Some(location) if location.is_volume() => {
                let dir = settings
                    .files_dir
                    .as_ref()
                    .context("files-dir is required for files on a volume")?;
                Backend::SharedVolume(
                    Directory::open(
                        dir.join(location.prefix.trim_matches('/')),
                        &peers.name,
                        Volume::Shared,
                    )
                    .await,
                )
            }
            Some(location) => {
                let dir = settings.files_credentials_dir.clone();
                anyhow::ensure!(
                    dir.is_some() || location.workload_identity,
                    "files-credentials-dir is required for a bucket without workload identity"
                );
                Backend::Bucket(BucketStore::new(location, dir).into())
            }
        };
        let root = settings
            .data_dir
            .as_ref()
            .context("data-dir is required")?
            .join(BLOBS_DIR);
        let local = Directory::open(root, &peers.name, Volume::WithRaftLog).await;
        let prefix = hex(&digest(&SHA256, cluster.as_bytes()).as_ref()[..6]) + ".";
        Ok(Arc::new(Self {
            peers,
            local,
            backend,
            prefix,
            repair_now: tokio::sync::Notify::new(),
        }))
    }

    pub(super) async fn upload(self: &Arc<Self>, upload: Upload, content: Chunks) -> Result<()> {
        let _buffers = buffers::for_upload(self.buffer_bytes(upload.blob.size)).await;
        let FileReply::Admitted(object, class) = self
            .peers
            .call(FileCall::BeginUpload(upload.clone(), self.prefix.clone()))
            .await?
        else {
            return Err(unexpected_reply());
        };
        let content = chunks::verified(content, object.blob.clone());
        let written = match &self.backend {
            Backend::Replicated => self.write_to(&self.local, &object, class, content).await,
            Backend::SharedVolume(directory) => {
                self.write_to(directory, &object, class, content).await
            }
            Backend::Bucket(store) => store.write(&object, content).await.map_err(write_error),
        };
        self.report(&written);
        written?;
        if let Backend::Replicated = self.backend {
            self.replicate(&object, class).await?;
        }
        self.peers
            .call(FileCall::CommitUpload(upload, object.name))
            .await
            .map(drop)
    }

    /// The most that an upload of this size buffers: a part, or a chunk for each of two peers.
    fn buffer_bytes(&self, size: u64) -> usize {
        match self.backend {
            Backend::Bucket(_) => Bucket::part_bytes(size),
            _ => 2 * size.min(CHUNK_BYTES as u64) as usize,
        }
    }

    /// Writes content that [`chunks::verified`] checks.
    pub(super) async fn write_to(
        &self,
        directory: &Directory,
        object: &Object,
        class: UploadClass,
        mut content: Chunks,
    ) -> Result<()> {
        if directory.contains(object).await.map_err(write_error)? {
            // The sender must still prove that it has the content, because it gains a reference.
            while content.try_next().await.map_err(write_error)?.is_some() {}
            return Ok(());
        }
        let space = self.make_room(directory, object.blob.size, class).await?;
        space
            .write(&object.name, content)
            .await
            .map_err(write_error)
    }

    /// Sends the local copy to all peers, and returns once a majority of the voters has one.
    async fn replicate(self: &Arc<Self>, object: &Object, class: UploadClass) -> Result<()> {
        let (mut copies, mut voters) = (FuturesUnordered::new(), 0);
        for member in self.peers.members() {
            let (store, object) = (self.clone(), object.clone());
            let votes = usize::from(member.suffrage != Suffrage::Learner);
            voters += votes;
            copies.push(async move {
                if member.name != store.peers.name {
                    let content = store.local.read(&object, 0).await.map_err(unavailable)?;
                    store
                        .peers
                        .write(&member.name, &object, class, content)
                        .await?;
                }
                Result::Ok(votes)
            });
        }
        let (mut votes, mut failure) = (0, unavailable("this scheduler has not joined its group"));
        while votes <= voters / 2 {
            match copies.next().await {
                Some(Ok(more)) => votes += more,
                Some(Err(error)) => failure = error,
                None => return Err(failure),
            }
        }
        tokio::spawn(tokio::time::timeout(STRAGGLER_TIMEOUT, copies.count()));
        Ok(())
    }

    /// Reads from this scheduler's backend, or else from its own copy.
    pub(super) async fn read_here(&self, object: &Object, offset: u64) -> Result<Chunks> {
        let result = match &self.backend {
            Backend::Replicated => {
                return self.local.read(object, offset).await.map_err(read_error);
            }
            Backend::SharedVolume(directory) => directory.read(object, offset).await,
            Backend::Bucket(store) => store.read(object, offset).await,
        };
        match result {
            Ok(content) => Ok(content),
            Err(error) => self
                .local
                .read(object, offset)
                .await
                .map_err(|_| read_error(error)),
        }
    }

    /// Reads here or from a peer. An object counts as lost only if every scheduler lacks it.
    pub(super) async fn read(&self, object: &Object, offset: u64) -> Result<Chunks> {
        if offset >= object.blob.size {
            return Ok(chunks::once(""));
        }
        let mut failure = match self.read_here(object, offset).await {
            Ok(content) => return Ok(content),
            Err(error) => error,
        };
        for peer in self.peers.others() {
            match self.peers.read(&peer, object, offset).await {
                Ok(content) => return Ok(content),
                Err(error) if failure.problem.status == StatusCode::GONE => failure = error,
                Err(_) => {}
            }
        }
        Err(failure)
    }

    /// Shows a failure of the store in the status, until an operation succeeds.
    pub(super) fn report<T>(&self, result: &Result<T>) {
        let message = match result {
            Ok(_) => None,
            Err(error) if error.problem.status == StatusCode::INTERNAL_SERVER_ERROR => {
                Some(error.problem.detail.clone())
            }
            Err(_) => return,
        };
        self.peers.handle.set_problem(PROBLEM_CODE, message);
    }
}
