//! Connections and HTTP requests to the named ports of a resource's members.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use bytes::Bytes;
use http::header::AUTHORIZATION;
use http::{HeaderValue, Request, Response};
use quorate_kind_clients::credentials::Credentials;
use quorate_resource_client::{ClientError, Member, MemberStream};
use quorate_wire::Problem;
use serde::de::DeserializeOwned;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::ServerName;

use super::Page;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
/// The port without TLS and without a password.
const HEALTH: &str = "health";

/// A response whose status is not a success.
#[derive(Debug)]
struct Refused {
    status: u16,
    detail: String,
}

impl std::fmt::Display for Refused {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.detail)
    }
}

impl std::error::Error for Refused {}

/// The HTTP status of an error, if a member sent it.
pub(crate) fn status_of(error: &anyhow::Error) -> Option<u16> {
    error
        .downcast_ref::<Refused>()
        .map(|refused| refused.status)
}

impl Page {
    /// A client of a named port. By default it sends the clients' shared password.
    pub fn http<'a>(&'a self, port: &'a str) -> Http<'a> {
        let has_password = port != HEALTH;
        Http {
            page: self,
            port,
            member: None,
            max_members: usize::MAX,
            login: if has_password {
                Login::SharedPassword
            } else {
                Login::Header(None)
            },
        }
    }

    /// Connects to a named port, with TLS if that port has it.
    pub async fn open(&self, member: &Member, port: &str) -> Result<MemberStream> {
        let tls = self
            .cached(&format!("page/tls/{port}"), self.tls(port))
            .await?;
        let stream = self.client().open(member, number(member, port)?).await?;
        let Some((connector, name)) = &*tls else {
            return Ok(stream);
        };
        let stream = connector.connect(name.clone(), stream).await;
        let stream =
            stream.with_context(|| format!("the TLS handshake with {} failed", member.name))?;
        Ok(Box::new(stream))
    }

    async fn tls(&self, port: &str) -> Result<Option<(TlsConnector, ServerName<'static>)>> {
        if port == HEALTH {
            return Ok(None);
        }
        let Some(anchor) = self.access().trust_anchor().await? else {
            return Ok(None);
        };
        let config = quorate_certificates::anonymous_client(&anchor.pem)?;
        Ok(Some((Arc::new(config).into(), anchor.name.try_into()?)))
    }
}

fn number(member: &Member, port: &str) -> Result<u16> {
    let number = member.port(port);
    number.with_context(|| format!("{} has no {port} port", member.name))
}

#[derive(Clone)]
enum Login {
    SharedPassword,
    /// The value of `Authorization`.
    Header(Option<String>),
}

/// HTTP/1.1 requests that are safe to repeat.
#[derive(Clone)]
pub(crate) struct Http<'a> {
    page: &'a Page,
    port: &'a str,
    /// `None` tries each member in turn.
    member: Option<Member>,
    max_members: usize,
    login: Login,
}

impl Http<'_> {
    pub fn bearer(mut self, token: &str) -> Self {
        self.login = Login::Header(Some(format!("Bearer {token}")));
        self
    }

    pub fn credentials(mut self, credentials: Option<&Credentials>) -> Self {
        self.login = Login::Header(credentials.map(Credentials::authorization));
        self
    }

    pub fn member(mut self, member: &Member) -> Self {
        self.member = Some(member.clone());
        self
    }

    /// Tries only the member that responded last, since a write that times out may still apply.
    pub fn without_failover(mut self) -> Self {
        self.max_members = 1;
        self
    }

    pub async fn get(&self, path: &str) -> Result<Response<Bytes>> {
        self.send(Request::get(path).body(Bytes::new())?).await
    }

    pub async fn json<T: DeserializeOwned>(&self, path: &str) -> Result<T> {
        let document = serde_json::from_slice(self.get(path).await?.body());
        document.with_context(|| format!("the response to {path} has an unexpected format"))
    }

    /// Returns a successful response. The request's URI is a path.
    pub async fn send(&self, mut request: Request<Bytes>) -> Result<Response<Bytes>> {
        if let Some(value) = self.authorization().await? {
            let value =
                HeaderValue::try_from(value).context("the token is not valid in a header")?;
            request.headers_mut().insert(AUTHORIZATION, value);
        }
        if let Some(member) = &self.member {
            return self.send_to(member, &request).await;
        }
        // A stopped member stays Ready for a while, and would delay every refresh.
        let key = format!("page/responsive/{}", self.port);
        let responsive = self.page.recall::<String>(&key);
        let mut members = self.page.members().await?;
        members.retain(|member| member.port(self.port).is_some());
        members.sort_by_key(|it| (!it.is_ready, responsive.as_deref() != Some(&it.name)));
        let mut failure = anyhow!("no member serves the {} port yet", self.port);
        for member in members.into_iter().take(self.max_members) {
            match self.send_to(&member, &request).await {
                Err(error) if matches!(status_of(&error), None | Some(503)) => failure = error,
                result => {
                    self.page.remember(&key, member.name, super::CACHE_LIFETIME);
                    return result;
                }
            }
        }
        Err(failure)
    }

    async fn authorization(&self) -> Result<Option<String>> {
        if let Login::Header(value) = &self.login {
            return Ok(value.clone());
        }
        let password = Credentials::shared_password(self.page.access());
        let password = self.page.cached("page/password", password).await?;
        Ok(Option::as_ref(&password).map(Credentials::authorization))
    }

    async fn send_to(&self, member: &Member, request: &Request<Bytes>) -> Result<Response<Bytes>> {
        let connect = async {
            let stream = self.page.open(member, self.port).await;
            stream.map_err(|error| ClientError::Connection(format!("{error:#}")))
        };
        let port = number(member, self.port)?;
        let sending = self.page.client().http_send(member, port, request, connect);
        let silent = |_| anyhow!("{} did not respond within {REQUEST_TIMEOUT:?}", member.name);
        let response = timeout(REQUEST_TIMEOUT, sending).await.map_err(silent)??;
        let status = response.status();
        if status.is_success() {
            return Ok(response);
        }
        let detail = match serde_json::from_slice::<Problem>(response.body()) {
            Ok(problem) => problem.detail,
            Err(_) => format!("{} responded with {status}", member.name),
        };
        let status = status.as_u16();
        Err(Refused { status, detail }.into())
    }
}
