//! HTTP requests to either host, with timeouts, `Warning` headers and error responses.

use std::error::Error;
use std::io::ErrorKind;
use std::time::Duration;

use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};
use http::{HeaderValue, Method, Request, Response, header};
use http_body_util::BodyExt;
use hyper::body::Bytes;
use hyper_util::rt::TokioIo;
use kube::client::{AuthError, Body};
use quorate_local::StateDir;
use serde_json::Value;
use tokio::net::UnixStream;
use tokio::time::timeout;

use crate::client::{Host, ResourceClient};
use crate::error::{ClientError, causes};

pub(crate) const JSON: &str = "application/json";
pub(crate) const MERGE_PATCH: &str = "application/merge-patch+json";

/// The longest wait for a response, and for each chunk of a body that is not a watch.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);
/// A gateway may answer with a whole web page.
const MAX_ERROR_CHARS: usize = 200;

/// The body of a response.
pub(crate) type Chunks = BoxStream<'static, Result<Bytes, ClientError>>;

impl ResourceClient {
    /// Sends a request to any API path. `body` is a content type and a document.
    pub async fn request(
        &self,
        method: Method,
        path: &str,
        body: Option<(&str, &Value)>,
    ) -> Result<Value, ClientError> {
        let body = self.collect(self.send(method, path, body).await?).await?;
        serde_json::from_slice(&body).map_err(|_| self.connection_error("the response is not JSON"))
    }

    /// Converts an error from direct use of [`Self::kube`]. `resource` may be like `pods/log`.
    pub fn kube_error(
        &self,
        error: kube::Error,
        verb: &str,
        resource: &str,
        namespace: &str,
    ) -> ClientError {
        match error {
            kube::Error::Api(status) => ClientError::refused(
                status.code,
                &status.message,
                verb,
                resource,
                Some(namespace),
            ),
            other => self.transport_error(&other),
        }
    }

    /// Returns the body of a successful response.
    pub(crate) async fn send(
        &self,
        method: Method,
        path: &str,
        body: Option<(&str, &Value)>,
    ) -> Result<Chunks, ClientError> {
        let response = self
            .timed(self.response(method.clone(), path, body))
            .await??;
        self.successful_body(&method, path, response).await
    }

    /// Waits without a limit for the head of the response.
    pub(crate) async fn response(
        &self,
        method: Method,
        path: &str,
        body: Option<(&str, &Value)>,
    ) -> Result<Response<Chunks>, ClientError> {
        let request = Request::builder().method(method).uri(path).header(
            header::USER_AGENT,
            concat!("quorate-cli/", env!("CARGO_PKG_VERSION")),
        );
        let request = match body {
            Some((content_type, body)) => request
                .header(header::CONTENT_TYPE, content_type)
                .body(Body::from(body.to_string().into_bytes())),
            None => request.body(Body::empty()),
        };
        let request = request.map_err(ClientError::invalid)?;
        match &self.host {
            Host::Local(dir) => self.send_local(dir, request).await,
            Host::Kubernetes { client, .. } => self.streamed(client.send(request).await),
        }
    }

    /// Shows the warnings of a response, and turns an error status into an error.
    pub(crate) async fn successful_body(
        &self,
        method: &Method,
        path: &str,
        response: Response<Chunks>,
    ) -> Result<Chunks, ClientError> {
        let (head, body) = response.into_parts();
        for warning in head
            .headers
            .get_all(header::WARNING)
            .iter()
            .filter_map(warning_text)
        {
            self.warn(&warning);
        }
        if head.status.is_success() {
            return Ok(body);
        }
        let body = self.collect(body).await?;
        let status: Value = serde_json::from_slice(&body).unwrap_or_default();
        let message = status["message"]
            .as_str()
            .map(str::to_owned)
            .unwrap_or_else(|| {
                let text: String = String::from_utf8_lossy(&body)
                    .chars()
                    .take(MAX_ERROR_CHARS)
                    .collect();
                format!("HTTP {}: {}", head.status, text.trim())
            });
        let code = head.status.as_u16();
        Err(
            match Attributes::of(method, path).filter(|_| self.kube().is_some()) {
                None => ClientError::Refused { code, message },
                // The status of a missing object names the object.
                Some(it)
                    if code == 404
                        && it.resource.contains('.')
                        && status["details"]["name"].is_null() =>
                {
                    ClientError::NotInstalled(it.resource)
                }
                Some(it) => {
                    ClientError::refused(code, &message, it.verb, &it.resource, it.namespace)
                }
            },
        )
    }

    async fn send_local(
        &self,
        dir: &StateDir,
        mut request: Request<Body>,
    ) -> Result<Response<Chunks>, ClientError> {
        let stream =
            UnixStream::connect(dir.control_socket())
                .await
                .map_err(|error| match error.kind() {
                    ErrorKind::NotFound | ErrorKind::ConnectionRefused => {
                        ClientError::NotRunning(dir.root().to_owned())
                    }
                    _ => self.connection_error(error),
                })?;
        let handshake = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await;
        let (mut sender, connection) = handshake.map_err(|error| self.connection_error(error))?;
        tokio::spawn(connection);
        request
            .headers_mut()
            .insert(header::HOST, HeaderValue::from_static("localhost"));
        self.streamed(sender.send_request(request).await)
    }

    fn streamed<B, E>(
        &self,
        response: Result<Response<B>, E>,
    ) -> Result<Response<Chunks>, ClientError>
    where
        B: hyper::body::Body<Data = Bytes, Error = E> + Send + 'static,
        E: Error + 'static,
    {
        let response = response.map_err(|error| self.transport_error(&error))?;
        let client = self.clone();
        let convert = move |error: E| client.transport_error(&error);
        Ok(response
            .map(|body| StreamExt::boxed(TryStreamExt::map_err(body.into_data_stream(), convert))))
    }

    async fn collect(&self, mut chunks: Chunks) -> Result<Vec<u8>, ClientError> {
        let mut body = Vec::new();
        while let Some(chunk) = self.timed(chunks.next()).await? {
            body.extend_from_slice(&chunk?);
        }
        Ok(body)
    }

    pub(crate) async fn timed<T>(&self, future: impl Future<Output = T>) -> Result<T, ClientError> {
        let result = timeout(REQUEST_TIMEOUT, future).await;
        result.map_err(|_| {
            self.connection_error(format!("timed out after {} s", REQUEST_TIMEOUT.as_secs()))
        })
    }

    fn transport_error(&self, error: &(dyn Error + 'static)) -> ClientError {
        match causes(error).find_map(|cause| cause.downcast_ref::<AuthError>()) {
            Some(error) => ClientError::credentials(error),
            None if causes(error).any(is_timeout) => self.connection_error("timed out"),
            None => self.connection_error(causes(error).last().unwrap_or(error)),
        }
    }

    pub(crate) fn connection_error(&self, cause: impl std::fmt::Display) -> ClientError {
        ClientError::Connection(match &self.host {
            Host::Local(_) => {
                format!("`quorate up` did not respond: {cause}; check that it is still running")
            }
            Host::Kubernetes { server, .. } => {
                format!("cannot reach {server}: {cause}; check the context and the network")
            }
        })
    }
}

fn is_timeout(error: &(dyn Error + 'static)) -> bool {
    error.downcast_ref().map(std::io::Error::kind) == Some(ErrorKind::TimedOut)
}

/// The text of a warning: `299 - "text"`.
fn warning_text(warning: &HeaderValue) -> Option<String> {
    let (_, quoted) = warning.to_str().ok()?.split_once('"')?;
    Some(quoted.strip_suffix('"')?.replace("\\\"", "\""))
}

/// A request in the terms of RBAC.
struct Attributes<'a> {
    verb: &'static str,
    /// `PLURAL[.GROUP][/SUBRESOURCE]`.
    resource: String,
    namespace: Option<&'a str>,
}

impl<'a> Attributes<'a> {
    fn of(method: &Method, path: &'a str) -> Option<Self> {
        let (path, parameters) = path.split_once('?').unwrap_or((path, ""));
        let segments: Vec<&str> = path.split('/').skip(1).collect();
        let (group, rest) = match segments.as_slice() {
            ["api", _, rest @ ..] => (String::new(), rest),
            ["apis", group, _, rest @ ..] => (format!(".{group}"), rest),
            [other] => {
                return Some(Self {
                    verb: "get",
                    resource: format!("/{other}"),
                    namespace: None,
                });
            }
            _ => return None,
        };
        let (namespace, rest) = match rest {
            ["namespaces", namespace, rest @ ..] if !rest.is_empty() => (Some(*namespace), rest),
            _ => (None, rest),
        };
        let verb = match method.as_str() {
            "POST" => "create",
            "PUT" => "update",
            "PATCH" => "patch",
            "DELETE" => "delete",
            _ if parameters.contains("watch=true") => "watch",
            _ if rest.len() == 1 => "list",
            _ => "get",
        };
        let subresource = rest
            .get(2)
            .map(|name| format!("/{name}"))
            .unwrap_or_default();
        Some(Self {
            verb,
            resource: format!("{}{group}{subresource}", rest.first()?),
            namespace,
        })
    }
}
