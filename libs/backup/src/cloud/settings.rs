//! The timeouts, retries and transports of a store's clients.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use object_store::RetryConfig;
use quorate_outbound::{Outbound, Proxies};

use super::transport::Transport;

/// Enough to fill the retry time at the shortest backoff, which is 100 ms.
const MAX_RETRIES: usize = 1200;

#[derive(Clone, Copy)]
pub(crate) struct Timeouts {
    /// How long a request may transfer nothing before it is retried.
    pub stall: Duration,
    /// How long a request is retried.
    pub retry: Duration,
    /// How long a Secret's keys are used before it is read again.
    pub secret: Duration,
}

impl Timeouts {
    pub const DEFAULT: Self = Self {
        stall: Duration::from_secs(30),
        retry: Duration::from_secs(120),
        secret: Duration::from_secs(30),
    };
}

/// What the clients of a store and of its identity service share.
#[derive(Clone)]
pub(super) struct ClientSettings {
    pub outbound: Outbound,
    pub timeouts: Timeouts,
    pub uses_identity: bool,
    /// Whether the store may have rejected the credentials.
    pub is_rejected: Arc<AtomicBool>,
}

impl ClientSettings {
    pub fn store_transport(&self) -> Transport {
        self.transport().reporting_to(self.is_rejected.clone())
    }

    pub fn transport(&self) -> Transport {
        Transport::new(self.outbound.clone(), self.timeouts.stall)
    }

    /// For an identity service on the node. A proxy would ask its own node, or see the token.
    pub fn direct_transport(&self) -> Transport {
        let outbound = Outbound {
            tls: self.outbound.tls.clone(),
            proxies: Proxies::default(),
        };
        Transport::new(outbound, self.timeouts.stall)
    }

    pub fn retry(&self) -> RetryConfig {
        RetryConfig {
            max_retries: MAX_RETRIES,
            retry_timeout: self.timeouts.retry,
            ..RetryConfig::default()
        }
    }
}
