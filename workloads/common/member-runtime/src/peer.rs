//! The transport for a workload's own traffic between members, such as replication: length-prefixed frames over TCP, with mutual
//! TLS if the member has certificates.
//!
//! A frame is a big-endian `u32` length and that many bytes. The dialling side first sends a frame with its cluster ID, because
//! another cluster may use the same member names. The kind defines all later frames.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use quorate_server_base::accept::{Acceptor, Incoming};
use quorate_server_base::conn::{ClientAuth, Conn};
use quorate_server_base::dial::Dialler;
use quorate_server_base::write_timeout::WriteTimeout;
use rustix::net::sockopt::set_tcp_user_timeout;
use tokio::io::{AsyncReadExt, AsyncWriteExt, BufWriter};
use tokio::net::TcpListener;
use tokio::time::timeout;

/// How long an inbound connection has to send its cluster ID.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// Idle time before TCP keepalive probes detect a peer that closed its connection during a partition.
const KEEPALIVE: Duration = Duration::from_secs(15);
const LENGTH_BYTES: usize = size_of::<u32>();

/// How a member connects to its peers and authenticates their connections.
#[derive(Clone, Debug)]
pub struct PeerConfig {
    /// Opens the connections. Its certificates also serve the listener.
    pub dialler: Dialler,
    /// The cluster ID.
    pub cluster: Arc<str>,
    /// The suffix that turns a member's name into its host name.
    pub domain: Arc<str>,
    /// The port on which all members listen.
    pub port: u16,
}

/// The limits of one connection.
#[derive(Clone, Copy, Debug)]
pub struct PeerLimits {
    /// The largest frame that is received.
    pub max_frame_bytes: usize,
    /// The size of the read buffer and of the write buffer.
    pub buffer_bytes: usize,
    /// The connection fails if a write makes no progress for this long.
    pub write_timeout: Duration,
}

impl PeerConfig {
    /// Connects to the member named `to`.
    pub async fn connect(&self, to: &str, limits: PeerLimits) -> io::Result<PeerStream> {
        let address = format!("{to}{}:{}", self.domain, self.port);
        self.connect_to(&address, limits, None).await
    }

    /// Connects to the member at `HOST:PORT`. With TLS, its certificate must name that host. `user_timeout` replaces the
    /// dialler's `TCP_USER_TIMEOUT`.
    pub async fn connect_to(
        &self,
        address: &str,
        limits: PeerLimits,
        user_timeout: Option<Duration>,
    ) -> io::Result<PeerStream> {
        let conn = self.dialler.dial(address).await.map_err(io::Error::other)?;
        if let Some(timeout) = user_timeout {
            let socket = match &conn {
                Conn::Left(tcp) => tcp,
                Conn::Right(tls) => tls.get_ref().0,
            };
            set_tcp_user_timeout(socket, timeout.as_millis() as u32)?;
        }
        let mut stream = PeerStream::new(conn, limits);
        stream.send(self.cluster.as_bytes()).await?;
        Ok(stream)
    }

    /// The accept loop for the peers' connections. Pass each to [`Self::handshake`].
    pub fn acceptor(&self, listener: TcpListener, max_connections: usize) -> Acceptor {
        Acceptor {
            client_auth: ClientAuth::Required,
            keepalive: Some(KEEPALIVE),
            ..Acceptor::new("bus", listener, self.dialler.tls.clone(), max_connections)
        }
    }

    /// Checks the certificate and the cluster ID of an inbound connection.
    pub async fn handshake(
        &self,
        incoming: Incoming,
        limits: PeerLimits,
    ) -> io::Result<PeerStream> {
        let mut stream = PeerStream::new(incoming.handshake().await?, limits);
        let cluster = timeout(HANDSHAKE_TIMEOUT, stream.read_frame(self.cluster.len())).await??;
        if cluster != self.cluster.as_bytes() {
            return Err(io::Error::other("the peer belongs to another cluster"));
        }
        Ok(stream)
    }
}

/// A connection to or from a peer.
#[derive(Debug)]
pub struct PeerStream {
    conn: BufWriter<WriteTimeout<Conn>>,
    input: BytesMut,
    limits: PeerLimits,
}

impl PeerStream {
    fn new(conn: Conn, limits: PeerLimits) -> Self {
        let conn = WriteTimeout::new(conn, limits.write_timeout);
        Self {
            conn: BufWriter::with_capacity(limits.buffer_bytes, conn),
            input: BytesMut::new(),
            limits,
        }
    }

    /// Buffers a frame until the next flush.
    pub async fn feed(&mut self, frame: &[u8]) -> io::Result<()> {
        let length = u32::try_from(frame.len()).map_err(io::Error::other)?;
        self.conn.write_u32(length).await?;
        self.conn.write_all(frame).await
    }

    /// Writes the buffered frames.
    pub async fn flush(&mut self) -> io::Result<()> {
        self.conn.flush().await
    }

    /// Writes a frame at once.
    pub async fn send(&mut self, frame: &[u8]) -> io::Result<()> {
        self.feed(frame).await?;
        self.flush().await
    }

    /// Flushes, and closes the sending direction.
    pub async fn shutdown(&mut self) -> io::Result<()> {
        self.conn.shutdown().await
    }

    /// Receives the next frame. Cancel-safe. A frame of up to `buffer_bytes` shares the read buffer, so copy it to keep it.
    ///
    /// # Errors
    /// The connection failed or was closed, or the frame is too long.
    pub async fn recv(&mut self) -> io::Result<Bytes> {
        self.read_frame(self.limits.max_frame_bytes).await
    }

    /// Whether more input is already buffered, so that a flush can wait for its responses.
    pub fn has_input(&self) -> bool {
        !self.input.is_empty()
    }

    /// The buffer grows as bytes arrive, so a false length prefix allocates nothing.
    async fn read_frame(&mut self, max_bytes: usize) -> io::Result<Bytes> {
        let buffer_bytes = self.limits.buffer_bytes;
        loop {
            if let Some(prefix) = self.input.first_chunk() {
                let length = u32::from_be_bytes(*prefix) as usize;
                if length > max_bytes {
                    return Err(io::Error::other("the message is too long"));
                }
                if self.input.len() >= LENGTH_BYTES + length {
                    self.input.advance(LENGTH_BYTES);
                    let frame = self.input.split_to(length).freeze();
                    if length > buffer_bytes {
                        // The grown buffer is freed with the frame.
                        self.input = BytesMut::from(&self.input[..]);
                    }
                    return Ok(frame);
                }
            }
            if self.input.capacity() - self.input.len() <= buffer_bytes / 8 {
                self.input.reserve(buffer_bytes);
            }
            if self.conn.read_buf(&mut self.input).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpStream;
    use tokio::sync::mpsc;

    use super::*;

    const LIMITS: PeerLimits = PeerLimits {
        max_frame_bytes: 1000,
        buffer_bytes: 64,
        write_timeout: Duration::from_secs(10),
    };

    async fn listen() -> (PeerConfig, TcpListener) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let config = PeerConfig {
            dialler: Dialler {
                from: address.ip(),
                resolver: Arc::default(),
                tls: None,
                timeout: Duration::from_secs(10),
            },
            cluster: "c1".into(),
            domain: ".0.0.1".into(),
            port: address.port(),
        };
        (config, listener)
    }

    /// Sends raw bytes to a listener, `chunk` at a time. Returns the frames that it received and its error.
    async fn receive(bytes: &[u8], chunk: usize) -> (Vec<Bytes>, String) {
        let (config, listener) = listen().await;
        let mut client = TcpStream::connect(listener.local_addr().unwrap())
            .await
            .unwrap();
        let (sender, mut accepted) = mpsc::unbounded_channel();
        let forward = move |incoming| {
            assert!(sender.send(incoming).is_ok());
            std::future::ready(Ok(()))
        };
        let acceptor = config.acceptor(listener, 1);
        tokio::spawn(acceptor.run(std::future::pending(), forward));
        let mut frames = Vec::new();
        let received = async {
            let incoming = accepted.recv().await.unwrap();
            let mut stream = config.handshake(incoming, LIMITS).await?;
            loop {
                frames.push(stream.recv().await?);
            }
        };
        let sent = async move {
            for chunk in bytes.chunks(chunk) {
                client.write_all(chunk).await.unwrap();
                tokio::task::yield_now().await;
            }
        };
        let (ended, ()): (io::Result<()>, ()) = tokio::join!(received, sent);
        (frames, ended.unwrap_err().to_string())
    }

    #[tokio::test]
    async fn the_wire_format_is_the_released_one() {
        let (config, listener) = listen().await;
        let mut stream = config.connect("127", LIMITS).await.unwrap();
        stream.feed(b"abc").await.unwrap();
        stream.feed(b"").await.unwrap();
        stream.shutdown().await.unwrap();
        let (mut peer, _) = listener.accept().await.unwrap();
        let mut bytes = Vec::new();
        peer.read_to_end(&mut bytes).await.unwrap();
        assert_eq!(bytes, b"\0\0\0\x02c1\0\0\0\x03abc\0\0\0\0");
    }

    #[tokio::test]
    async fn frames_of_any_size_are_reassembled() {
        let frames = [0, 1, 64, 65, 1000, 3].map(|size| Bytes::from(vec![size as u8; size]));
        let mut bytes = b"\0\0\0\x02c1".to_vec();
        for frame in &frames {
            bytes.extend((frame.len() as u32).to_be_bytes());
            bytes.extend(frame);
        }
        // A truncated frame is not delivered.
        bytes.extend(b"\0\0\0\x02a");
        for chunk in [1, 7, bytes.len()] {
            assert_eq!(receive(&bytes, chunk).await.0, frames);
        }
    }

    #[tokio::test]
    async fn another_cluster_and_an_oversized_frame_are_rejected() {
        for (bytes, expected) in [
            (&b"\0\0\0\x02c2\0\0\0\x01a"[..], "another cluster"),
            (b"\0\0\0\x03c12\0\0\0\x01a", "too long"),
            (b"\0\0\0\x02c1\0\0\x03\xe9", "too long"),
        ] {
            let (frames, error) = receive(bytes, bytes.len()).await;
            assert!(frames.is_empty() && error.contains(expected), "{error}");
        }
    }
}
