//! A sink shard's unpublished output, and its exactly-once publication.
//!
//! Only the output of completed checkpoints is published, and it never changes. A deposed owner
//! therefore does no harm even if it fences its successor: each reads the progress topic again
//! before it continues.

use std::collections::VecDeque;

use quorate_kafka_client::{Client, RetryTask};

use super::progress::{self, Progress, Session};
use super::publish;
use crate::connectors::snapshot::{Destination, StoredChunk};
use crate::connectors::status::Halt;
use crate::planted::planted;

/// The epoch of chunks that no barrier has followed yet.
pub(super) const OPEN: u64 = u64::MAX;

#[derive(Default)]
pub(super) struct Outbox {
    /// In the order of their epochs.
    pub chunks: VecDeque<StoredChunk>,
    pub bytes: usize,
    pub open_bytes: usize,
    /// The epoch up to which the output is known to be published.
    pub published: u64,
    /// The epoch of the restored checkpoint, until the brokers have confirmed that output can resume.
    pub unverified: Option<u64>,
    /// Number of chunks in the at-least-once write that is in flight.
    pub sending: usize,
    pub task: RetryTask<(Session, Progress)>,
    session: Option<Session>,
}

impl Outbox {
    pub fn restore(restored_epoch: u64, published: u64, chunks: Vec<StoredChunk>) -> Self {
        Self {
            bytes: chunks.iter().map(|chunk| chunk.records.len()).sum(),
            chunks: chunks.into(),
            published,
            unverified: Some(restored_epoch),
            ..Self::default()
        }
    }

    pub fn push(&mut self, chunk: StoredChunk) {
        self.bytes += chunk.records.len();
        self.open_bytes += chunk.records.len();
        self.chunks.push_back(chunk);
    }

    pub fn seal(&mut self, epoch: u64) {
        assert!(
            epoch > self.published,
            "the epoch of a completed checkpoint is never reused"
        );
        for chunk in self
            .chunks
            .iter_mut()
            .rev()
            .take_while(|it| it.epoch == OPEN)
        {
            chunk.epoch = epoch;
        }
        self.open_bytes = 0;
    }

    pub fn remove_first(&mut self, count: usize) {
        self.bytes -= self
            .chunks
            .drain(..count)
            .map(|chunk| chunk.records.len())
            .sum::<usize>();
        self.open_bytes = self.open_bytes.min(self.bytes);
    }

    /// Publishes the epochs up to `completed`. That is `None` for a savepoint's output, which the
    /// job that took it may have continued.
    pub fn poll(
        &mut self,
        client: &Client,
        destination: &Destination,
        shard: u32,
        completed: Option<u64>,
        transaction_bytes: usize,
        now: i64,
    ) -> Result<(), Halt> {
        loop {
            match self.task.poll(now) {
                Some(Ok((session, progress))) => {
                    if completed.is_some() {
                        self.verify(progress.epoch, &session)?;
                    }
                    let earlier = self.chunks.partition_point(|it| it.epoch < progress.epoch);
                    let count = self
                        .end_of(progress.epoch)
                        .saturating_sub(progress.remaining)
                        .max(earlier);
                    self.remove_first(count);
                    // A recovery alone is no success: the same write may be refused again.
                    if count > 0 || self.unverified.is_some() {
                        self.task.succeed();
                    }
                    let complete = progress
                        .epoch
                        .saturating_sub(u64::from(progress.remaining > 0));
                    self.published = self.published.max(complete);
                    (self.session, self.unverified) = (Some(session), None);
                }
                Some(Err(_)) => client.invalidate(),
                None if self.task.is_running() => return Ok(()),
                None => {}
            }
            let chunks = self.next_transaction(completed.unwrap_or(OPEN - 1), transaction_bytes);
            if chunks.is_empty() && self.session.is_some() {
                return Ok(());
            }
            let progress = chunks
                .last()
                .map_or_else(Progress::default, |last| Progress {
                    epoch: last.epoch,
                    remaining: self.end_of(last.epoch) - chunks.len(),
                });
            let (own, destination, session) =
                (client.clone(), destination.clone(), self.session.take());
            self.task.start(client.reactor(), async move {
                let Some(mut session) = session else {
                    return progress::recover(&own, &destination, shard).await;
                };
                publish::exactly_once(&own, &mut session, &chunks, progress).await?;
                Ok((session, progress))
            });
        }
    }

    /// Checks that the published output is a prefix of this outbox's history.
    fn verify(&self, progress: u64, session: &Session) -> Result<(), Halt> {
        let is_ours = self.chunks.iter().any(|it| it.epoch == progress)
            && self.unverified.is_none_or(|restored| progress <= restored);
        if progress <= self.published || is_ours {
            return Ok(());
        }
        Err(Halt::OutputAhead(format!(
            "topic {} shows that the output of checkpoint {progress} is published, but the newest \
             readable checkpoint is {}; the resource was created again, lost its checkpoints or was \
             restored from an older savepoint; a new spec.reset discards the state and repeats \
             output; to keep a savepoint's state, create the resource with both restoreFrom and a \
             new reset",
            session.partition.0,
            self.unverified.unwrap_or(self.published)
        )))
    }

    /// Number of chunks up to the end of an epoch.
    fn end_of(&self, epoch: u64) -> usize {
        self.chunks.partition_point(|it| it.epoch <= epoch)
    }

    fn next_transaction(&self, completed: u64, max_bytes: usize) -> Vec<StoredChunk> {
        let (mut chunks, mut bytes) = (Vec::new(), 0);
        for chunk in self.chunks.iter().take_while(|it| it.epoch <= completed) {
            if !chunks.is_empty() && bytes >= max_bytes && !planted!(UnboundedTransaction) {
                break;
            }
            bytes += chunk.records.len();
            chunks.push(chunk.clone());
        }
        chunks
    }
}
