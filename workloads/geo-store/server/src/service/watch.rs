//! Watches: a read that is repeated whenever its key may have changed. All reads share a session, so values never go back.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use bytes::Bytes;
use futures::{Stream, stream};
use quorate_geo_store_core::api::{Command, Error, Item, Outcome};
use tokio::sync::OwnedSemaphorePermit;
use tokio_util::sync::CancellationToken;

use super::session::{Session, unexpected_outcome};
use crate::handle::Watch;

/// The pause between two reads, so that the watchers of a busy key do not crowd out its writers.
const MIN_READ_INTERVAL: Duration = Duration::from_millis(10);
/// A value is sent in chunks of this size, so that a connection buffers little of it.
const CHUNK_BYTES: usize = 64 << 10;

/// An open watch.
pub struct Watcher {
    /// The session, up to the latest read.
    pub session: Session,
    read: Command,
    changes: Watch,
    /// The latest value, until it is sent.
    unsent: Option<Option<Item>>,
    /// The rest of the encoded value that is being sent.
    sending: Bytes,
    /// The hash of the latest value. An idle watch does not keep the value itself.
    digest: Option<u64>,
    stop: CancellationToken,
    _permit: OwnedSemaphorePermit,
}

impl Watcher {
    /// Subscribes and does the first read, so that a bad request fails before its response begins.
    pub(super) async fn start(
        session: Session,
        read: Command,
        permit: OwnedSemaphorePermit,
        stop: CancellationToken,
    ) -> Result<Self, Error> {
        let Command::Key { key, .. } = &read else {
            return Err(Error::Invalid("a scan cannot be watched".into()));
        };
        let changes = session.handle.watch(key);
        let mut watcher = Self {
            session,
            read,
            changes,
            unsent: None,
            sending: Bytes::new(),
            digest: None,
            stop,
            _permit: permit,
        };
        watcher.refresh().await?;
        // Later reads wait for their memory, and then return the current value.
        watcher.session.memory.max_wait = Duration::MAX;
        Ok(watcher)
    }

    /// The current value and each later one, encoded and in chunks. The stream ends after an error, which a shutdown also is.
    pub fn into_stream(
        self,
        encode: impl Fn(&Session, Option<Item>) -> Bytes + Send + Sync,
    ) -> impl Stream<Item = Result<Bytes, Error>> + Send {
        stream::unfold(Some((self, encode)), |state| async move {
            let (mut watcher, encode) = state?;
            if watcher.sending.is_empty() {
                let stop = watcher.stop.clone();
                let stopping = || {
                    Err(Error::Unavailable(
                        "the member is stopping; watch again on another one".into(),
                    ))
                };
                let next = stop
                    .run_until_cancelled(watcher.next_encoded(&encode))
                    .await;
                match next.unwrap_or_else(stopping) {
                    Ok(bytes) => watcher.sending = bytes,
                    Err(error) => return Some((Err(error), None)),
                }
            }
            let chunk = if watcher.sending.len() > CHUNK_BYTES {
                watcher.sending.split_to(CHUNK_BYTES)
            } else {
                std::mem::take(&mut watcher.sending)
            };
            Some((Ok(chunk), Some((watcher, encode))))
        })
    }

    /// The next value, which counts as a reply until it is sent.
    async fn next_encoded(
        &mut self,
        encode: &(impl Fn(&Session, Option<Item>) -> Bytes + Sync),
    ) -> Result<Bytes, Error> {
        loop {
            let item = self.next().await?;
            let bytes = encode(&self.session, item);
            let length = bytes.len();
            if let Ok(reserved) = self.session.memory.take_encoded(length) {
                return Ok(reserved.attach(bytes));
            }
            // The encoding has outgrown the room. A waiting watch holds no value.
            drop(bytes);
            let reserved = self.session.memory.reserve(length).await;
            reserved.map_err(|exhausted| Error::Unavailable(exhausted.to_string()))?;
            self.digest = None;
            self.refresh().await?;
        }
    }

    async fn next(&mut self) -> Result<Option<Item>, Error> {
        loop {
            if let Some(item) = self.unsent.take() {
                return Ok(item);
            }
            self.session.memory.keep(0);
            tokio::time::sleep(MIN_READ_INTERVAL).await;
            self.changes.changed().await;
            self.refresh().await?;
        }
    }

    async fn refresh(&mut self) -> Result<(), Error> {
        let Some(Outcome::Value(item)) = self.session.run(self.read.clone()).await?.pop() else {
            return Err(unexpected_outcome());
        };
        let mut hasher = DefaultHasher::new();
        item.hash(&mut hasher);
        let digest = Some(hasher.finish());
        if digest != self.digest {
            (self.digest, self.unsent) = (digest, Some(item));
        }
        Ok(())
    }
}
