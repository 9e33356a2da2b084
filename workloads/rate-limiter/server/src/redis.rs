//! The RateLimiter's Redis listener, which serves redis-cell's `CL.THROTTLE key burst count period [quantity]`. The command
//! carries its own limit, so it needs no rule.

pub mod commands;

use std::sync::Arc;

use quorate_member_runtime::resp::RespListener;
use quorate_resp::{Limits, PasswordCheck};
use quorate_server_base::tls::Tls;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use crate::limiter::Limiter;

use commands::Session;

/// The limit on arguments per command. No supported command has more than a few.
const MAX_ARGUMENTS: usize = 64;

/// The Redis listener's configuration.
#[derive(Clone)]
pub struct Redis {
    /// Decides the requests.
    pub limiter: Arc<Limiter>,
    /// With certificates clients speak TLS.
    pub tls: Option<Arc<Tls>>,
    /// Checks the password of `AUTH`, if one is required.
    pub password: Option<PasswordCheck>,
    /// Connections at a time.
    pub max_connections: usize,
    /// The largest request.
    pub max_request_bytes: usize,
}

impl Redis {
    /// Accepts connections until `stop`, then finishes the pending replies.
    pub async fn serve(self, listener: TcpListener, stop: CancellationToken) {
        let listener = RespListener {
            listener,
            tls: self.tls,
            max_connections: self.max_connections,
            limits: Limits {
                arguments: MAX_ARGUMENTS,
                bulk: self.max_request_bytes,
                request: self.max_request_bytes,
            },
        };
        let session = || Session::new(&self.limiter, self.password.clone());
        listener.serve(stop, session).await;
    }
}
