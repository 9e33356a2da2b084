//! Blocking connections to brokers, by TCP or through a dialer.

use std::io::{self, Read, Write};
use std::sync::Arc;
use std::time::Duration;

use quorate_kafka_driver::{Stream, connect_tcp};
use quorate_net_client::dialer::{self, Dialer};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::runtime::Handle;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// How brokers are reached.
#[derive(Clone)]
pub(super) enum Transport {
    Tcp,
    /// The dialer's streams run on this runtime, so the client must run outside its tasks.
    Dialer(Arc<dyn Dialer>, Handle),
}

impl Transport {
    /// Connects to `HOST:PORT`. `timeout` applies to each read and write.
    pub(super) fn open(&self, address: &str, timeout: Duration) -> io::Result<Box<dyn Stream>> {
        let Self::Dialer(dialer, runtime) = self else {
            return connect_tcp(address, timeout);
        };
        let (host, port) = address
            .rsplit_once(':')
            .ok_or_else(|| io::Error::other("it has no port"))?;
        Ok(Box::new(BlockingStream {
            stream: runtime.block_on(dialer.dial(host, port.parse().map_err(io::Error::other)?))?,
            runtime: runtime.clone(),
            timeout,
        }))
    }
}

/// Whether any of these addresses accepts a TCP connection. They are tried concurrently.
pub(super) fn is_any_reachable<'a>(addresses: impl Iterator<Item = &'a String>) -> bool {
    let (sender, results) = std::sync::mpsc::channel();
    for address in addresses {
        let (sender, address) = (sender.clone(), address.clone());
        std::thread::spawn(move || sender.send(connect_tcp(&address, CONNECT_TIMEOUT).is_ok()));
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
