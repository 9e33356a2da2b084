//! The worker's gRPC client. It tries the schedulers in turn until one leads.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::Context;
use quorate_job_queue_core::proto::{SyncRequest, SyncResponse};
use quorate_job_queue_files as files;
use quorate_member_runtime::Member;
use quorate_server_base::conn::Conn;
use quorate_server_base::dial::{DialError, Dialler};
use quorate_server_base::resolve::split;
use quorate_wire::job_queue::POOL_TOKEN_PREFIX;
use tokio::sync::Mutex;
use tokio::time::timeout;
use tonic::metadata::AsciiMetadataValue;
use tonic::{Code, Request};

use super::status::Status;
use crate::settings::MemberSettings;
use crate::transport::agent_client::AgentClient;
use crate::transport::{CONNECT_TIMEOUT, MAX_MESSAGE_BYTES, Sender, handshake};

const CALL_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Clone)]
struct Connection {
    /// Counts connection attempts, and selects the address.
    number: usize,
    sender: Sender,
    origin: http::Uri,
    authorization: AsciiMetadataValue,
}

pub(super) struct Client {
    addresses: Vec<String>,
    transport: Arc<Transport>,
    /// The number of the connection that last reached a leader.
    leader: AtomicUsize,
    token_file: PathBuf,
    plaintext_api_port: Option<u16>,
    status: Status,
    /// The number of attempts so far, and the open connection.
    current: Mutex<(usize, Option<Connection>)>,
}

impl Client {
    pub fn new(member: &Member, settings: &MemberSettings, pool: &str, status: Status) -> Self {
        Self {
            addresses: settings.scheduler_addresses().map(str::to_owned).collect(),
            leader: AtomicUsize::new(0),
            transport: Arc::new(Transport {
                dialler: member.peer_config(0, CONNECT_TIMEOUT).dialler,
                ca_file: settings.ca_file.clone(),
            }),
            token_file: settings
                .token_dir
                .join(format!("{POOL_TOKEN_PREFIX}{pool}")),
            plaintext_api_port: settings.plaintext_api_port,
            status,
            current: Mutex::default(),
        }
    }

    /// A client for file transfers. It has its own connections, so that it cannot delay a renewal.
    pub fn files(&self) -> files::Client {
        let transport = self.transport.clone();
        let connector: files::Connector = Arc::new(move |address| {
            let transport = transport.clone();
            Box::pin(async move {
                Ok(Box::new(transport.connect(&address).await?) as Box<dyn files::Io>)
            })
        });
        files::Client::with_connector(self.addresses.clone(), connector)
    }

    /// The variables with which a job reaches the API. Blocks.
    pub fn job_variables(&self) -> Vec<(String, String)> {
        let ca = self.transport.ca_file.as_ref();
        let ca = ca.filter(|_| self.plaintext_api_port.is_none());
        let scheme = if ca.is_some() { "https" } else { "http" };
        let url = |address: &String| {
            let (host, port) = split(address).expect("the settings were checked");
            let port = self.plaintext_api_port.unwrap_or(port);
            // Jobs do not read the hosts file that replaces DNS under `quorate up`.
            match self.transport.dialler.resolver.in_hosts_file(host) {
                Some(ip) => format!("{scheme}://{}", SocketAddr::new(ip, port)),
                None if let Ok(ip) = host.parse() => {
                    format!("{scheme}://{}", SocketAddr::new(ip, port))
                }
                None => format!("{scheme}://{host}:{port}"),
            }
        };
        let urls: Vec<_> = self.addresses.iter().map(url).collect();
        let leader = self.leader.load(Ordering::Relaxed) % urls.len();
        let mut variables = vec![
            ("QUORATE_JOBS_URL".into(), urls[leader].clone()),
            ("QUORATE_JOBS_ALL_URLS".into(), urls.join(",")),
        ];
        if let Some(ca) = ca {
            let (host, _) = split(&self.addresses[leader]).expect("the settings were checked");
            variables.push(("QUORATE_JOBS_CA".into(), ca.display().to_string()));
            variables.push(("QUORATE_JOBS_SERVER_NAME".into(), host.into()));
        }
        variables
    }

    pub async fn sync(&self, request: SyncRequest) -> Option<SyncResponse> {
        let Connection {
            number,
            sender,
            origin,
            authorization,
        } = self.connection().await?;
        let service = tower::service_fn(move |request: http::Request<tonic::body::Body>| {
            let mut sender = sender.clone();
            async move {
                sender
                    .send_request(request.map(axum::body::Body::new))
                    .await
            }
        });
        let mut client =
            AgentClient::with_origin(service, origin).max_decoding_message_size(MAX_MESSAGE_BYTES);
        let mut request = Request::new(request);
        request
            .metadata_mut()
            .insert("authorization", authorization);
        let result = timeout(CALL_TIMEOUT, client.sync(request))
            .await
            .unwrap_or_else(|_| Err(tonic::Status::deadline_exceeded("the call timed out")));
        match &result {
            // Only the leader responds with ALREADY_EXISTS.
            Err(status) if status.code() != Code::AlreadyExists => {
                self.current
                    .lock()
                    .await
                    .1
                    .take_if(|current| current.number == number);
                if status.code() != Code::Unavailable {
                    self.status.on_error(status.message().into());
                }
            }
            _ => {
                self.leader.store(number, Ordering::Relaxed);
                self.status.on_contact();
            }
        }
        result.ok().map(tonic::Response::into_inner)
    }

    async fn connection(&self) -> Option<Connection> {
        let (attempts, current) = &mut *self.current.lock().await;
        if current.is_none() {
            let connected = timeout(2 * CONNECT_TIMEOUT, self.connect(*attempts)).await;
            match connected.context("connecting timed out").flatten() {
                Ok(connection) => *current = Some(connection),
                // The list may be longer than the group.
                Err(error)
                    if *attempts % self.addresses.len() > 0
                        && matches!(error.downcast_ref(), Some(DialError::Resolve(_))) => {}
                Err(error) => self.status.on_error(format!("{error:#}")),
            }
            *attempts += 1;
        }
        current.clone()
    }

    /// Reads the token and the CA each time, because they may have been rotated.
    async fn connect(&self, number: usize) -> anyhow::Result<Connection> {
        let address = &self.addresses[number % self.addresses.len()];
        let token = tokio::fs::read_to_string(&self.token_file)
            .await
            .context("cannot read the pool's token")?;
        let conn = self.transport.connect(address).await?;
        Ok(Connection {
            number,
            sender: handshake(conn).await?,
            origin: format!("http://{address}").parse()?,
            authorization: format!("Bearer {}", token.trim()).parse()?,
        })
    }
}

/// Opens connections to agent ports, with TLS if there is a CA.
struct Transport {
    dialler: Dialler,
    ca_file: Option<PathBuf>,
}

impl Transport {
    async fn connect(&self, address: &str) -> anyhow::Result<Conn> {
        let conn = match (self.dialler.dial(address).await?, &self.ca_file) {
            (Conn::Left(tcp), Some(file)) => {
                let mut config = quorate_certificates::anonymous_client(
                    &tokio::fs::read(file).await.context("cannot read the CA")?,
                )?;
                config.alpn_protocols = vec![b"h2".to_vec()];
                let name = rustls::pki_types::ServerName::try_from(split(address)?.0.to_owned())?;
                Conn::Right(Box::new(
                    tokio_rustls::TlsConnector::from(Arc::new(config))
                        .connect(name, tcp)
                        .await?
                        .into(),
                ))
            }
            (conn, _) => conn,
        };
        Ok(conn)
    }
}
