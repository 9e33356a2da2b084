//! What the HTTP and gRPC APIs share: sessions, batches, watches and admission.

mod batch;
mod session;
mod watch;

use std::sync::Arc;

use axum::body::Body;
use bytes::Bytes;
use quorate_geo_store_core::api::{Command, Error};
use quorate_server_base::http::admission::{Admission, ConnectionUsage};
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;

pub use self::batch::{Batch, MAX_BATCH_OPERATIONS};
pub use self::session::Session;
pub use self::watch::Watcher;
use crate::handle::Handle;

/// The most open watches on a member.
pub const MAX_WATCHES: usize = 256;
/// The most request bodies in flight.
const MAX_PENDING_REQUESTS: usize = 4096;
/// The most bytes of request bodies, and separately of large responses, however much memory the member has.
const MAX_PENDING_BYTES: usize = 128 << 20;

/// The state of the HTTP and gRPC handlers.
pub struct Service {
    /// Runs requests.
    pub handle: Handle,
    /// Bounds the memory of requests and responses.
    pub admission: Arc<Admission>,
    watches: Arc<Semaphore>,
    stop: CancellationToken,
}

impl Service {
    /// Creates the service. Its watches end when `stop` is cancelled.
    pub fn new(handle: Handle, stop: CancellationToken) -> Arc<Self> {
        Arc::new(Self {
            handle,
            admission: Arc::new(Admission::new(MAX_PENDING_REQUESTS, MAX_PENDING_BYTES)),
            watches: Arc::new(Semaphore::new(MAX_WATCHES)),
            stop,
        })
    }

    /// Starts a watch that repeats `read`, a command with one `Get`.
    pub async fn watch(&self, session: Session, read: Command) -> Result<Watcher, Error> {
        let permit = Arc::clone(&self.watches).try_acquire_owned().map_err(|_| {
            Error::Unavailable(format!(
                "this member already serves {MAX_WATCHES} watches; close one, or use another member"
            ))
        })?;
        Watcher::start(session, read, permit, self.stop.clone()).await
    }

    /// A response body that counts against the memory budget until it is sent.
    pub fn response_body(
        &self,
        usage: &ConnectionUsage,
        bytes: Bytes,
        session: &mut Session,
    ) -> Result<Body, Error> {
        let reserved = session.memory.take_encoded(bytes.len()).ok();
        let body = reserved.and_then(|it| self.admission.read_body(usage, bytes, it).ok());
        body.ok_or_else(|| match session.has_written {
            true => Error::Timeout(
                "the request ran, but too many large responses are pending to send its results"
                    .into(),
            ),
            false => Error::Unavailable(
                "too many large responses are pending; retry, or read smaller pages".into(),
            ),
        })
    }
}
