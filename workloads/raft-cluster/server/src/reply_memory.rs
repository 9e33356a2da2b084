//! Reserves replies from the member's memory for clients.

use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use quorate_server_base::client_memory::{self, Exhausted, Reservation, Use};
use quorate_server_base::http::admission::Admission;

/// A reply of at most this size fits the buffer that its connection has reserved.
pub const UNCOUNTED_BYTES: usize = 4096;

/// Reserves a reply without waiting.
pub fn try_reserve(bytes: usize) -> Result<Reservation, Exhausted> {
    if bytes <= UNCOUNTED_BYTES {
        return Ok(Reservation::default());
    }
    client_memory::global().try_reserve(Use::Reply, bytes)
}

/// Waits for a reply's turn, at most for `timeout`.
pub async fn reserve(bytes: usize, timeout: Duration) -> Result<Reservation, Exhausted> {
    if bytes <= UNCOUNTED_BYTES {
        return Ok(Reservation::default());
    }
    client_memory::global()
        .reserve_within(Use::Reply, bytes, timeout)
        .await
}

/// Reads a reply whose size is not known in advance, and reserves its `size`. A reply that does not
/// fit is dropped, and read again at its turn, so that waiting calls hold nothing.
pub async fn read<T, E: From<Exhausted>, F: Future<Output = Result<T, E>>>(
    timeout: Duration,
    read: impl Fn() -> F,
    size: impl Fn(&T) -> usize,
) -> Result<(T, Reservation), E> {
    let bytes = {
        let reply = read().await?;
        let bytes = size(&reply);
        if let Ok(reservation) = try_reserve(bytes) {
            return Ok((reply, reservation));
        }
        bytes
    };
    let reservation = reserve(bytes, timeout).await?;
    Ok((Box::pin(read()).await?, reservation))
}

/// Fits a reservation to an encoded reply, and keeps it until the reply has left the process.
pub fn attach(reply: impl Into<Bytes>, mut reservation: Reservation) -> Bytes {
    let reply = reply.into();
    if reply.len() <= UNCOUNTED_BYTES {
        return reply;
    }
    reservation.shrink_to(reply.len());
    reservation.grow(reply.len() - reservation.bytes());
    reservation.attach(reply)
}

/// Like [`attach`], for the HTTP API.
pub fn body(reply: impl Into<Bytes>, reservation: Reservation) -> Body {
    let reply = reply.into();
    if reply.len() <= UNCOUNTED_BYTES {
        return reply.into();
    }
    Admission::reserved_body(reply, reservation)
}

/// Counts a reply that could not be reserved in advance.
pub fn charge(reply: impl Into<Bytes>) -> Bytes {
    attach(reply, Reservation::default())
}
