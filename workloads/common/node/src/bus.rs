//! Best-effort message bus between members, with one TCP connection per direction. Senders retry lost messages.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::io::{AsyncReadExt, AsyncWriteExt, BufReader, BufWriter};
use tokio::sync::mpsc;
use tokio::task::spawn_local;
use tokio::time::timeout;

use crate::conn::Conn;
use crate::dial::Dialler;
use crate::write_timeout::WriteTimeout;

/// A member's name.
type Name = Arc<str>;

/// Messages queued per peer. On overflow the message is lost and the connection is replaced.
const QUEUE_CAPACITY: usize = 1024;
/// A connection fails if a write makes no progress for this long.
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long an inbound connection has to send its cluster ID.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// The sender closes a connection that is idle for this long.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);
/// The receiver closes a silent connection after this long. It exceeds `IDLE_TIMEOUT`, so the sender must be dead.
const READ_TIMEOUT: Duration = Duration::from_secs(90);

/// How to connect to peers.
#[derive(Clone, Debug)]
pub struct PeerConfig {
    /// Opens the connections.
    pub dialler: Dialler,
    /// The cluster ID, sent first on each connection: another cluster may use the same member names.
    pub cluster: Arc<str>,
    /// The suffix that turns a member's name into its host name.
    pub domain: Arc<str>,
    /// The peer port.
    pub port: u16,
}

/// Outbound connections to peers, opened on demand.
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
    queue: mpsc::Receiver<Bytes>,
    disconnected: mpsc::UnboundedSender<Name>,
) {
    if let Err(error) = write_all(&config, &to, queue).await {
        tracing::debug!(%to, %error, "a connection between members ended");
    }
    // Fails only if the receiver has shut down.
    let _ = disconnected.send(to);
}

async fn write_all(
    config: &PeerConfig,
    to: &Name,
    mut queue: mpsc::Receiver<Bytes>,
) -> io::Result<()> {
    let address = format!("{to}{}:{}", config.domain, config.port);
    let conn = config
        .dialler
        .dial(&address)
        .await
        .map_err(io::Error::other)?;
    let mut conn = BufWriter::with_capacity(64 << 10, WriteTimeout::new(conn, WRITE_TIMEOUT));
    write(&mut conn, config.cluster.as_bytes()).await?;
    while let Ok(Some(message)) = timeout(IDLE_TIMEOUT, queue.recv()).await {
        write(&mut conn, &message).await?;
        while let Ok(message) = queue.try_recv() {
            write(&mut conn, &message).await?;
        }
        conn.flush().await?;
    }
    conn.shutdown().await
}

async fn write(conn: &mut BufWriter<WriteTimeout<Conn>>, message: &[u8]) -> io::Result<()> {
    let length = u32::try_from(message.len()).map_err(io::Error::other)?;
    conn.write_u32(length).await?;
    conn.write_all(message).await
}

/// Passes each message of an inbound connection to `on_message`. Messages may have up to `max_bytes`.
///
/// # Errors
/// Why the connection ended: I/O, a timeout, a wrong cluster ID, an oversized message or an error from `on_message`.
pub async fn listen(
    conn: Conn,
    cluster: &str,
    max_bytes: usize,
    mut on_message: impl FnMut(Bytes) -> io::Result<()>,
) -> io::Result<()> {
    let mut conn = BufReader::with_capacity(64 << 10, conn);
    let greeting = timeout(HANDSHAKE_TIMEOUT, read(&mut conn, cluster.len())).await??;
    if greeting != cluster.as_bytes() {
        return Err(io::Error::other("the peer belongs to another cluster"));
    }
    loop {
        let message = timeout(READ_TIMEOUT, read(&mut conn, max_bytes)).await??;
        on_message(message.into())?;
    }
}

/// Reads one message. The buffer grows as bytes arrive, so a false length prefix allocates nothing.
async fn read(conn: &mut BufReader<Conn>, max_bytes: usize) -> io::Result<Vec<u8>> {
    let length = conn.read_u32().await?;
    if length as usize > max_bytes {
        return Err(io::Error::other("the message is too long"));
    }
    let mut message = Vec::new();
    conn.take(u64::from(length))
        .read_to_end(&mut message)
        .await?;
    match message.len() == length as usize {
        true => Ok(message),
        false => Err(io::ErrorKind::UnexpectedEof.into()),
    }
}
