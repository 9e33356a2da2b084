//! One client of the GeoStore workload. It sends each operation to a random member of any region, and records the outcome.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use anyhow::{Result, bail};
use http::StatusCode;
use quorate_check::geo_store::{Operation, Outcome};
use quorate_net_client::http::is_connect_error;
use serde_json::Value;

use super::client::{Http, is_not_found};
use super::keys::{self, Keys};
use crate::Trust;
use crate::progress::Progress;

/// After this time an operation's outcome counts as unknown. It exceeds the default session timeout.
const REQUEST_TIMEOUT: Duration = Duration::from_millis(2500);

/// The workload's settings. All writes use the default level, `quorum`.
#[derive(Clone, Debug)]
pub struct GeoWorkload {
    /// The number of clients. Every second one keeps a session, which it takes from region to region.
    pub clients: u64,
    /// The pause between a client's operations.
    pub pause: Duration,
    /// Whether reads use `read=quorum` and must include every acknowledged write. This needs a single region of constant size.
    pub quorum_reads: bool,
    /// The TLS settings, if the members have certificates.
    pub trust: Option<Trust>,
}

impl Default for GeoWorkload {
    fn default() -> Self {
        Self {
            clients: 8,
            pause: Duration::from_millis(4),
            quorum_reads: false,
            trust: None,
        }
    }
}

/// What the clients share.
pub(super) struct Shared {
    pub options: GeoWorkload,
    pub progress: Arc<Progress>,
    pub stop: AtomicBool,
    state: Mutex<State>,
}

/// The mutable part of [`Shared`].
pub(super) struct State {
    pub endpoints: Vec<String>,
    pub keys: Keys,
    pub history: Vec<Operation>,
    acknowledged_writes: u64,
}

impl Shared {
    pub fn new(options: GeoWorkload, endpoints: Vec<String>) -> Self {
        let state = State {
            endpoints,
            keys: Keys::new(),
            history: Vec::new(),
            acknowledged_writes: 0,
        };
        Self {
            options,
            progress: Progress::begin(),
            stop: AtomicBool::new(false),
            state: Mutex::new(state),
        }
    }

    pub fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn record(&self, operation: Operation) {
        let mut state = self.state();
        if operation.update.is_some() && matches!(operation.outcome, Outcome::Ok(_)) {
            state.acknowledged_writes += 1;
            self.progress.count(state.acknowledged_writes, 0);
        }
        state.history.push(operation);
    }
}

/// A client.
pub(super) struct Worker {
    pub shared: Arc<Shared>,
    pub http: Http,
    /// Its session's number in the history, if it keeps one.
    pub session: Option<u64>,
    pub token: Option<String>,
}

impl Worker {
    /// Runs until it is stopped. Fails on a response that no fault explains.
    pub async fn run(mut self) -> Result<()> {
        while !self.shared.stop.load(Ordering::Relaxed) {
            if let Some((url, mut operation)) = self.choose() {
                // The error is returned only at the end of the test, which may fail earlier for lack of clients.
                let sent = self.send(&url, &mut operation).await;
                sent.inspect_err(|error| eprintln!("a client stopped: {error:#}"))?;
                self.shared.record(operation);
            }
            tokio::time::sleep(self.shared.options.pause).await;
        }
        Ok(())
    }

    /// The next operation, with its key's URL.
    fn choose(&self) -> Option<(String, Operation)> {
        let mut state = self.shared.state();
        let endpoint = fastrand::choice(&state.endpoints)?.clone();
        let (key, update) = state.keys.choose();
        let quorum = self.shared.options.quorum_reads.then_some(0);
        let operation = Operation {
            key,
            session: self.session,
            start: self.shared.progress.now(),
            read_quorum: quorum.filter(|_| update.is_none()),
            write_quorum: quorum.filter(|_| update.is_some()),
            update,
            ..Operation::default()
        };
        Some((
            format!("{endpoint}/v1/keys/{}", state.keys.name(key)),
            operation,
        ))
    }

    /// Sends an operation, and fills in its outcome.
    async fn send(&mut self, url: &str, operation: &mut Operation) -> Result<()> {
        let (method, path, body) = keys::encode(operation.key, operation.update.as_ref());
        let query = operation.read_quorum.map_or("", |_| "?read=quorum");
        let url = format!("{url}{path}{query}");
        let sent = self.http.send(method, &url, &body, self.token.as_deref());
        let response = match tokio::time::timeout(REQUEST_TIMEOUT, sent).await {
            Ok(Ok(response)) => response,
            Ok(Err(error)) if is_connect_error(&error) => {
                operation.outcome = Outcome::Failed;
                return Ok(());
            }
            Ok(Err(_)) | Err(_) => return Ok(()),
        };
        let is_read = operation.update.is_none();
        let item = match response.status {
            StatusCode::OK => response.body,
            StatusCode::NOT_FOUND if is_read && is_not_found(&response.body) => Value::Null,
            StatusCode::SERVICE_UNAVAILABLE => {
                operation.outcome = Outcome::Failed;
                return Ok(());
            }
            StatusCode::GATEWAY_TIMEOUT => return Ok(()),
            _ => bail!("{url}: unexpected response {}", response.body),
        };
        operation.outcome = Outcome::Ok(self.shared.progress.now());
        if is_read {
            operation.read = Some(keys::decode(operation.key, &item)?);
        }
        self.token = self.session.and(response.session);
        Ok(())
    }
}
