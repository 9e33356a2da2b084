//! Options of the multi-Raft runtime, and transport limits.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use quorate_server_base::dial::Dialler;
use quorate_server_base::resolve::Resolver;
use quorate_server_base::tls::Tls;
use quorate_wire::RecoveryProgress;
use tokio::sync::watch;

use crate::space::FreeSpace;

/// Options of the runtime. The groups' own timeouts and limits are in `core`.
#[derive(Clone, Debug)]
pub struct Options {
    /// The cluster that this member belongs to: the UID of its resource. Peers of another are refused.
    pub cluster: String,
    /// Timeouts and limits of the groups. `core.member_address` is how peers find this member.
    pub core: quorate_multi_raft_core::Config,
    /// Source address of outgoing connections, so that an address-based firewall rule can isolate the member.
    pub bind_address: IpAddr,
    /// Resolves peer names.
    pub resolver: Arc<Resolver>,
    /// If set, peers use mutual TLS.
    pub tls: Option<Arc<Tls>>,
    /// The volume's measurements. Without them, no write is refused for lack of space.
    pub free_space: Option<watch::Receiver<FreeSpace>>,
    /// Receives the progress of a start that has to finish the installation of a snapshot.
    pub start_progress: watch::Sender<Option<RecoveryProgress>>,
    /// How long a proposal may wait to form a batch under concurrent load. Unless it is zero,
    /// other requests may overtake proposals.
    pub batch_delay: Duration,
    /// How often the round-trip time to each connected peer is measured, if at all.
    pub probe_interval: Option<Duration>,
    /// Limits of the peer connections.
    pub transport: TransportLimits,
}

impl Options {
    /// The defaults.
    pub fn new(
        cluster: impl Into<String>,
        core: quorate_multi_raft_core::Config,
        bind_address: IpAddr,
    ) -> Self {
        Self {
            cluster: cluster.into(),
            core,
            bind_address,
            resolver: Arc::default(),
            tls: None,
            free_space: None,
            start_progress: watch::Sender::new(None),
            batch_delay: Duration::ZERO,
            probe_interval: None,
            transport: TransportLimits::default(),
        }
    }

    /// How peers are dialled.
    pub(crate) fn dialler(&self) -> Dialler {
        Dialler {
            from: self.bind_address,
            resolver: Arc::clone(&self.resolver),
            tls: self.tls.clone(),
            timeout: self.peer_timeout(),
        }
    }

    /// A peer that is silent for this long is considered unreachable.
    pub(crate) fn peer_timeout(&self) -> Duration {
        self.core.election_timeout
    }
}

/// Limits of the peer connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TransportLimits {
    /// The largest frame accepted from a peer, in bytes. A larger message is never sent.
    pub max_frame_bytes: usize,
    /// How many bytes are put into one frame, unless a single message is larger.
    pub frame_bytes: usize,
    /// How many messages are put into one frame.
    pub frame_messages: usize,
    /// How many messages may wait for one peer.
    pub queue_messages: usize,
    /// How many bytes may wait for one peer.
    pub queue_bytes: usize,
    /// Maximum number of received frames, from all peers, that wait for the driver.
    pub incoming_frames: usize,
    /// How many connections peers may have open to this member.
    pub incoming_connections: usize,
}

impl Default for TransportLimits {
    fn default() -> Self {
        Self {
            max_frame_bytes: 20 << 20,
            frame_bytes: 1 << 20,
            frame_messages: 1024,
            queue_messages: 16_384,
            queue_bytes: 64 << 20,
            incoming_frames: 32,
            incoming_connections: 256,
        }
    }
}

impl TransportLimits {
    /// The largest message whose frame a receiver with the same limits accepts.
    pub(crate) fn max_message_bytes(&self) -> usize {
        self.max_frame_bytes - self.max_frame_bytes / 16
    }
}
