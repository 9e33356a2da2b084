//! A minimal blocking Kafka client for the CLI.

use std::collections::BTreeMap;
use std::io::{ErrorKind, Read, Write};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use quorate_kafka::apis::*;
use quorate_kafka::{ErrorCode, Reader, Request, encode_request, read_response, scram};
use quorate_net_client::dialer::{Dialer, has_io_error};
use quorate_net_client::retry::RetryTimer;
use tokio::runtime::Handle;

use super::error::{FatalError, RetriableError};
use super::tls::TlsConfig;
use super::transport::{Stream, Transport, is_any_reachable};

/// The default connect and read timeout.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);
/// How long a request is retried before it fails.
const RETRY_TIMEOUT: Duration = Duration::from_secs(60);
pub(super) const RETRY_BACKOFF: Duration = Duration::from_millis(200);
/// Bounds the allocation for a response from an untrusted peer.
const MAX_RESPONSE_BYTES: u32 = 256 << 20;
const MAX_ELEMENTS: usize = 10_000_000;

/// A partition of a topic.
pub type Partition = (String, i32);

/// A client with one connection per broker.
pub struct Client {
    /// The bootstrap servers.
    bootstrap_servers: Vec<String>,
    /// `None` for plaintext.
    trust: Option<TlsConfig>,
    /// The SASL user and password.
    login: Option<(String, String)>,
    timeout: Duration,
    transport: Transport,
    warn: Option<fn(&str)>,
    /// Whether a broker has been reached at its advertised address.
    has_reached_broker: bool,
    brokers: BTreeMap<i32, String>,
    connections: BTreeMap<String, Connection>,
}

struct Connection {
    stream: Box<dyn Stream>,
    correlation_id: i32,
}

impl Client {
    /// A client with these bootstrap addresses. It connects on demand.
    pub fn new(seeds: Vec<String>, trust: Option<TlsConfig>) -> Self {
        Self {
            bootstrap_servers: seeds,
            trust,
            timeout: REQUEST_TIMEOUT,
            login: None,
            transport: Transport::Tcp,
            warn: None,
            has_reached_broker: false,
            brokers: BTreeMap::new(),
            connections: BTreeMap::new(),
        }
    }

    /// Sets the SASL user and password.
    pub fn with_login(self, login: Option<(String, String)>) -> Self {
        Self { login, ..self }
    }

    /// Sets the connect and read timeout.
    pub fn with_timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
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

    pub(super) fn retry_timer(&self) -> RetryTimer {
        RetryTimer::new(RETRY_TIMEOUT, self.warn)
    }

    /// Repeats `step` while a broker fails over. The step must refresh the metadata.
    pub fn retry<T>(&mut self, mut step: impl FnMut(&mut Self) -> Result<T>) -> Result<T> {
        let mut timer = self.retry_timer();
        loop {
            match step(self) {
                // Before the first metadata response, a wrong address or setting is more likely.
                Err(error)
                    if error.is::<RetriableError>()
                        && !self.brokers.is_empty()
                        && timer.allows_retry(&error) =>
                {
                    std::thread::sleep(RETRY_BACKOFF);
                }
                result => return result,
            }
        }
    }

    /// Fetches the metadata of these topics, or of all, and refreshes the broker addresses.
    pub fn topics(
        &mut self,
        names: Option<&[String]>,
        creates: bool,
    ) -> Result<Vec<MetadataTopic>> {
        let named = |name: &String| MetadataRequestTopic::named(name);
        let request = MetadataRequest {
            topics: names.map(|names| names.iter().map(named).collect()),
            allow_auto_topic_creation: creates,
            ..MetadataRequest::default()
        };
        let response = self.request_any(9, &request)?;
        let brokers = response.brokers.into_iter();
        let brokers = brokers.map(|one| (one.id, format!("{}:{}", one.host, one.port)));
        let brokers: BTreeMap<_, _> = brokers.collect();
        // A broker that has just started knows neither brokers nor topics.
        ensure!(
            !brokers.is_empty(),
            RetriableError("no broker is available".into())
        );
        self.brokers = brokers;
        let mut topics = response.topics.iter();
        if let Some(bad) = topics.find(|topic| topic.error != ErrorCode::NONE) {
            ensure!(
                bad.error != ErrorCode::TOPIC_AUTHORIZATION_FAILED,
                FatalError(bad.error.to_string())
            );
            bail!("topic {}: {}", bad.name, bad.error);
        }
        Ok(response.topics)
    }

    /// The broker IDs in the last metadata response.
    pub fn brokers(&self) -> Vec<i32> {
        self.brokers.keys().copied().collect()
    }

    /// The advertised `HOST:PORT` of a broker in the last metadata response.
    pub fn address_of(&self, broker: i32) -> Option<&str> {
        self.brokers.get(&broker).map(String::as_str)
    }

    /// The earliest or latest offsets, selected by a [`ListOffsetsPartition`] timestamp. Leaderless partitions are omitted.
    pub fn offsets(
        &mut self,
        topics: &[MetadataTopic],
        time: i64,
    ) -> Result<BTreeMap<Partition, i64>> {
        self.list_offsets(topics, time, quorate_kafka::READ_COMMITTED)
    }

    /// The end of each partition, including open transactions.
    pub fn high_watermarks(
        &mut self,
        topics: &[MetadataTopic],
    ) -> Result<BTreeMap<Partition, i64>> {
        self.list_offsets(topics, ListOffsetsPartition::LATEST, 0)
    }

    fn list_offsets(
        &mut self,
        topics: &[MetadataTopic],
        time: i64,
        isolation: i8,
    ) -> Result<BTreeMap<Partition, i64>> {
        let mut by_leader = BTreeMap::<i32, Vec<ListOffsetsTopic>>::new();
        for topic in topics {
            for partition in topic.partitions.iter().filter(|one| one.leader >= 0) {
                let asked = by_leader.entry(partition.leader).or_default();
                let index = partition.index;
                asked.push(ListOffsetsTopic {
                    name: topic.name.clone(),
                    partitions: vec![ListOffsetsPartition {
                        index,
                        timestamp: time,
                        ..ListOffsetsPartition::default()
                    }],
                });
            }
        }
        let mut found = BTreeMap::new();
        for (leader, topics) in by_leader {
            let request = ListOffsetsRequest {
                topics,
                isolation,
                ..ListOffsetsRequest::default()
            };
            for topic in self.request(leader, 6, &request)?.topics {
                let known = topic
                    .partitions
                    .iter()
                    .filter(|one| one.error == ErrorCode::NONE);
                found.extend(known.map(|one| ((topic.name.clone(), one.index), one.offset)));
            }
        }
        Ok(found)
    }

    /// Sends a request to the first broker that responds.
    pub fn request_any<R: Request>(&mut self, version: i16, request: &R) -> Result<R::Response> {
        let mut addresses = self.bootstrap_servers.clone();
        addresses.extend(self.brokers.values().cloned());
        // A dead broker at the front of the list would delay every request.
        addresses.sort_by_key(|address| !self.connections.contains_key(address));
        let mut last = None::<anyhow::Error>;
        for address in addresses {
            match self.request_at(&address, version, request) {
                Ok(response) => return Ok(response),
                Err(_) if last.as_ref().is_some_and(|it| it.is::<FatalError>()) => {}
                Err(error) => last = Some(error),
            }
        }
        Err(last.context("no broker address is known")?)
    }

    /// Sends a request to one broker.
    pub fn request<R: Request>(
        &mut self,
        broker: i32,
        version: i16,
        request: &R,
    ) -> Result<R::Response> {
        let address = self.brokers.get(&broker).cloned();
        let address = address.ok_or_else(|| match broker {
            ..0 => RetriableError("a partition has no leader".into()),
            _ => RetriableError(format!("broker {broker} is unavailable")),
        })?;
        let response = self.request_at(&address, version, request);
        match &response {
            Ok(_) => self.has_reached_broker = true,
            Err(error) if self.reaches_only_bootstrap() => bail!(FatalError(format!(
                "the bootstrap server responds, but none of the addresses that it advertises can \
                 be reached from here ({error:#}); for a CommitLog on Kubernetes, use -k instead \
                 of --at"
            ))),
            Err(_) => {}
        }
        response
    }

    /// Tells a wrong advertised listener, as behind a forwarded port, from a failed broker.
    fn reaches_only_bootstrap(&self) -> bool {
        let mut advertised = self.brokers.values();
        matches!(self.transport, Transport::Tcp)
            && !self.has_reached_broker
            && !advertised.any(|address| self.bootstrap_servers.contains(address))
            && is_any_reachable(self.bootstrap_servers.iter())
            && !is_any_reachable(self.brokers.values())
    }

    fn connect(&self, address: &str) -> Result<Connection> {
        let mut stream = self.transport.open(address, self.timeout)?;
        if let Some(trust) = &self.trust {
            stream = Box::new(trust.connect(stream, address)?);
        }
        let connection = Connection {
            stream,
            correlation_id: 0,
        };
        connection.log_in(self.login.as_ref())
    }

    fn request_at<R: Request>(
        &mut self,
        address: &str,
        version: i16,
        request: &R,
    ) -> Result<R::Response> {
        let asked = match self.connections.remove(address) {
            Some(connection) => Ok(connection),
            None => self.connect(address),
        };
        let asked = asked
            .and_then(|mut connection| Ok((connection.request(version, request)?, connection)));
        let (response, connection) = asked.map_err(|error| classify(&error, address))?;
        // A connection is reused only after a successful request.
        self.connections.insert(address.to_owned(), connection);
        Ok(response)
    }
}

/// Keeps only the text of the cause, so that a broken socket is not mistaken for a closed stdout.
fn classify(error: &anyhow::Error, address: &str) -> anyhow::Error {
    let text = format!("the broker at {address}: {error:#}");
    if error.is::<FatalError>() || has_io_error(error, ErrorKind::PermissionDenied) {
        FatalError(text).into()
    } else {
        RetriableError(text).into()
    }
}

impl Connection {
    fn log_in(mut self, login: Option<&(String, String)>) -> Result<Self> {
        let Some((user, password)) = login else {
            return Ok(self);
        };
        let hash = scram::Hash::Sha512;
        let error = self
            .request(
                1,
                &SaslHandshakeRequest {
                    mechanism: hash.mechanism().into(),
                },
            )?
            .error;
        ensure!(
            error == ErrorCode::NONE,
            "SCRAM-SHA-512 is not enabled: {error}"
        );
        let mut exchange = |token: String| {
            let response = self.request(
                1,
                &SaslAuthenticateRequest {
                    token: token.into(),
                },
            )?;
            ensure!(
                response.error == ErrorCode::NONE,
                FatalError(response.error.to_string())
            );
            Ok(String::from_utf8(response.token.into())?)
        };
        let first = scram::client_first(user, &scram::random()?);
        let challenge = exchange(first.clone())?;
        let (proof, expected) = scram::client_final(hash, password.as_bytes(), &first, &challenge)
            .context("the SCRAM challenge is invalid")?;
        ensure!(
            exchange(proof)? == expected,
            "it does not know the password"
        );
        Ok(self)
    }

    fn request<R: Request>(&mut self, version: i16, request: &R) -> Result<R::Response> {
        self.correlation_id += 1;
        let frame = encode_request(self.correlation_id, version, "quorate", request).concat();
        self.stream.write_all(&frame)?;
        self.stream.flush()?;
        let mut length = [0; 4];
        self.stream.read_exact(&mut length).map_err(|error| {
            // A socket reports its read timeout as EAGAIN.
            let error = match error.kind() {
                ErrorKind::WouldBlock => ErrorKind::TimedOut.into(),
                _ => error,
            };
            let is_first = self.correlation_id == 1
                && !matches!(
                    error.kind(),
                    ErrorKind::ConnectionRefused | ErrorKind::TimedOut
                );
            anyhow::Error::new(error).context(if is_first {
                "no response; if the broker requires authentication, pass --user"
            } else {
                "no response"
            })
        })?;
        let length = u32::from_be_bytes(length);
        ensure!(
            length <= MAX_RESPONSE_BYTES,
            "the response is not in the Kafka protocol"
        );
        let mut frame = vec![0; length as usize];
        self.stream.read_exact(&mut frame)?;
        let mut reader = Reader::new(frame.into(), MAX_ELEMENTS);
        let (number, response) = read_response::<R>(&mut reader, version)?;
        ensure!(
            number == self.correlation_id,
            "the response has an unexpected correlation ID"
        );
        Ok(response)
    }
}
