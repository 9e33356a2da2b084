//! The bus port: messages between workers and coordinators, and requests for checkpoint files.

use std::future::pending;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_member_runtime::bus::Bus;
use quorate_member_runtime::link::LinkLimits;
use quorate_member_runtime::peer::{PeerConfig, PeerLimits, PeerStream};
use quorate_server_base::required_task::required;
use quorate_stream_processor_core::{MAX_MESSAGE_BYTES, Report, coordinator};
use quorate_wire::stream_processor::MAX_MEMBERS;
use tokio::net::TcpListener;
use tokio::sync::{Semaphore, mpsc};
use tokio::task::spawn_blocking;

use crate::checkpoints::{Checkpoints, remote};
use crate::handle::{Event, Handle};

/// Short, so that the next attempt starts soon after a partition ends.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// Inbound connections: from each member's worker, reports, coordinator and checkpoint tasks.
pub const MAX_CONNECTIONS: usize = 8 * MAX_MEMBERS;
/// The bytes queued per peer. Beyond them messages are dropped.
const LINK_LIMITS: LinkLimits = LinkLimits::messages(64 << 20);
/// The received bytes that may wait for the worker. Beyond them TCP slows the peers down.
const MAX_INBOUND_BYTES: usize = 2 * MAX_MESSAGE_BYTES;
const LIMITS: PeerLimits = PeerLimits {
    max_frame_bytes: MAX_MESSAGE_BYTES,
    buffer_bytes: 64 << 10,
    write_timeout: Duration::from_secs(10),
};

/// Outbound links by member name, which are opened on demand.
pub struct Links(Bus);

impl Links {
    pub fn new(config: PeerConfig) -> Self {
        Self(Bus::new(config, LINK_LIMITS))
    }

    /// Queues a message. It is lost if the peer is unreachable or does not keep up.
    pub fn send(&mut self, to: String, message: Bytes) {
        assert_ne!(message.first(), Some(&remote::REQUEST_PREFIX));
        self.0.send(&to.into(), message);
    }
}

/// Serves the bus port until the process exits.
pub fn listen(
    config: PeerConfig,
    listener: TcpListener,
    max_connections: usize,
    worker: Handle,
    coordinator: mpsc::Sender<coordinator::Event>,
    checkpoints: Arc<Checkpoints>,
) {
    let receiver = Receiver {
        worker,
        coordinator,
        checkpoints,
        budget: Semaphore::new(MAX_INBOUND_BYTES).into(),
    };
    let acceptor = config.acceptor(listener, max_connections);
    tokio::spawn(required(
        "peer listener",
        acceptor.run(pending(), move |incoming| {
            let (config, receiver) = (config.clone(), receiver.clone());
            async move {
                receiver
                    .serve(config.handshake(incoming, LIMITS).await?)
                    .await
            }
        }),
    ));
}

#[derive(Clone)]
struct Receiver {
    worker: Handle,
    coordinator: mpsc::Sender<coordinator::Event>,
    checkpoints: Arc<Checkpoints>,
    budget: Arc<Semaphore>,
}

impl Receiver {
    async fn serve(self, mut stream: PeerStream) -> io::Result<()> {
        loop {
            let mut frame = stream.recv().await?;
            if frame.first() == Some(&remote::REQUEST_PREFIX) {
                let checkpoints = Arc::clone(&self.checkpoints);
                stream
                    .send(&spawn_blocking(move || checkpoints.serve(&frame)).await??)
                    .await?;
                continue;
            }
            if frame.len() <= LIMITS.buffer_bytes {
                // The worker may keep the message, which must not pin the whole read buffer.
                frame = Bytes::copy_from_slice(&frame);
            }
            // If it waited for this member's worker, a busy worker would make all others look dead.
            if let Some(report) = Report::from_message(&frame) {
                // The next report repeats one that a full queue drops.
                let _ = self
                    .coordinator
                    .try_send(coordinator::Event::Report(report));
                continue;
            }
            let permit = Arc::clone(&self.budget)
                .acquire_many_owned((frame.len() + size_of::<Event>()) as u32);
            self.worker.send(Event::Message(
                frame,
                permit.await.map_err(io::Error::other)?,
            ));
        }
    }
}
