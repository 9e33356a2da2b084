//! A best-effort outbound connection to one peer. It bounds its queue in bytes, and paces its
//! connection attempts. The receiving side is [`read_all`](crate::bus::read_all).

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until, timeout};

use crate::peer::{PeerConfig, PeerLimits, PeerStream};

/// The limits of an outbound connection, which receives nothing.
pub(crate) const LIMITS: PeerLimits = PeerLimits {
    max_frame_bytes: 0,
    buffer_bytes: 64 << 10,
    write_timeout: Duration::from_secs(5),
};
/// The sender closes a connection that is idle for this long.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);
/// The most queued messages, however small they are.
const MAX_QUEUED_MESSAGES: usize = 1 << 16;
/// The minimum time between the starts of two connection attempts.
const RECONNECT_INTERVAL: Duration = Duration::from_millis(200);
/// `TCP_USER_TIMEOUT`. Retransmissions back off exponentially, and up to this age they are less than a second apart. So traffic
/// resumes within about a second of the end of a partition, on this connection or a new one.
const USER_TIMEOUT: Duration = Duration::from_secs(2);
/// The minimum time between two warnings about one address.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, Debug)]
pub struct LinkLimits {
    max_queued_bytes: usize,
    /// Replaces the dialler's `TCP_USER_TIMEOUT`.
    user_timeout: Option<Duration>,
}

impl LinkLimits {
    /// For replication streams, which have their own flow control and are costly to restart. The
    /// user timeout also ends a connection whose peer is too busy to read, so it is not shortened.
    pub const STREAM: Self = Self {
        max_queued_bytes: 512 << 20,
        user_timeout: None,
    };

    /// Like [`Self::STREAM`], with another limit on the queue.
    pub const fn stream(max_queued_bytes: usize) -> Self {
        Self {
            max_queued_bytes,
            ..Self::STREAM
        }
    }

    /// For messages that are cheap to send again.
    pub const fn messages(max_queued_bytes: usize) -> Self {
        Self {
            max_queued_bytes,
            user_timeout: Some(USER_TIMEOUT),
        }
    }
}

/// The sending side of a link. Dropping it closes the connection after the queued messages.
#[derive(Debug)]
pub struct Link {
    queue: mpsc::Sender<Bytes>,
    queued_bytes: Arc<AtomicUsize>,
    max_queued_bytes: usize,
}

/// A message that counts against its link's limit until it is written or discarded.
struct Queued(Bytes, Arc<AtomicUsize>);

impl Link {
    /// Starts the link's task, which connects on demand. After each failure it discards the queue and calls `on_failure`.
    /// Requires a tokio runtime.
    pub fn spawn<F: Future<Output = ()> + Send + 'static>(
        config: PeerConfig,
        address: String,
        limits: LinkLimits,
        on_failure: impl Fn() -> F + Send + 'static,
    ) -> Self {
        let (queue, messages) = mpsc::channel(MAX_QUEUED_MESSAGES);
        tokio::spawn(run(config, address, limits, messages, on_failure));
        Self {
            queue,
            queued_bytes: Arc::default(),
            max_queued_bytes: limits.max_queued_bytes,
        }
    }

    /// Queues a message, or drops it and returns false if the queue is full. One message may exceed the limit.
    pub fn send(&self, message: Bytes) -> bool {
        if self.queued_bytes.load(Relaxed) >= self.max_queued_bytes {
            return false;
        }
        self.queued_bytes.fetch_add(message.len(), Relaxed);
        let queued = Queued(message, Arc::clone(&self.queued_bytes));
        self.queue.try_send(Bytes::from_owner(queued)).is_ok()
    }
}

impl AsRef<[u8]> for Queued {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl Drop for Queued {
    fn drop(&mut self) {
        self.1.fetch_sub(self.0.len(), Relaxed);
    }
}

async fn run<F: Future<Output = ()>>(
    config: PeerConfig,
    address: String,
    limits: LinkLimits,
    mut messages: mpsc::Receiver<Bytes>,
    on_failure: impl Fn() -> F,
) {
    let mut warned_at: Option<Instant> = None;
    while let Some(first) = messages.recv().await {
        let started = Instant::now();
        let Err(error) = connection(&config, &address, limits, first, &mut messages).await else {
            continue;
        };
        if warned_at.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
            warned_at = Some(Instant::now());
            tracing::warn!(address, %error, "cannot send to a peer; retrying");
        }
        while messages.try_recv().is_ok() {}
        on_failure().await;
        sleep_until(started + RECONNECT_INTERVAL).await;
    }
}

async fn connection(
    config: &PeerConfig,
    address: &str,
    limits: LinkLimits,
    first: Bytes,
    messages: &mut mpsc::Receiver<Bytes>,
) -> io::Result<()> {
    let stream = config.connect_to(address, LIMITS, limits.user_timeout);
    let mut stream = stream.await?;
    stream.send(&first).await?;
    drop(first);
    write_all(stream, messages).await
}

/// Writes the queued messages until the queue is closed or idle. Fails as soon as the peer closes the connection: a write to a
/// closed connection succeeds, so the first message to a restarted peer would otherwise be lost.
async fn write_all(mut stream: PeerStream, queue: &mut mpsc::Receiver<Bytes>) -> io::Result<()> {
    loop {
        let next = tokio::select! {
            biased;
            next = timeout(IDLE_TIMEOUT, queue.recv()) => next,
            received = stream.recv() => return received.and(Err(io::Error::other("unexpected message on an outbound connection"))),
        };
        let Ok(Some(message)) = next else {
            return stream.shutdown().await;
        };
        stream.feed(&message).await?;
        while let Ok(message) = queue.try_recv() {
            stream.feed(&message).await?;
        }
        stream.flush().await?;
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use quorate_server_base::dial::Dialler;
    use tokio::net::TcpSocket;

    use super::*;
    use crate::bus::read_all;

    #[tokio::test]
    async fn a_link_is_bounded_reports_failures_and_reconnects() {
        // A bound socket refuses connections until it listens.
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let address = socket.local_addr().unwrap();
        let config = PeerConfig {
            dialler: Dialler {
                from: address.ip(),
                resolver: Arc::default(),
                tls: None,
                timeout: Duration::from_secs(10),
            },
            cluster: "c1".into(),
            domain: "".into(),
            port: 0,
        };
        let (failed, mut failures) = mpsc::unbounded_channel();
        let on_failure = move || {
            failed.send(()).unwrap();
            ready(())
        };
        let link = Link::spawn(
            config.clone(),
            address.to_string(),
            LinkLimits::messages(4),
            on_failure,
        );
        let queued = ["abc", "defg", "h"].map(|it| link.send(it.into()));
        assert_eq!(queued, [true, true, false]);
        failures.recv().await.unwrap();

        let (received, mut messages) = mpsc::unbounded_channel();
        let on_message = move |message: Bytes| {
            ready(match &*message {
                b"close" => Err(io::Error::other("closed")),
                _ => received.send(message).map_err(io::Error::other),
            })
        };
        let acceptor = config.acceptor(socket.listen(1).unwrap(), 1);
        tokio::spawn(acceptor.run(pending(), move |incoming| {
            read_all(config.clone(), incoming, 100, on_message.clone())
        }));
        for message in ["longer than the limit", "next"] {
            assert!(link.send(message.into()));
            assert_eq!(messages.recv().await.unwrap(), message);
        }

        // An idle link notices that the peer has closed it, and loses no later message.
        assert!(link.send("close".into()));
        let failure = tokio::time::timeout(Duration::from_secs(20), failures.recv());
        failure.await.unwrap();
        assert!(link.send("after".into()));
        assert_eq!(messages.recv().await.unwrap(), "after");
    }
}
