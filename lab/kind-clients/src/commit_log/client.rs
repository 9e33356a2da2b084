//! A minimal blocking Kafka client for the CLI.

use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use quorate_kafka::apis::*;
use quorate_kafka::{ErrorCode, Reader, Request, encode_request, read_response, scram};

use super::tls::TlsConfig;

/// The default connect and read timeout.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);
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
    brokers: BTreeMap<i32, String>,
    connections: BTreeMap<String, Connection>,
}

/// A non-retriable error.
#[derive(Debug)]
pub struct FatalError(pub ErrorCode);

impl std::fmt::Display for FatalError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}", self.0)
    }
}

impl std::error::Error for FatalError {}

/// A plaintext or TLS stream.
trait Stream: Read + Write {}
impl<T: Read + Write> Stream for T {}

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
        self.brokers = brokers.collect();
        let mut topics = response.topics.iter();
        if let Some(bad) = topics.find(|topic| topic.error != ErrorCode::NONE) {
            ensure!(
                bad.error != ErrorCode::TOPIC_AUTHORIZATION_FAILED,
                FatalError(bad.error)
            );
            bail!("topic {}: {}", bad.name, bad.error);
        }
        Ok(response.topics)
    }

    /// The broker IDs in the last metadata response.
    pub fn brokers(&self) -> Vec<i32> {
        self.brokers.keys().copied().collect()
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
        let mut last = None;
        for address in addresses {
            match self.request_at(&address, version, request) {
                Ok(response) => return Ok(response),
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
        let address = address.with_context(|| format!("broker {broker} is unavailable"))?;
        self.request_at(&address, version, request)
    }

    fn request_at<R: Request>(
        &mut self,
        address: &str,
        version: i16,
        request: &R,
    ) -> Result<R::Response> {
        let asked = match self.connections.remove(address) {
            Some(connection) => Ok(connection),
            None => Connection::open(address, self.trust.as_ref(), self.timeout)
                .and_then(|new| new.log_in(self.login.as_ref())),
        };
        let asked = asked
            .and_then(|mut connection| Ok((connection.request(version, request)?, connection)));
        let (response, connection) = asked.with_context(|| format!("the broker at {address}"))?;
        // A connection is reused only after a successful request.
        self.connections.insert(address.to_owned(), connection);
        Ok(response)
    }
}

impl Connection {
    fn open(address: &str, trust: Option<&TlsConfig>, timeout: Duration) -> Result<Self> {
        let found = address.to_socket_addrs()?.next();
        let found = found.context("the host name does not resolve")?;
        let stream = TcpStream::connect_timeout(&found, timeout)?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(timeout))?;
        let stream: Box<dyn Stream> = match trust {
            Some(trust) => Box::new(trust.connect(stream, address)?),
            None => Box::new(stream),
        };
        Ok(Self {
            stream,
            correlation_id: 0,
        })
    }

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
                FatalError(response.error)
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
        self.stream
            .read_exact(&mut length)
            .context("no response; if the broker requires authentication, pass --user")?;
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
