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

use crate::link::{LIMITS, Link, LinkLimits};
use crate::peer::{PeerConfig, PeerLimits};

/// A member's name.
type Name = Arc<str>;

/// The receiver closes a silent connection after this long. It exceeds a link's idle timeout,
/// so the sender must be dead.
const READ_TIMEOUT: Duration = Duration::from_secs(90);

/// A [`Link`] to each peer, by its name. Links are opened on demand.
#[derive(Debug)]
pub struct Bus {
    config: PeerConfig,
    limits: LinkLimits,
    links: BTreeMap<Name, Link>,
    losses: Option<mpsc::UnboundedSender<Name>>,
}

impl Bus {
    pub fn new(config: PeerConfig, limits: LinkLimits) -> Self {
        Self {
            config,
            limits,
            links: BTreeMap::new(),
            losses: None,
        }
    }

    /// Reports the name of a peer whenever messages to it may have been lost.
    #[must_use]
    pub fn with_losses(self, losses: mpsc::UnboundedSender<Name>) -> Self {
        Self {
            losses: Some(losses),
            ..self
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
        let link = self.links.entry(to.clone()).or_insert_with(|| {
            let address = format!("{to}{}:{}", self.config.domain, self.config.port);
            let losses = self.losses.clone();
            let to = to.clone();
            Link::spawn(self.config.clone(), address, self.limits, move || {
                report(losses.as_ref(), &to);
                std::future::ready(())
            })
        });
        if !link.send(message) {
            report(self.losses.as_ref(), to);
        }
    }
}

fn report(losses: Option<&mpsc::UnboundedSender<Name>>, peer: &Name) {
    if let Some(losses) = losses {
        // Fails only if the receiver has shut down.
        let _ = losses.send(peer.clone());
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
