//! Deletes the objects that the leader no longer lists, and fetches the copies that are missing.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::{FutureExt, TryStreamExt, stream};
use quorate_job_queue_core::file_copies::{Comparison, Difference};
use quorate_job_queue_core::files::{FileCall, FileReply, Object, UploadClass};
use quorate_job_queue_files::BackgroundTask;
use quorate_job_queue_files::chunks;

use super::directory::{Directory, Reservation, Volume, ignore_missing};
use super::responses::{Result, failed, full, unexpected_reply, write_error};
use super::store::{Backend, FileStore, PROBLEM_CODE};

/// The operator shows this problem in the status of the resource.
const LOST_PROBLEM_CODE: &str = "FilesLost";
const SWEEP_INTERVAL: Duration = Duration::from_secs(60);
const RETRY_DELAY: Duration = Duration::from_secs(5);
/// Longer, because listing a bucket costs money.
const SHARED_SWEEP_INTERVAL: Duration = Duration::from_secs(600);
const CONCURRENT_DELETIONS: usize = 8;
/// Concurrent uploads may take the space that an eviction has freed.
const MAX_EVICTIONS: usize = 3;

impl FileStore {
    /// Sweeps and repairs until the process exits.
    pub async fn maintain(self: Arc<Self>) {
        let mut shared_due = Instant::now();
        loop {
            let mut result = self.maintain_local().await;
            let is_leader = self.peers.handle.report.borrow().is_some();
            // The sweep also shows whether a failed store has recovered.
            let is_failing = self
                .peers
                .handle
                .problems
                .borrow()
                .contains_key(PROBLEM_CODE);
            if result.is_ok() && (is_failing || is_leader && shared_due <= Instant::now()) {
                result = self.sweep_shared().await;
                if result.is_ok() {
                    shared_due = Instant::now() + SHARED_SWEEP_INTERVAL;
                }
            }
            self.report(&result);
            // The status shows only failures of this store. An election or a restarting peer
            // gives 503, and shows in the state of the members.
            if let Err(error) = &result
                && error.problem.status != 503
            {
                BackgroundTask::FileMaintenance.failed(&error.problem.detail);
            }
            let delay = if result.is_ok() {
                SWEEP_INTERVAL
            } else {
                RETRY_DELAY
            };
            _ = tokio::time::timeout(delay, self.repair_now.notified()).await;
        }
    }

    /// Sweeps this scheduler's copies, and returns the finished uploads that they lack.
    pub(super) async fn missing_copies(&self) -> Result<BTreeMap<String, Option<u64>>> {
        let mut missing = self.sweep(&self.local).await?;
        missing.retain(|_, size| size.is_some());
        Ok(missing)
    }

    /// The objects in `spec.files`, if that is set.
    pub(super) async fn shared_names(&self) -> Result<Vec<String>> {
        match &self.backend {
            Backend::Replicated => Ok(Vec::new()),
            Backend::SharedVolume(directory) => directory.names().await,
            Backend::Bucket(store) => store.bucket().await.map_err(failed)?.names().await,
        }
        .map_err(failed)
    }

    async fn maintain_local(&self) -> Result<()> {
        let mut missing = self.missing_copies().await?;
        let mut result = Ok(());
        for peer in self.peers.others() {
            if !missing.is_empty() {
                result = result.and(self.repair_from(&peer, &mut missing).await);
            }
        }
        if !missing.is_empty() {
            // A peer that did not answer may have them.
            result?;
        }
        if matches!(self.backend, Backend::Replicated) {
            self.report_lost(missing.into_keys().collect()).await?;
        }
        Ok(())
    }

    /// Shows in the status which of these objects, which no peer has, are lost.
    async fn report_lost(&self, mut names: Vec<String>) -> Result<()> {
        if !names.is_empty() {
            // An object may have been uploaded or evicted between the listings.
            let missing = self.missing_copies().await?;
            names.retain(|name| missing.contains_key(name));
        }
        let count = names.len();
        let message = names
            .first()
            .map(|first| format!("lost job files, which backups omit: {count}, such as {first}"));
        self.peers.handle.set_problem(LOST_PROBLEM_CODE, message);
        Ok(())
    }

    async fn repair_from(
        &self,
        peer: &str,
        missing: &mut BTreeMap<String, Option<u64>>,
    ) -> Result<()> {
        for name in self.peers.names(peer).await? {
            let Some(object) = missing
                .get(&name)
                .and_then(|size| Object::parse(&name, (*size)?))
            else {
                continue;
            };
            // A further copy is not worth an eviction.
            let Ok(space) = self
                .local
                .reserve(object.blob.size, UploadClass::Required)
                .await
                .map_err(write_error)?
            else {
                BackgroundTask::FileMaintenance
                    .failed(format_args!("no room for this scheduler's copy of {name}"));
                // The peer has it, so it is not lost.
                missing.remove(&name);
                continue;
            };
            let content = chunks::verified(self.peers.read(peer, &object, 0).await?, object.blob);
            // A broken download is no failure of this scheduler's store.
            let content = content.map_err(|_| std::io::ErrorKind::ConnectionAborted.into());
            space
                .write(&name, Box::pin(content))
                .await
                .map_err(write_error)?;
            missing.remove(&name);
        }
        Ok(())
    }

    async fn sweep_shared(&self) -> Result<()> {
        let bucket = &match &self.backend {
            Backend::Replicated => return Ok(()),
            Backend::SharedVolume(directory) => return self.sweep(directory).await.map(drop),
            Backend::Bucket(store) => store.bucket().await.map_err(failed)?,
        };
        let difference = self
            .compare(bucket.names().await.map_err(failed)?, Volume::Shared)
            .await?;
        stream::iter(difference.garbage.into_iter().map(Ok))
            .try_for_each_concurrent(CONCURRENT_DELETIONS, |name| async move {
                ignore_missing(bucket.delete(&name).await)
            })
            .boxed()
            .await
            .map_err(failed)
    }

    /// Deletes a folder's garbage, and returns what the folder lacks.
    async fn sweep(&self, directory: &Directory) -> Result<BTreeMap<String, Option<u64>>> {
        let difference = self
            .compare(directory.names().await.map_err(failed)?, directory.volume)
            .await?;
        directory.delete(difference.garbage).await.map_err(failed)?;
        Ok(difference.missing)
    }

    async fn compare(&self, names: Vec<String>, volume: Volume) -> Result<Difference> {
        let mut comparison = Comparison::new(names);
        let mut page = Some(String::new());
        while let Some(from) = page {
            let FileReply::Objects { objects, next } =
                self.peers.call(FileCall::ListObjects { from }).await?
            else {
                return Err(unexpected_reply());
            };
            comparison.add_page(objects);
            page = next;
        }
        let mut difference = comparison.finish();
        difference.garbage.retain(|name| match volume {
            Volume::WithRaftLog => Object::parse(name, 0).is_some(),
            Volume::Shared => name.starts_with(&self.prefix),
        });
        Ok(difference)
    }

    /// Reserves space. On a full volume it deletes garbage, and then has the leader evict files.
    pub(super) async fn make_room<'a>(
        &self,
        directory: &'a Directory,
        size: u64,
        class: UploadClass,
    ) -> Result<Reservation<'a>> {
        let reserve = || async { directory.reserve(size, class).await.map_err(write_error) };
        if let Ok(space) = reserve().await? {
            return Ok(space);
        }
        let mut refused_at = directory.eviction.lock().await;
        if let Ok(space) = reserve().await? {
            return Ok(space);
        }
        // While the volume stays full, every log would otherwise wait for a sweep of its own.
        if class != UploadClass::BestEffort
            || refused_at.is_none_or(|at| at.elapsed() > RETRY_DELAY)
        {
            self.sweep(directory).await?;
        }
        for _ in 0..MAX_EVICTIONS {
            let bytes = match reserve().await? {
                Ok(space) => return Ok(space),
                Err(lacking) => lacking,
            };
            let evicted = self
                .peers
                .call(FileCall::Evict { bytes, size, class })
                .await;
            *refused_at = evicted.is_err().then(Instant::now);
            evicted?;
            self.sweep(directory).await?;
        }
        reserve()
            .await?
            .map_err(|_| full("the volume for files is full; enlarge it, or set spec.files"))
    }
}
