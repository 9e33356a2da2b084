//! A Kafka client's connection to the broker: reads requests and writes responses concurrently.

use std::cell::RefCell;
use std::io::{self, ErrorKind};
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use quorate_commit_log_core::{BadRequest, Broker, ClientId};
use quorate_server_base::conn::Conn;
use quorate_server_base::write_timeout::WriteTimeout;
use tokio::io::{AsyncReadExt, ReadHalf, WriteHalf};
use tokio_util::sync::CancellationToken;

use super::held_memory::HeldMemory;
use super::response_writer::write_chunks;
use super::shard::{Outbox, Shard};
use super::{now, refusals, token_login};

/// A client that reads nothing for this long is disconnected.
const WRITE_TIMEOUT: Duration = Duration::from_secs(60);
/// How long shutdown waits for a request other than a write. A parked Fetch or JoinGroup would otherwise keep the broker down for
/// the whole drain timeout.
const SHUTDOWN_GRACE: Duration = Duration::from_secs(1);
/// A client must authenticate within this time, with requests of at most this size.
const AUTHENTICATION_TIMEOUT: Duration = Duration::from_secs(10);
const MAX_UNAUTHENTICATED_BYTES: usize = 16 << 10;
/// The longest time that a quota mutes a connection. A muted connection does not notice that its client has gone.
const MAX_MUTE_MS: u64 = 60_000;
/// Limit on pipelined requests per connection. Reading pauses at the limit.
const MAX_IN_FLIGHT: usize = 64;
/// Reading also pauses while this many response bytes are unsent.
const MAX_UNSENT_BYTES: usize = 64 << 10;
/// The size of a frame's length prefix.
const LENGTH: usize = 4;
/// The read buffer that every connection has. A longer request needs a reservation.
const IDLE_BUFFER_BYTES: usize = 1 << 10;
/// A request makes progress each time that this fraction of its length has arrived. If every byte
/// counted, a client could keep its reservation forever.
const PROGRESS_DIVISOR: usize = 16;

/// Serves a client until either side ends the connection.
pub async fn serve(
    shard: &RefCell<Shard>,
    conn: Conn,
    client: (ClientId, &Outbox),
    max_request_bytes: usize,
    stop: &CancellationToken,
) -> io::Result<()> {
    let (reader, writer) = tokio::io::split(WriteTimeout::new(conn, WRITE_TIMEOUT));
    let receive = async {
        let mut last_is_write = false;
        tokio::select! {
            ended = receive(shard, reader, client, max_request_bytes, &mut last_is_write) => return ended,
            () = stop.cancelled() => {}
        }
        // Finish the requests that are already in flight. Only writes are pipelined, so any other last request is the only one.
        let finished = async {
            while shard.borrow().broker.in_flight(client.0) > 0 || client.1.unsent() > 0 {
                client.1.emptied.notified().await;
            }
        };
        tokio::select! {
            () = finished => {}
            () = tokio::time::sleep(SHUTDOWN_GRACE), if !last_is_write => {}
        }
        Ok(())
    };
    let is_authenticated = async {
        tokio::time::sleep(AUTHENTICATION_TIMEOUT).await;
        shard.borrow().broker.is_authenticated(client.0)
    };
    tokio::select! {
        ended = receive => ended,
        false = is_authenticated => Err(io::Error::new(ErrorKind::InvalidData, BadRequest::Unauthenticated)),
        ended = send(writer, client.1) => ended,
        () = client.1.evicted.notified() => {
            shard.borrow().metrics.evicted.inc();
            refusals::record_eviction();
            let why = "the connection stalled while it held memory that other clients need";
            Err(io::Error::new(ErrorKind::InvalidData, why))
        }
        () = client.1.isolated.notified() => {
            let why = "its password or token has ended, or its request stalled while no controller or coordinator was reachable";
            Err(io::Error::new(ErrorKind::InvalidData, why))
        }
    }
}

async fn receive(
    shard: &RefCell<Shard>,
    mut reader: ReadHalf<WriteTimeout<Conn>>,
    (client, outbox): (ClientId, &Outbox),
    max_request_bytes: usize,
    last_is_write: &mut bool,
) -> io::Result<()> {
    let wait_for_capacity = async |max_in_flight: usize| {
        while shard.borrow().broker.in_flight(client) >= max_in_flight
            || outbox.unsent() >= MAX_UNSENT_BYTES
            || shard.borrow().broker.is_blocked(client)
        {
            outbox.emptied.notified().await;
        }
    };
    let mut input = BytesMut::new();
    loop {
        let max_bytes = if shard.borrow().broker.is_authenticated(client) {
            max_request_bytes
        } else {
            MAX_UNAUTHENTICATED_BYTES
        };
        let frame = match frame_length(&input, max_bytes)? {
            Some(length) if input.len() >= LENGTH + length => {
                input.advance(LENGTH);
                input.split_to(length).freeze()
            }
            // The idle buffer fills first, so a client that only announces a length holds nothing.
            Some(length) if input.len() >= IDLE_BUFFER_BYTES => {
                // A request that the broker cannot take yet would hold its memory for nothing.
                wait_for_capacity(MAX_IN_FLIGHT).await;
                let start = &input[LENGTH..];
                let read = read_large_frame(&mut reader, start, length, &outbox.unhandled);
                let Some(frame) = read.await? else {
                    return Ok(());
                };
                input.clear();
                frame
            }
            _ => {
                input.reserve(IDLE_BUFFER_BYTES - input.len());
                if reader.read_buf(&mut input).await? == 0 {
                    return Ok(());
                }
                continue;
            }
        };
        let is_write = Broker::is_pipelined(&frame);
        wait_for_capacity(if is_write { MAX_IN_FLIGHT } else { 1 }).await;
        outbox.unhandled.release(outbox.unhandled.bytes(), now());
        *last_is_write = is_write;
        let taken = shard.borrow_mut().request(client, frame);
        if let Err(error) = taken {
            let metrics = &shard.borrow().metrics;
            match error {
                BadRequest::Acks0Failed(_) => metrics.acks0_failures.inc(),
                BadRequest::Unauthenticated | BadRequest::SessionExpired | BadRequest::Starting => {
                }
                _ => metrics.malformed.inc(),
            }
            return Err(io::Error::new(ErrorKind::InvalidData, error));
        }
        let login = shard.borrow_mut().broker.begin_token_login(client);
        if let Some(login) = login {
            // Boxed, or every connection's task would keep the space of its state.
            Box::pin(token_login::finish(shard, login)).await?;
        }
        let muted_until = shard.borrow().broker.muted_until(client);
        if muted_until > 0
            && let Ok(pause @ 1..) = u64::try_from(muted_until - now())
        {
            shard.borrow().metrics.throttled.inc();
            tokio::time::sleep(Duration::from_millis(pause.min(MAX_MUTE_MS))).await;
        }
    }
}

/// The length of the first frame without its prefix, or `None` if the prefix is incomplete.
fn frame_length(input: &[u8], max_bytes: usize) -> io::Result<Option<usize>> {
    let Some(mut length) = input.get(..LENGTH) else {
        return Ok(None);
    };
    let length = length.get_u32() as usize;
    if length > max_bytes {
        let reason =
            format!("a request of {length} bytes is longer than maxRequestBytes ({max_bytes})");
        return Err(io::Error::new(ErrorKind::InvalidData, reason));
    }
    Ok(Some(length))
}

/// Reserves a frame's whole length, and reads what follows `start`. `None` if the client has gone.
async fn read_large_frame(
    reader: &mut ReadHalf<WriteTimeout<Conn>>,
    start: &[u8],
    length: usize,
    reservation: &HeldMemory,
) -> io::Result<Option<Bytes>> {
    reservation.reserve(length, now).await;
    let mut frame = BytesMut::with_capacity(length);
    frame.extend_from_slice(start);
    let mut rest = AsyncReadExt::take(reader, (length - start.len()) as u64);
    let mut last_progress = frame.len();
    while frame.len() < length {
        if rest.read_buf(&mut frame).await? == 0 {
            return Ok(None);
        }
        if frame.len() - last_progress >= length / PROGRESS_DIVISOR {
            last_progress = frame.len();
            reservation.record_progress(now());
        }
    }
    Ok(Some(frame.freeze()))
}

async fn send(mut writer: WriteHalf<WriteTimeout<Conn>>, outbox: &Outbox) -> io::Result<()> {
    loop {
        outbox.filled.notified().await;
        let chunks = outbox.take().into_iter().flatten();
        outbox.sent(write_chunks(&mut writer, chunks).await?);
    }
}
