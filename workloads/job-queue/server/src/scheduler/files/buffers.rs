//! Reserves the buffers of clients' file transfers. A transfer waits for them, and is never refused.
//!
//! Transfers between schedulers reserve nothing. The scheduler that serves the client has, and two
//! schedulers that waited for each other's memory would deadlock.

use futures::{StreamExt, TryStreamExt, stream};
use quorate_job_queue_files::chunks::{CHUNK_BYTES, Chunks};
use quorate_server_base::client_memory::{self, Reservation, SMALL_BYTES, Use};
use tokio::sync::Mutex;

/// Held by the one large upload that waits for memory. Uploads hold theirs for long, so a
/// submission would time out in a queue of them.
static NEXT_UPLOAD: Mutex<()> = Mutex::const_new(());

/// The memory of an upload that buffers at most this much.
pub(super) async fn for_upload(bytes: usize) -> Reservation {
    let _turn = if bytes > SMALL_BYTES {
        Some(NEXT_UPLOAD.lock().await)
    } else {
        None
    };
    client_memory::global().reserve(Use::Request, bytes).await
}

/// The memory for the next chunk of a download of this length.
pub(super) async fn for_chunk(length: u64) -> Reservation {
    let bytes = length.min(CHUNK_BYTES as u64) as usize;
    client_memory::global().reserve(Use::Reply, bytes).await
}

/// Reads each chunk of a download once it has memory. `first` is the memory for the first one.
pub(super) fn reserved(content: Chunks, length: u64, first: Reservation) -> Chunks {
    let start = (content, length, Some(first));
    stream::try_unfold(start, |(mut content, rest, first)| async move {
        let mut reservation = match first {
            Some(first) => first,
            None => for_chunk(rest).await,
        };
        let Some(chunk) = content.try_next().await? else {
            return Ok(None);
        };
        reservation.shrink_to(chunk.len());
        let rest = rest.saturating_sub(chunk.len() as u64);
        Ok(Some((reservation.attach(chunk), (content, rest, None))))
    })
    .boxed()
}
