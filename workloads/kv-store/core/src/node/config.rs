//! The timeouts and limits of a node.

use std::time::Duration;

use quorate_raft::MemberAddress;

use crate::context::ContextConfig;
use crate::eventual::EventualConfig;
use crate::range::EXPORT_PAGE_ITEMS;
use crate::{placement, transaction};

/// The configuration of a [`Node`](super::Node).
#[derive(Clone, Debug)]
pub struct Config {
    /// This member's name and Raft address.
    pub address: MemberAddress,
    /// This member's zone; empty if it is unknown.
    pub zone: String,
    /// The members that a new member contacts first.
    pub seeds: Vec<MemberAddress>,
    /// Must differ between members, and between restarts of a member.
    pub seed: u64,
    /// How often timeouts are checked. It is also the longest backoff.
    pub tick_interval: Duration,
    /// The time between heartbeats to each member.
    pub heartbeat_interval: Duration,
    /// A member that is silent for this long gets no requests.
    pub peer_timeout: Duration,
    /// How long a request to a range is retried.
    pub request_timeout: Duration,
    /// How long an attempt waits for its response before it is repeated.
    pub attempt_timeout: Duration,
    /// How long a read that prefers the leader waits for an election.
    pub follower_read_delay: Duration,
    /// How long a latch is held, unless a member still runs its owner.
    pub latch_timeout: Duration,
    /// The limit on the requests that this member's replicas are serving.
    pub max_queued_requests: usize,
    /// The limit on the size of those requests.
    pub max_queued_bytes: usize,
    /// The size up to which requests share a Raft command.
    pub command_bytes: usize,
    /// The number of values in a page of a backup.
    pub export_page_items: u32,
    /// The coordinator's configuration.
    pub transaction: transaction::Config,
    /// The configuration of eventual replication.
    pub eventual: EventualConfig,
    /// The configuration of placement.
    pub placement: placement::Config,
}

impl Config {
    /// The defaults, without a zone or seeds.
    pub fn new(
        address: MemberAddress,
        seed: u64,
        replication_factor: usize,
        request_timeout: Duration,
    ) -> Self {
        Self {
            address,
            zone: String::new(),
            seeds: Vec::new(),
            seed,
            tick_interval: Duration::from_millis(50),
            heartbeat_interval: Duration::from_millis(250),
            peer_timeout: Duration::from_millis(1_500),
            request_timeout,
            attempt_timeout: Duration::from_secs(1),
            follower_read_delay: Duration::from_millis(500).min(request_timeout / 2),
            latch_timeout: Duration::from_secs(1),
            max_queued_requests: 1 << 15,
            max_queued_bytes: 128 << 20,
            command_bytes: 1 << 20,
            export_page_items: EXPORT_PAGE_ITEMS,
            transaction: transaction::Config {
                request_timeout,
                ..Default::default()
            },
            eventual: EventualConfig {
                replication_factor,
                request_timeout,
                ..Default::default()
            },
            placement: placement::Config {
                replication_factor,
                ..Default::default()
            },
        }
    }

    pub(crate) fn context(&self) -> ContextConfig {
        ContextConfig {
            address: self.address.clone(),
            zone: self.zone.clone(),
            seed: self.seed,
            peer_timeout: self.peer_timeout,
        }
    }
}
