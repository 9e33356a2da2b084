//! Clients for RaftCluster fault tests. They read and write continuously and record a history.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, RwLock};
use std::time::Duration;

use anyhow::Result;
use bytes::Bytes;
use http::{Method, Request, StatusCode, Uri};
use quorate_history::{Action, Outcome, Recorder};
use quorate_net_client::http::{Client, is_connect_error};
use tokio::task::JoinHandle;

use crate::trust::{Trust, http_client};

/// The workload's settings.
#[derive(Clone, Debug)]
pub struct ClientOptions {
    /// The number of clients. Each has one operation in flight.
    pub clients: u64,
    /// How many keys they share.
    pub keys: u64,
    /// The pause between a client's operations.
    pub pause: Duration,
    /// The request timeout, after which the outcome counts as unknown.
    pub timeout: Duration,
    /// The random seed.
    pub seed: u64,
    /// The TLS settings, if the members have certificates.
    pub trust: Option<Trust>,
}

impl Default for ClientOptions {
    fn default() -> Self {
        let (pause, timeout) = (Duration::from_millis(4), Duration::from_secs(2));
        Self {
            clients: 8,
            keys: 40,
            pause,
            timeout,
            seed: 1,
            trust: None,
        }
    }
}

/// Running clients.
pub struct Clients {
    recorder: Arc<Recorder>,
    endpoints: Arc<RwLock<Vec<String>>>,
    stop: Arc<AtomicBool>,
    tasks: Vec<JoinHandle<()>>,
}

struct Worker {
    number: u64,
    options: ClientOptions,
    http: Client,
    recorder: Arc<Recorder>,
    endpoints: Arc<RwLock<Vec<String>>>,
    values: Arc<AtomicU64>,
    rng: fastrand::Rng,
}

impl Clients {
    /// Starts them against these base URLs; each operation goes to any of them.
    ///
    /// # Errors
    /// The CA file cannot be read.
    pub fn start(endpoints: Vec<String>, options: ClientOptions) -> Result<Self> {
        let recorder = Arc::new(Recorder::default());
        let endpoints = Arc::new(RwLock::new(endpoints));
        let stop = Arc::new(AtomicBool::new(false));
        let values = Arc::new(AtomicU64::new(0));
        let http = http_client(options.trust.as_ref(), usize::MAX)?;
        let tasks = (0..options.clients)
            .map(|number| {
                let mut worker = Worker {
                    number,
                    options: options.clone(),
                    http: http.clone(),
                    recorder: recorder.clone(),
                    endpoints: endpoints.clone(),
                    values: values.clone(),
                    rng: fastrand::Rng::with_seed(
                        options.seed.wrapping_mul(1_000_003).wrapping_add(number),
                    ),
                };
                let stop = stop.clone();
                tokio::spawn(async move {
                    while !stop.load(Ordering::Relaxed) {
                        worker.operate().await;
                        tokio::time::sleep(worker.options.pause).await;
                    }
                })
            })
            .collect();
        Ok(Self {
            recorder,
            endpoints,
            stop,
            tasks,
        })
    }

    /// Sends later operations to these base URLs.
    pub fn set_endpoints(&self, endpoints: Vec<String>) {
        *self
            .endpoints
            .write()
            .unwrap_or_else(|poisoned| poisoned.into_inner()) = endpoints;
    }

    /// The history so far.
    pub fn recorder(&self) -> &Recorder {
        &self.recorder
    }

    /// Waits for in-flight operations and returns the history.
    pub async fn stop(self) -> Arc<Recorder> {
        self.stop.store(true, Ordering::Relaxed);
        for task in self.tasks {
            if let Err(error) = task.await {
                // A client that died would make the history look emptier, and so better, than it was.
                std::panic::resume_unwind(error.into_panic());
            }
        }
        self.recorder
    }
}

impl Worker {
    async fn operate(&mut self) {
        let endpoint = {
            let all = self
                .endpoints
                .read()
                .unwrap_or_else(|poisoned| poisoned.into_inner());
            all.get(self.rng.usize(..all.len().max(1))).cloned()
        };
        let Some(endpoint) = endpoint else { return };
        let key = super::key(self.rng.u64(..self.options.keys));
        let (method, action, body) = match self.rng.u8(..20) {
            0..10 => (Method::GET, Action::Read, String::new()),
            10 => (Method::DELETE, Action::Delete, String::new()),
            _ => {
                let value = format!("v{}", self.values.fetch_add(1, Ordering::Relaxed));
                (Method::PUT, Action::Write(value.clone()), value)
            }
        };
        let Ok(uri) = format!("{endpoint}/kv/{key}").parse::<Uri>() else {
            return;
        };
        let member = uri.host().map(str::to_owned);
        let mut request = Request::new(Bytes::from(body));
        *request.method_mut() = method;
        *request.uri_mut() = uri;
        let invoked = self.recorder.now();
        let outcome = match tokio::time::timeout(self.options.timeout, self.exchange(request)).await
        {
            Ok(outcome) => outcome,
            Err(_) => Outcome::Unknown,
        };
        self.recorder
            .record(self.number, member, &key, action, invoked, outcome);
    }

    async fn exchange(&self, request: Request<Bytes>) -> Outcome {
        let reads = request.method() == Method::GET;
        let response = match self.http.send(request).await {
            Ok(response) => response,
            Err(error) if is_connect_error(&error) => return Outcome::Refused,
            Err(_) => return Outcome::Unknown,
        };
        match response.status() {
            StatusCode::OK if reads => match String::from_utf8(response.into_body().into()) {
                Ok(value) => Outcome::Done(Some(value)),
                Err(_) => Outcome::Unknown,
            },
            StatusCode::OK
            | StatusCode::CREATED
            | StatusCode::NO_CONTENT
            | StatusCode::NOT_FOUND => Outcome::Done(None),
            StatusCode::SERVICE_UNAVAILABLE | StatusCode::TOO_MANY_REQUESTS => Outcome::Refused,
            _ => Outcome::Unknown,
        }
    }
}
