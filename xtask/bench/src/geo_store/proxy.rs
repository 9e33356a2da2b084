//! A TCP proxy that stands for the network between two regions.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::Result;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};

const CHUNK_BYTES: usize = 64 << 10;
/// The most chunks in flight per direction. The proxy then stops reading.
const MAX_CHUNKS: usize = 4096;

/// The network from one member to another.
#[derive(Clone, Copy, Debug)]
pub enum Link {
    /// No proxy.
    Direct,
    /// Data arrives this much later, in each direction.
    Delayed(Duration),
    /// Every connection is closed at once.
    Cut,
}

impl Link {
    /// The address that reaches `target` over this link. A proxy runs until the runtime ends.
    pub async fn open(self, target: SocketAddr) -> Result<SocketAddr> {
        if let Self::Direct = self {
            return Ok(target);
        }
        let listener = TcpListener::bind((target.ip(), 0)).await?;
        let address = listener.local_addr()?;
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                if let Self::Delayed(delay) = self {
                    tokio::spawn(relay(client, target, delay));
                }
            }
        });
        Ok(address)
    }
}

async fn relay(client: TcpStream, target: SocketAddr, delay: Duration) -> Result<()> {
    let server = TcpStream::connect(target).await?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    let (from_client, to_client) = client.into_split();
    let (from_server, to_server) = server.into_split();
    let requests = copy(from_client, to_server, delay);
    tokio::try_join!(requests, copy(from_server, to_client, delay))?;
    Ok(())
}

async fn copy(mut from: OwnedReadHalf, mut to: OwnedWriteHalf, delay: Duration) -> Result<()> {
    let (sender, mut in_flight) = mpsc::channel(MAX_CHUNKS);
    let read = async move {
        let mut buffer = vec![0; CHUNK_BYTES];
        while let length @ 1.. = from.read(&mut buffer).await? {
            let chunk = buffer[..length].to_vec();
            sender.send((Instant::now() + delay, chunk)).await?;
        }
        anyhow::Ok(())
    };
    let write = async move {
        while let Some((due, chunk)) = in_flight.recv().await {
            sleep_until(due).await;
            to.write_all(&chunk).await?;
        }
        Ok(())
    };
    tokio::try_join!(read, write).map(drop)
}
