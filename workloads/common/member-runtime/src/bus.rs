//! A best-effort message bus between the members of a cluster, with one connection per direction. Senders retry lost messages.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_server_base::accept::Incoming;
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio::task::spawn_local;
use tokio::time::timeout;

use crate::peer::{PeerConfig, PeerLimits, PeerStream};

/// A member's name.
type Name = Arc<str>;

/// Messages queued per peer. On overflow the message is lost and the connection is replaced.
const QUEUE_CAPACITY: usize = 1024;
/// The limits of an outbound connection, which receives nothing.
pub(crate) const LIMITS: PeerLimits = PeerLimits {
    max_frame_bytes: 0,
    buffer_bytes: 64 << 10,
    write_timeout: Duration::from_secs(5),
};
/// The sender closes a connection that is idle for this long.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);
/// The receiver closes a silent connection after this long. It exceeds `IDLE_TIMEOUT`, so the sender must be dead.
const READ_TIMEOUT: Duration = Duration::from_secs(90);

/// Connections to and from peers. Outbound ones are opened on demand. All tasks run on the current thread.
#[derive(Debug)]
pub struct Bus {
    config: PeerConfig,
    connections: BTreeMap<Name, mpsc::Sender<Bytes>>,
    disconnected: mpsc::UnboundedSender<Name>,
}

impl Bus {
    /// Creates a bus. `disconnected` receives the name of each peer whose connection ends.
    pub fn new(config: PeerConfig, disconnected: mpsc::UnboundedSender<Name>) -> Self {
        Self {
            config,
            connections: BTreeMap::new(),
            disconnected,
        }
    }

    /// Starts the listener. It passes each message of up to `max_bytes` to `on_message`, whose error closes the connection.
    pub fn listen(
        &self,
        listener: TcpListener,
        max_connections: usize,
        max_bytes: usize,
        on_message: impl Fn(Bytes) -> io::Result<()> + Clone + 'static,
    ) {
        let config = self.config.clone();
        let acceptor = config.acceptor(listener, max_connections);
        spawn_local(acceptor.run_local(std::future::pending(), move |incoming| {
            let on_message = on_message.clone();
            read_all(config.clone(), incoming, max_bytes, move |message| {
                std::future::ready(on_message(message))
            })
        }));
    }

    /// Queues a message. Delivery is not guaranteed.
    pub fn send(&mut self, to: &Name, message: Bytes) {
        self.connections.retain(|_, sender| !sender.is_closed());
        let sender = self.connections.entry(to.clone()).or_insert_with(|| {
            let (sender, queue) = mpsc::channel(QUEUE_CAPACITY);
            let (config, disconnected) = (self.config.clone(), self.disconnected.clone());
            spawn_local(run_connection(config, to.clone(), queue, disconnected));
            sender
        });
        if sender.try_send(message).is_err() {
            self.connections.remove(to);
        }
    }
}

async fn run_connection(
    config: PeerConfig,
    to: Name,
    mut queue: mpsc::Receiver<Bytes>,
    disconnected: mpsc::UnboundedSender<Name>,
) {
    let name = &to;
    let written = async move { write_all(config.connect(name, LIMITS).await?, &mut queue).await };
    if let Err(error) = written.await {
        tracing::debug!(%to, %error, "a connection between members ended");
    }
    // Fails only if the receiver has shut down.
    let _ = disconnected.send(to);
}

/// Writes the queued messages until the queue is closed or idle. Fails as soon as the peer closes the connection: a write to a
/// closed connection succeeds, so the first message to a restarted peer would otherwise be lost.
pub(crate) async fn write_all(
    mut stream: PeerStream,
    queue: &mut mpsc::Receiver<Bytes>,
) -> io::Result<()> {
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

/// Passes the messages of an inbound connection to `on_message`, and reads no further while that is pending.
pub async fn read_all<F: Future<Output = io::Result<()>>>(
    config: PeerConfig,
    incoming: Incoming,
    max_frame_bytes: usize,
    on_message: impl Fn(Bytes) -> F,
) -> io::Result<()> {
    let limits = PeerLimits {
        max_frame_bytes,
        ..LIMITS
    };
    let mut stream = config.handshake(incoming, limits).await?;
    loop {
        let mut message = timeout(READ_TIMEOUT, stream.recv()).await??;
        if message.len() <= limits.buffer_bytes {
            // The receiver may keep the message, which must not pin the whole read buffer.
            message = Bytes::copy_from_slice(&message);
        }
        on_message(message).await?;
    }
}
