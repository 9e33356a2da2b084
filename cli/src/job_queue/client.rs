//! The HTTP client of `quorate jobs`. It tries the schedulers in turn, and repeats a request only where that is safe.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, bail, ensure};
use base64::Engine;
use http::{Method, Request, Response, Uri, header};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use hyper::client::conn::http2::{Builder, SendRequest};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use quorate_local::{Control, resource_types};
use quorate_wire::Problem;
use quorate_wire::job_queue::{ADMIN_TOKEN, TENANT_TOKEN_PREFIX};
use serde_json::Value;
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsConnector;

use super::args::Target;

/// Also the interval and the timeout of pings, which detect a paused scheduler.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
const RETRY_TIMEOUT: Duration = Duration::from_secs(20);
pub(super) const RETRY_DELAY: Duration = Duration::from_millis(100);

/// An error response.
#[derive(Debug)]
pub(crate) struct Refusal(pub Problem);

impl std::fmt::Display for Refusal {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0
            .field
            .iter()
            .try_for_each(|field| write!(f, "{field}: "))?;
        // A position would refer to the JSON that this command has built.
        f.write_str(
            self.0
                .detail
                .split(" at line 1 column ")
                .next()
                .unwrap_or_default(),
        )
    }
}

impl std::error::Error for Refusal {}

/// The HTTP status of an error, if a scheduler sent it.
pub(crate) fn status_of(error: &anyhow::Error) -> Option<u16> {
    error
        .downcast_ref::<Refusal>()
        .map(|refusal| refusal.0.status)
}

pub(super) fn escape(text: &str) -> String {
    utf8_percent_encode(text, NON_ALPHANUMERIC).to_string()
}

#[derive(Default)]
pub(crate) struct Client {
    urls: Vec<Uri>,
    current: AtomicUsize,
    token: String,
    tenant: Option<String>,
    authority: Option<Vec<u8>>,
    server_name: Option<String>,
}

impl Client {
    /// `control` connects to the running `up`, and is needed only without URLs.
    pub async fn new(control: Result<Control>, target: &Target) -> Result<Self> {
        let read = |file: &std::path::PathBuf| {
            std::fs::read_to_string(file).with_context(|| format!("cannot read {}", file.display()))
        };
        let mut client = match target.at.is_empty() {
            true => Self::discover(&control?, target).await?,
            false => Self {
                urls: parse_urls(target.at.iter().map(String::as_str))?,
                ..Self::default()
            },
        };
        let selects_token = target.at.is_empty() && (target.admin || target.tenant.is_some());
        let token = target
            .token_file
            .as_ref()
            .map(read)
            .transpose()?
            .or(std::env::var("QUORATE_TOKEN")
                .ok()
                .filter(|_| !selects_token));
        client.token = token.unwrap_or(client.token).trim().into();
        ensure!(
            !client.token.is_empty(),
            "--at needs a token in QUORATE_TOKEN or --token-file"
        );
        if let Some(file) = &target.ca {
            (client.authority, client.server_name) = (
                Some(read(file)?.into()),
                target.server_name.clone().or(client.server_name),
            );
        }
        let scheme = if client.authority.is_some() {
            "https"
        } else {
            "http"
        };
        ensure!(
            client
                .urls
                .iter()
                .all(|url| url.scheme_str() == Some(scheme)),
            "URLs must begin with http://, or with https:// together with --ca"
        );
        Ok(Self {
            tenant: target.tenant.clone(),
            ..client
        })
    }

    async fn discover(control: &Control, target: &Target) -> Result<Self> {
        let [queues, secrets] = ["jobqueues", "secrets"].map(|name| {
            resource_types()
                .named(name)
                .context("this build has no such type")
        });
        let (queues, namespace) = (queues?, target.namespace.as_deref().unwrap_or("default"));
        let response = control
            .get(queues, Some(namespace), target.of.as_deref())
            .await?;
        let resource = match response["items"].as_array().map(Vec::as_slice) {
            None => &response,
            Some([only]) => only,
            Some([]) => bail!("no JobQueue runs in namespace {namespace}"),
            Some(_) => bail!("there are several JobQueues: select one with --of"),
        };
        let urls = parse_urls(
            resource["status"]["endpoints"]["client"]
                .as_array()
                .into_iter()
                .flatten()
                .filter_map(Value::as_str),
        )?;
        ensure!(!urls.is_empty(), "no scheduler serves clients yet");
        let tenant = target
            .tenant
            .as_deref()
            .or(resource["spec"]["tenants"][0]["name"].as_str())
            .unwrap_or_default();
        let token = if target.admin {
            ADMIN_TOKEN.into()
        } else {
            format!("{TENANT_TOKEN_PREFIX}{tenant}")
        };
        let name = format!(
            "{}-job-{token}",
            resource["metadata"]["name"].as_str().unwrap_or_default()
        );
        let secret = control
            .find(secrets?, namespace, &name)
            .await?
            .with_context(|| {
                format!("there is no Secret {name}; is the tenant in spec.tenants?")
            })?;
        let token = base64::engine::general_purpose::STANDARD.decode(
            secret["data"]["token"]
                .as_str()
                .context("the Secret has no token")?,
        )?;
        let (authority, server_name) = control
            .trust_anchor(queues, resource)
            .await?
            .map(|anchor| (anchor.pem, anchor.name))
            .unzip();
        Ok(Self {
            urls,
            token: String::from_utf8(token)?,
            authority,
            server_name,
            ..Self::default()
        })
    }

    async fn connect(&self, url: &Uri) -> Result<SendRequest<String>> {
        let host = url.host().unwrap_or_default().trim_matches(['[', ']']);
        let tcp = TcpStream::connect((
            host,
            url.port_u16()
                .unwrap_or(if self.authority.is_some() { 443 } else { 80 }),
        ))
        .await?;
        tcp.set_nodelay(true)?;
        let Some(authority) = &self.authority else {
            return handshake(tcp).await;
        };
        let mut config = quorate_certificates::anonymous_client(authority)?;
        config.alpn_protocols = vec![b"h2".to_vec()];
        let name = self.server_name.as_deref().unwrap_or(host).to_owned();
        handshake(
            TlsConnector::from(Arc::new(config))
                .connect(name.try_into()?, tcp)
                .await?,
        )
        .await
    }

    /// Sends a request to `/api/v1/PATH`, and returns the successful response before its body is read.
    pub async fn send(
        &self,
        method: Method,
        path: &str,
        body: &Value,
        key: Option<&str>,
    ) -> Result<Response<Incoming>> {
        let separator = if path.contains('?') { '&' } else { '?' };
        let tenant = self
            .tenant
            .as_ref()
            .map(|tenant| format!("{separator}tenant={}", escape(tenant)))
            .unwrap_or_default();
        let (started, is_repeatable) = (
            Instant::now(),
            key.is_some() || matches!(method, Method::GET | Method::PUT),
        );
        let mut unknown = None;
        loop {
            let url = &self.urls[self.current.load(Ordering::Relaxed) % self.urls.len()];
            let mut request = Request::builder().method(&method).uri(format!(
                "{}/api/v1/{path}{tenant}",
                url.to_string().trim_end_matches('/')
            ));
            request = request.header(header::AUTHORIZATION, format!("Bearer {}", self.token));
            let request = key.into_iter().fold(request, |request, key| {
                request.header("idempotency-key", key)
            });
            let request = request.body(if body.is_null() {
                String::new()
            } else {
                body.to_string()
            })?;
            let error = match timeout(CONNECT_TIMEOUT, self.connect(url))
                .await
                .map_err(Into::into)
                .flatten()
            {
                Err(error) => error.context(format!("cannot connect to {url}")),
                Ok(sender) => match exchange(sender, request).await {
                    Err(error) if status_of(&error) == Some(503) => error,
                    Err(error)
                        if is_repeatable && matches!(status_of(&error), None | Some(504)) =>
                    {
                        unknown = key.map(|key| format!("the submission may have been accepted; repeat it with --idempotency-key {key}"));
                        error
                    }
                    result => return result,
                },
            };
            if started.elapsed() > RETRY_TIMEOUT {
                return Err(unknown.map_or(error, anyhow::Error::msg));
            }
            self.current.fetch_add(1, Ordering::Relaxed);
            sleep(RETRY_DELAY).await;
        }
    }

    pub async fn text(&self, path: &str) -> Result<String> {
        text(self.send(Method::GET, path, &Value::Null, None).await?).await
    }

    pub async fn json(
        &self,
        method: Method,
        path: &str,
        body: &Value,
        key: Option<&str>,
    ) -> Result<Value> {
        Ok(serde_json::from_str(
            &text(self.send(method, path, body, key).await?).await?,
        )?)
    }

    pub async fn get(&self, path: &str) -> Result<Value> {
        self.json(Method::GET, path, &Value::Null, None).await
    }

    pub async fn post(&self, path: &str, body: &Value) -> Result<Value> {
        self.json(Method::POST, path, body, None).await
    }

    /// Submits a job or a workflow. Without a key it makes one up, so that it can retry.
    pub async fn submit(&self, spec: &Value, key: Option<String>) -> Result<Value> {
        let random = quorate_certificates::random_bytes().map_err(anyhow::Error::msg)?;
        let key = key.unwrap_or_else(|| random.map(|byte| format!("{byte:02x}"))[..16].concat());
        self.json(Method::POST, collection(spec), spec, Some(&key))
            .await
    }

    /// The job or workflow with this ID.
    pub async fn find(&self, id: u64) -> Result<Value> {
        for collection in ["jobs", "workflows"] {
            match self.get(&format!("{collection}/{id}")).await {
                Err(error) if status_of(&error) == Some(404) => {}
                found => return found,
            }
        }
        bail!(
            "this tenant has no job or workflow {id}; finished ones are deleted beyond limits.maxFinishedJobs"
        )
    }
}

/// Whether a spec or a document is that of a workflow.
pub(super) fn is_workflow(document: &Value) -> bool {
    document.get("tasks").is_some()
}

fn collection(document: &Value) -> &'static str {
    if is_workflow(document) {
        "workflows"
    } else {
        "jobs"
    }
}

/// The path of a job's or a workflow's document.
pub(crate) fn path_of(document: &Value) -> String {
    format!("{}/{}", collection(document), document["id"])
}

fn parse_urls<'a>(urls: impl Iterator<Item = &'a str>) -> Result<Vec<Uri>> {
    urls.map(|url| url.parse().with_context(|| format!("{url} is not a URL")))
        .collect()
}

async fn handshake(
    stream: impl tokio::io::AsyncRead + tokio::io::AsyncWrite + Unpin + Send + 'static,
) -> Result<SendRequest<String>> {
    let mut builder = Builder::new(TokioExecutor::new());
    builder
        .timer(TokioTimer::new())
        .keep_alive_interval(CONNECT_TIMEOUT)
        .keep_alive_timeout(CONNECT_TIMEOUT)
        .keep_alive_while_idle(true);
    let (sender, connection) = builder.handshake(TokioIo::new(stream)).await?;
    tokio::spawn(connection);
    Ok(sender)
}

async fn exchange(
    mut sender: SendRequest<String>,
    request: Request<String>,
) -> Result<Response<Incoming>> {
    let mut response = sender.send_request(request).await?;
    let status = response.status();
    if status.is_success() {
        // Pings stop with the last sender.
        response.extensions_mut().insert(sender);
        return Ok(response);
    }
    Err(serde_json::from_str(&text(response).await?).map_or_else(
        |_| anyhow!("the server responded with {status}"),
        |problem| Refusal(problem).into(),
    ))
}

async fn text(response: Response<Incoming>) -> Result<String> {
    Ok(String::from_utf8_lossy(&response.collect().await?.to_bytes()).into_owned())
}
