//! Blocking connections to brokers, by TCP or through a dialer.

use std::io::{self, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use quorate_net_client::dialer::{self, Dialer};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::runtime::Handle;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// A plaintext or TLS stream.
pub(super) trait Stream: Read + Write + Send {}
impl<T: Read + Write + Send> Stream for T {}

/// How brokers are reached.
pub(super) enum Transport {
    Tcp,
    /// The dialer's streams run on this runtime, so the client must run outside its tasks.
    Dialer(Arc<dyn Dialer>, Handle),
}

impl Transport {
    /// Connects to `HOST:PORT`. `timeout` applies to each read and write.
    pub(super) fn open(&self, address: &str, timeout: Duration) -> Result<Box<dyn Stream>> {
        let Self::Dialer(dialer, runtime) = self else {
            return Ok(Box::new(connect(address, timeout)?));
        };
        let (host, port) = address.rsplit_once(':').context("it has no port")?;
        Ok(Box::new(BlockingStream {
            stream: runtime.block_on(dialer.dial(host, port.parse()?))?,
            runtime: runtime.clone(),
            timeout,
        }))
    }
}

fn connect(address: &str, timeout: Duration) -> io::Result<TcpStream> {
    let mut stream = Err(io::Error::other("the host name does not resolve"));
    for found in address.to_socket_addrs()? {
        stream =
            stream.or_else(|_| TcpStream::connect_timeout(&found, timeout.min(CONNECT_TIMEOUT)));
    }
    let stream = stream?;
    stream.set_nodelay(true)?;
    stream.set_read_timeout(Some(timeout))?;
    stream.set_write_timeout(Some(timeout))?;
    Ok(stream)
}

/// Whether any of these addresses accepts a TCP connection. They are tried concurrently.
pub(super) fn is_any_reachable<'a>(addresses: impl Iterator<Item = &'a String>) -> bool {
    let (sender, results) = std::sync::mpsc::channel();
    for address in addresses {
        let (sender, address) = (sender.clone(), address.clone());
        std::thread::spawn(move || sender.send(connect(&address, CONNECT_TIMEOUT).is_ok()));
    }
    drop(sender);
    results.iter().any(|is_reachable| is_reachable)
}

struct BlockingStream {
    stream: Box<dyn dialer::Stream>,
    runtime: Handle,
    timeout: Duration,
}

fn block_on<T>(
    runtime: &Handle,
    timeout: Duration,
    operation: impl Future<Output = io::Result<T>>,
) -> io::Result<T> {
    runtime.block_on(async { tokio::time::timeout(timeout, operation).await? })
}

impl Read for BlockingStream {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        block_on(&self.runtime, self.timeout, self.stream.read(buffer))
    }
}

impl Write for BlockingStream {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        block_on(&self.runtime, self.timeout, self.stream.write(bytes))
    }

    fn flush(&mut self) -> io::Result<()> {
        block_on(&self.runtime, self.timeout, self.stream.flush())
    }
}
