//! Finds the connections whose client has stopped reading.
//!
//! A stalled watch is harmless until others wait for the memory that it holds. Its connection is
//! then closed, which etcd's clients see as `Unavailable`, and they resume. An error status would
//! not do: it queues behind the unread data, and so frees nothing.

use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use quorate_server_base::h2_stall::{ResponseProgress, StallDetector, TrackedBody};
use quorate_server_base::serve::WRITE_TIMEOUT;
use tokio::sync::watch;

use super::call::Chunks;
use super::encoding::CHUNK_BYTES;
use crate::reply_memory::UNCOUNTED_BYTES;

/// How long a piece of a reply may stay unsent while others wait for memory. Many watchers resume
/// together, and each stalled one delays the queue by this much.
const CONTENDED_TIMEOUT: Duration = Duration::from_secs(2);

/// The unsent output of one connection.
#[derive(Clone, Default)]
pub struct Stalls {
    /// The responses that have an end. They may hold a snapshot of the store.
    responses: StallDetector,
    /// The pieces of reserved replies that the connection has taken, but not sent.
    pieces: StallDetector,
}

impl Stalls {
    /// Tracks a response that the client must read within [`WRITE_TIMEOUT`].
    pub fn track(&self, body: Body) -> Body {
        Body::new(TrackedBody::new(body, Some(self.responses.begin())))
    }

    /// Splits chunks into pieces, and tracks each until it is sent. A body's progress would not
    /// show that its last piece, which keeps the whole chunk in memory, is stuck.
    pub fn split(&self, chunks: Chunks) -> Chunks {
        let detector = self.pieces.clone();
        let pieces = chunks.map_ok(move |mut chunk: Bytes| {
            let detector = (chunk.len() > UNCOUNTED_BYTES).then(|| detector.clone());
            stream::iter(std::iter::from_fn(move || {
                // Unlike a slice, this gives up the chunk with its last piece.
                let bytes = match chunk.len() {
                    0 => return None,
                    1..=CHUNK_BYTES => std::mem::take(&mut chunk),
                    _ => chunk.split_to(CHUNK_BYTES),
                };
                Some(Ok(match &detector {
                    Some(detector) => Piece::track(bytes, detector),
                    None => bytes,
                }))
            }))
        });
        pieces.try_flatten().boxed()
    }

    /// Like [`Self::split`], for chunks that must stay whole.
    pub fn track_whole(&self, chunks: Chunks) -> Chunks {
        let detector = self.pieces.clone();
        chunks
            .map_ok(move |chunk| Piece::track(chunk, &detector))
            .boxed()
    }

    /// Completes when the connection should be closed.
    pub async fn stalled(&self, mut is_contended: watch::Receiver<bool>) {
        let holds_others_up = async {
            while is_contended.wait_for(|it| *it).await.is_ok() {
                tokio::select! {
                    () = self.pieces.stalled(CONTENDED_TIMEOUT) => return,
                    _ = is_contended.changed() => {}
                }
            }
            std::future::pending().await
        };
        tokio::select! {
            () = self.responses.stalled(WRITE_TIMEOUT) => {}
            () = holds_others_up => {}
        }
    }
}

struct Piece {
    bytes: Bytes,
    _unsent: ResponseProgress,
}

impl Piece {
    fn track(bytes: Bytes, detector: &StallDetector) -> Bytes {
        Bytes::from_owner(Self {
            bytes,
            _unsent: detector.begin(),
        })
    }
}

impl AsRef<[u8]> for Piece {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_unsent_last_piece_stalls_only_while_others_wait() {
        let stalls = Stalls::default();
        let chunk = Bytes::from(vec![7; 2 * CHUNK_BYTES + 1]);
        let pieces = stalls.split(stream::iter([Ok(chunk.clone())]).boxed());
        let mut pieces: Vec<Bytes> = pieces.try_collect().await.unwrap();
        assert_eq!((pieces.len(), pieces.concat()), (3, chunk.to_vec()));
        let _unsent = pieces.pop();
        drop(pieces);

        let is_contended = watch::Sender::new(false);
        let stalled = || stalls.stalled(is_contended.subscribe());
        let waited = tokio::time::timeout(CONTENDED_TIMEOUT * 5 / 4, stalled()).await;
        assert!(waited.is_err());
        is_contended.send_replace(true);
        tokio::time::timeout(WRITE_TIMEOUT, stalled())
            .await
            .unwrap();
    }
}
