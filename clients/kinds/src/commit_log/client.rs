//! The Kafka client with blocking calls, and with the retries and advice that a command needs.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use anyhow::{Result, bail};
use quorate_kafka::apis::*;
use quorate_kafka::scram::Hash;
use quorate_kafka::{ErrorCode, READ_COMMITTED, Request};
pub use quorate_kafka_client::Partition;
use quorate_kafka_client::{self as sans_io, Error, Login, Mechanism, Offsets, Reactor};
use quorate_kafka_driver::{Pool, Security, TlsConfig};
use quorate_net_client::dialer::Dialer;
use quorate_net_client::retry::RetryTimer;
use tokio::runtime::Handle;

use super::transport::{Transport, is_any_reachable};

/// How long a request is retried before it fails.
const RETRY_TIMEOUT: Duration = Duration::from_secs(60);
const RETRY_BACKOFF: Duration = Duration::from_millis(200);

/// Turns an error code and the broker's explanation into an error that [`Client::retry`] knows.
pub fn check(subject: &str, code: ErrorCode, message: Option<&str>) -> Result<()> {
    if code == ErrorCode::NONE {
        return Ok(());
    }
    let subject = match message {
        None | Some("") => subject.to_owned(),
        Some(message) => format!("{subject}: {}", message.trim_end_matches('.')),
    };
    Err(Error::Broker { subject, code }.into())
}

/// A client with one connection per broker.
pub struct Client {
    /// Its operations need [`Self::run`].
    pub inner: sans_io::Client,
    bootstrap_servers: Vec<String>,
    security: Security,
    transport: Transport,
    warn: Option<fn(&str)>,
    /// The addresses that have accepted a connection.
    reached: Arc<Mutex<BTreeSet<String>>>,
    pool: OnceLock<Pool>,
}

impl Client {
    /// A client with these bootstrap addresses. It connects on demand.
    pub fn new(seeds: Vec<String>, tls: Option<TlsConfig>) -> Self {
        Self {
            inner: sans_io::Client::new(&Reactor::default(), &seeds.join(",")),
            bootstrap_servers: seeds,
            security: Security { tls, login: None },
            transport: Transport::Tcp,
            warn: None,
            reached: Arc::default(),
            pool: OnceLock::new(),
        }
    }

    /// Sets the SASL user and password.
    pub fn with_login(mut self, login: Option<(String, String)>) -> Self {
        let mechanism = Mechanism::Scram(Hash::Sha512);
        self.security.login = login.map(|(user, password)| Login {
            mechanism,
            user,
            password,
        });
        self
    }

    /// Sets the connect and read timeout.
    pub fn with_timeout(self, timeout: Duration) -> Self {
        Self {
            inner: self.inner.with_timeout(timeout),
            ..self
        }
    }

    /// Connects through this dialer, on the current runtime.
    pub fn with_dialer(self, dialer: Arc<dyn Dialer>) -> Self {
        Self {
            transport: Transport::Dialer(dialer, Handle::current()),
            ..self
        }
    }

    /// Reports requests that have been retried for several seconds.
    pub fn with_warnings(self, warn: fn(&str)) -> Self {
        Self {
            warn: Some(warn),
            ..self
        }
    }

    /// Repeats `step` while a broker fails over. The step must refresh the metadata.
    pub fn retry<T>(&mut self, step: impl FnMut(&mut Self) -> Result<T>) -> Result<T> {
        // Before the first metadata response, a wrong address or setting is more likely.
        let is_failover = |client: &Self, error: &Error| {
            !client.brokers().is_empty() && !error.has_code(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)
        };
        self.retry_if(is_failover, step)
    }

    /// Repeats `step` after the retriable errors that `allows` accepts.
    pub(super) fn retry_if<T>(
        &mut self,
        allows: fn(&Self, &Error) -> bool,
        mut step: impl FnMut(&mut Self) -> Result<T>,
    ) -> Result<T> {
        let mut timer = RetryTimer::new(RETRY_TIMEOUT, self.warn);
        loop {
            let error = match step(self) {
                Ok(done) => return Ok(done),
                Err(error) => error,
            };
            let is_retriable = error
                .downcast_ref()
                .is_some_and(|it: &Error| it.is_retriable() && allows(self, it));
            if !is_retriable || !timer.allows_retry(&error) {
                return Err(error);
            }
            self.inner.invalidate();
            std::thread::sleep(RETRY_BACKOFF);
        }
    }

    /// Fetches the metadata of these topics, or of all, and refreshes the broker addresses.
    pub fn topics(
        &mut self,
        names: Option<&[String]>,
        creates: bool,
    ) -> Result<Vec<MetadataTopic>> {
        self.run(self.inner.topics(names, creates))
    }

    /// The broker IDs in the last metadata response.
    pub fn brokers(&self) -> Vec<i32> {
        self.inner.brokers().into_keys().collect()
    }

    /// The advertised `HOST:PORT` of a broker in the last metadata response.
    pub fn address_of(&self, broker: i32) -> Option<String> {
        self.inner.brokers().remove(&broker)
    }

    /// The offsets at a [`ListOffsetsPartition`] timestamp. Leaderless partitions are omitted.
    pub fn offsets(&mut self, topics: &[MetadataTopic], time: i64) -> Result<Offsets> {
        self.run(self.inner.list_offsets(topics, time, READ_COMMITTED))
    }

    /// The end of each partition, including open transactions.
    pub fn high_watermarks(&mut self, topics: &[MetadataTopic]) -> Result<Offsets> {
        self.run(
            self.inner
                .list_offsets(topics, ListOffsetsPartition::LATEST, 0),
        )
    }

    /// Sends a request to the first broker that responds.
    pub fn request_any<R: Request>(&mut self, version: i16, request: &R) -> Result<R::Response> {
        self.run(self.inner.request_any(version, request))
    }

    /// Sends an admin request to any broker, and again while `read` finds a retriable error.
    pub fn administer<R: Request, T>(
        &mut self,
        version: i16,
        request: &R,
        mut read: impl FnMut(R::Response) -> Result<T>,
    ) -> Result<T> {
        self.retry(|client| {
            client.topics(Some(&[]), false)?;
            read(client.request_any(version, request)?)
        })
    }

    /// Sends a request to one broker.
    pub fn request<R: Request>(
        &mut self,
        broker: i32,
        version: i16,
        request: &R,
    ) -> Result<R::Response> {
        self.run(self.inner.request(broker, version, request))
    }

    /// Blocks until an operation of the inner client ends.
    pub fn run<T>(&self, operation: impl Future<Output = sans_io::Result<T>>) -> Result<T> {
        match self
            .pool
            .get_or_init(|| self.new_pool())
            .block_on(self.inner.reactor(), operation)
        {
            Err(Error::Unavailable(error)) if self.reaches_only_bootstrap() => {
                bail!(Error::Fatal(format!(
                    "the bootstrap server responds, but none of the addresses that it advertises can \
                 be reached from here ({error}); for a CommitLog on Kubernetes, use -k instead \
                 of --at"
                )))
            }
            result => Ok(result?),
        }
    }

    fn new_pool(&self) -> Pool {
        let (security, transport, reached) = (
            self.security.clone(),
            self.transport.clone(),
            Arc::clone(&self.reached),
        );
        Pool::new(move |_| Ok(security.clone()))
            .with_hint("if the broker requires authentication, pass --user")
            .with_dialer(Box::new(move |address, timeout| {
                let stream = transport.open(address, timeout)?;
                reached
                    .lock()
                    .expect("no panic under the lock")
                    .insert(address.into());
                Ok(stream)
            }))
    }

    /// Tells a wrong advertised listener, as behind a forwarded port, from a failed broker.
    fn reaches_only_bootstrap(&self) -> bool {
        let (advertised, reached) = (
            self.inner.brokers(),
            self.reached.lock().expect("no panic under the lock"),
        );
        matches!(self.transport, Transport::Tcp)
            && !advertised.is_empty()
            && !advertised
                .values()
                .any(|it| reached.contains(it) || self.bootstrap_servers.contains(it))
            && is_any_reachable(self.bootstrap_servers.iter())
            && !is_any_reachable(advertised.values())
    }
}
