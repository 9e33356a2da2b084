//! The kubelet's WebSocket port-forward protocol, for one port.
//!
//! Each frame starts with a channel number, and the first frame of each channel holds the port.
//! kube's `Portforwarder` serves both directions in one loop, so a blocked write stops all reads.
//! It also sends no keepalives, and discards the response after a half-close.

use std::io::{self, ErrorKind};
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures::{Sink, SinkExt, Stream, TryStreamExt};
use hyper::body::Bytes;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, DuplexStream, ReadBuf};
use tokio::sync::oneshot;
use tokio::time::timeout;

const DATA: u8 = 0;
const ERROR: u8 = 1;
const BUFFER_BYTES: usize = 64 << 10;
/// The protocol has no half-close. After the client's, the tunnel ends once the pod is silent for
/// this long.
const LINGER: Duration = Duration::from_secs(5);

/// A byte stream over a port-forward.
pub(super) struct Tunnel {
    pipe: DuplexStream,
    /// Set before the other end of the pipe is closed.
    failure: Arc<OnceLock<io::Error>>,
    _drop_guard: oneshot::Receiver<()>,
}

impl Tunnel {
    /// Spawns the task that relays between the stream and the two halves of a WebSocket.
    pub(super) fn start(
        mut sink: impl Sink<Vec<u8>, Error = io::Error> + Unpin + Send + 'static,
        mut frames: impl Stream<Item = io::Result<Bytes>> + Unpin + Send + 'static,
        keepalive: Duration,
    ) -> Self {
        let (pipe, remote) = tokio::io::duplex(BUFFER_BYTES);
        let (mut dropped, _drop_guard) = oneshot::channel();
        let failure = Arc::new(OnceLock::new());
        let tunnel = Self {
            pipe,
            failure: Arc::clone(&failure),
            _drop_guard,
        };
        tokio::spawn(async move {
            let (mut reader, mut writer) = tokio::io::split(remote);
            let is_half_closed = AtomicBool::new(false);
            let sending = async {
                // After a failed write, the frames that have arrived are still delivered.
                let _ = send(&mut reader, &mut sink, keepalive).await;
                is_half_closed.store(true, Ordering::Relaxed);
                dropped.closed().await;
            };
            let result = tokio::select! {
                () = sending => Ok(()),
                result = receive(&mut frames, &mut writer, &is_half_closed) => result,
            };
            if let Err(error) = result {
                let _ = failure.set(error);
            }
            drop((reader, writer));
            let _ = timeout(LINGER, sink.close()).await;
        });
        tunnel
    }

    fn check(&self) -> io::Result<()> {
        match self.failure.get() {
            Some(error) => Err(io::Error::new(error.kind(), error.to_string())),
            None => Ok(()),
        }
    }
}

async fn send(
    reader: &mut (impl AsyncRead + Unpin),
    sink: &mut (impl Sink<Vec<u8>, Error = io::Error> + Unpin),
    keepalive: Duration,
) -> io::Result<()> {
    let mut buffer = vec![DATA; 1 + BUFFER_BYTES];
    loop {
        let frame = match timeout(keepalive, reader.read(&mut buffer[1..])).await {
            Ok(Ok(0)) => return Ok(()),
            Ok(length) => buffer[..=length?].to_vec(),
            // Unlike a ping, an empty frame also resets the container runtime's idle timer.
            Err(_) => Vec::new(),
        };
        sink.send(frame).await?;
    }
}

async fn receive(
    frames: &mut (impl Stream<Item = io::Result<Bytes>> + Unpin),
    writer: &mut (impl AsyncWrite + Unpin),
    is_half_closed: &AtomicBool,
) -> io::Result<()> {
    let mut has_port = [false; 2];
    loop {
        let is_lingering = is_half_closed.load(Ordering::Relaxed);
        let frame = match timeout(LINGER, frames.try_next()).await {
            Ok(frame) => frame?,
            Err(_) if is_lingering => None,
            Err(_) => continue,
        };
        let Some(frame) = frame else {
            return Ok(());
        };
        match frame.split_first() {
            Some((&channel @ (DATA | ERROR), _)) if !has_port[usize::from(channel)] => {
                has_port[usize::from(channel)] = true;
            }
            Some((&DATA, bytes)) => writer.write_all(bytes).await?,
            Some((&ERROR, text)) => return Err(forward_error(&String::from_utf8_lossy(text))),
            _ => {}
        }
    }
}

/// `ConnectionRefused` tells clients that nothing has reached the pod, so a retry is safe.
fn forward_error(text: &str) -> io::Error {
    if text.to_lowercase().contains("connection refused") {
        return ErrorKind::ConnectionRefused.into();
    }
    io::Error::other(format!("the port-forward failed: {text}"))
}

impl AsyncRead for Tunnel {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.remaining();
        ready!(Pin::new(&mut self.pipe).poll_read(context, buffer))?;
        if before > 0 && buffer.remaining() == before {
            self.check()?;
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Tunnel {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written = ready!(Pin::new(&mut self.pipe).poll_write(context, bytes));
        Poll::Ready(self.check().and(written))
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.pipe).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.pipe).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use futures::channel::mpsc;
    use futures::{StreamExt, stream};

    use super::*;

    /// A tunnel to a pod that replies to each frame before it reads the next.
    fn tunnel(reply: fn(Vec<u8>) -> Vec<u8>) -> Tunnel {
        let (sink, sent) = mpsc::channel(0);
        let ports = stream::iter([vec![DATA, 80, 0], vec![ERROR, 80, 0]]);
        let frames = ports
            .chain(sent.map(reply))
            .map(|frame| Ok(Bytes::from(frame)));
        Tunnel::start(
            sink.sink_map_err(io::Error::other),
            frames,
            Duration::from_millis(50),
        )
    }

    #[tokio::test]
    async fn a_large_echo_arrives_whole_after_a_half_close() {
        let (mut reader, mut writer) = tokio::io::split(tunnel(|frame| frame));
        let sent = b"0123456".repeat(BUFFER_BYTES);
        let mut received = vec![0; sent.len()];
        let write = async {
            writer.write_all(&sent).await?;
            writer.shutdown().await
        };
        tokio::try_join!(write, reader.read_exact(&mut received)).unwrap();
        assert!(received == sent);
    }

    #[tokio::test]
    async fn an_idle_tunnel_sends_empty_frames() {
        let mut tunnel = tunnel(|frame| vec![DATA, u8::from(frame.is_empty())]);
        assert_eq!(tunnel.read_u8().await.unwrap(), 1);
    }

    #[tokio::test]
    async fn a_closed_port_fails_reads_and_writes() {
        let mut tunnel = tunnel(|_| b"\x01dial tcp4: connect: connection refused".to_vec());
        tunnel.write_u8(0).await.unwrap();
        let errors = [
            tunnel.read_u8().await.unwrap_err(),
            tunnel.write_u8(0).await.unwrap_err(),
        ];
        assert_eq!(
            errors.map(|error| error.kind()),
            [ErrorKind::ConnectionRefused; 2]
        );
    }
}
