//! The client with which CLI commands reach the API server of a running `quorate up`, over its Unix socket.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::time::Duration;

use http_body_util::{BodyExt, Full};
use hyper::body::{Bytes, Incoming};
use hyper::header::HeaderValue;
use hyper::{Method, Request, Response, StatusCode, header};
use hyper_util::rt::TokioIo;
use k8s_openapi::api::core::v1::Secret;
use quorate_dry_run::DryRunResult;
use quorate_plan::certificate_names;
use serde_json::{Value, json};
use tokio::net::UnixStream;

use crate::admission::Applied;
use crate::api::{MERGE, VERSION_PATH};
use crate::difference::Difference;
use crate::env::CLUSTER_DOMAIN;
use crate::resources::{ResourceType, resource_types};
use crate::state_dir::StateDir;
use crate::store::{ObjectKey, StoreError};

/// Why a control request failed.
#[derive(Debug, thiserror::Error)]
pub enum ControlError {
    /// No `up` runs with this folder.
    #[error("no `quorate up` runs with the state folder {}; start one with `quorate up -f FILE`, or name another folder with \
     --state-dir", .0.display())]
    NotRunning(PathBuf),
    /// The running `up` rejected the request.
    #[error("{message}")]
    Refused {
        /// The HTTP status.
        code: u16,
        /// Why.
        message: String,
    },
    /// The document's type is unknown to `quorate up`.
    #[error(transparent)]
    Document(#[from] StoreError),
    /// The connection failed or timed out.
    #[error("`quorate up` did not respond: {0}; check that it is still running")]
    Connection(String),
}

const JSON: &str = "application/json";

/// Far above the time that any request takes.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);

/// What a client needs to verify the members' certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TrustAnchor {
    /// The CA certificate.
    pub pem: Vec<u8>,
    /// A DNS name in the certificate. All members share one certificate, which holds no IP addresses.
    pub name: String,
}

/// A client of the `up` that runs in one state folder.
#[derive(Clone, Debug)]
pub struct Control {
    dir: StateDir,
    warn: fn(&str),
}

impl Control {
    /// Creates a client without connecting. `warn` receives the text of `Warning` headers.
    #[must_use]
    pub fn new(dir: StateDir, warn: fn(&str)) -> Self {
        Self { dir, warn }
    }

    /// The folder.
    #[must_use]
    pub fn dir(&self) -> &StateDir {
        &self.dir
    }

    /// One object, or the list of all (in a namespace).
    ///
    /// # Errors
    /// See [`ControlError`]; 404 when there is no such object.
    pub async fn get(
        &self,
        resource: &ResourceType,
        namespace: Option<&str>,
        name: Option<&str>,
    ) -> Result<Value, ControlError> {
        let path = match name {
            Some(name) => format!(
                "{}/{name}",
                resource.path(Some(namespace.unwrap_or("default")))
            ),
            None => resource.path(namespace),
        };
        self.json(Method::GET, &path, None)
            .await
            .map(|(_, object)| object)
    }

    /// One object, or `None` if it does not exist.
    ///
    /// # Errors
    /// See [`ControlError`].
    pub async fn find(
        &self,
        resource: &ResourceType,
        namespace: &str,
        name: &str,
    ) -> Result<Option<Value>, ControlError> {
        match self.get(resource, Some(namespace), Some(name)).await {
            Err(ControlError::Refused { code: 404, .. }) => Ok(None),
            found => found.map(Some),
        }
    }

    /// The version of the running `up`, such as `{"gitVersion": "v1.2.3"}`.
    ///
    /// # Errors
    /// See [`ControlError`]; 404 from a release that does not report it.
    pub async fn version(&self) -> Result<Value, ControlError> {
        Ok(self.json(Method::GET, VERSION_PATH, None).await?.1)
    }

    /// The CA and server name with which clients verify a resource's members; `None` without TLS.
    ///
    /// # Errors
    /// See [`ControlError`]; 404 if the Secret is missing or has no CA.
    pub async fn trust_anchor(
        &self,
        resource: &ResourceType,
        object: &Value,
    ) -> Result<Option<TrustAnchor>, ControlError> {
        let secret = resource.certificates(object);
        let (Some(secret), Some(kind)) = (secret, resource.custom) else {
            return Ok(None);
        };
        let secrets = resource_types()
            .named("secrets")
            .ok_or_else(|| connection_error("no Secrets"))?;
        let namespace = object["metadata"]["namespace"].as_str();
        let found = self.get(secrets, namespace, Some(&secret)).await?;
        let found: Secret = serde_json::from_value(found).map_err(connection_error)?;
        let pem = found.data.and_then(|mut data| data.remove("ca.crt"));
        let names = certificate_names(kind, object, &BTreeMap::new(), CLUSTER_DOMAIN);
        let name = names.members.into_iter().next();
        match (pem, name) {
            (Some(pem), Some(name)) => Ok(Some(TrustAnchor { pem: pem.0, name })),
            _ => Err(ControlError::Refused {
                code: 404,
                message: format!("Secret `{secret}` has no ca.crt; add it"),
            }),
        }
    }

    /// Applies a document and returns what changed.
    ///
    /// # Errors
    /// See [`ControlError`]; 422 when the document is not valid.
    pub async fn apply(&self, document: &Value) -> Result<(Applied, Difference), ControlError> {
        let resource = resource_types().writable_type(document)?;
        let key = ObjectKey::of(&resource.plural, document)?;
        let before = self.find(resource, &key.namespace, &key.name).await?;
        let path = format!("{}/{}", resource.path(Some(&key.namespace)), key.name);
        let (status, after) = self
            .json(Method::PATCH, &path, Some((JSON, document)))
            .await?;
        let difference = before.map_or_else(Difference::default, |before| {
            Difference::between(resource, &before, &after)
        });
        let applied = match status {
            StatusCode::CREATED => Applied::Created,
            _ if difference.is_empty() => Applied::Unchanged,
            _ => Applied::Configured,
        };
        Ok((applied, difference))
    }

    /// Predicts the effect of applying the document, without changing anything.
    ///
    /// # Errors
    /// See [`ControlError`]; 422 when the document is not valid.
    pub async fn dry_run(&self, document: &Value) -> Result<DryRunResult, ControlError> {
        let resource = resource_types().writable_type(document)?;
        let key = ObjectKey::of(&resource.plural, document)?;
        let path = resource.path(Some(&key.namespace));
        let path = format!("{path}/{}/forecast", key.name);
        let response = self.json(Method::PATCH, &path, Some((JSON, document)));
        serde_json::from_value(response.await?.1).map_err(connection_error)
    }

    /// Sets a resource's replica count and returns what changed.
    ///
    /// # Errors
    /// See [`ControlError`].
    pub async fn scale(
        &self,
        resource: &ResourceType,
        namespace: &str,
        name: &str,
        replicas: i64,
    ) -> Result<Difference, ControlError> {
        let before = self.get(resource, Some(namespace), Some(name)).await?;
        let path = format!("{}/{name}/scale", resource.path(Some(namespace)));
        let (_, after) = self
            .json(
                Method::PATCH,
                &path,
                Some((JSON, &json!({ "spec": { "replicas": replicas } }))),
            )
            .await?;
        Ok(Difference::between(resource, &before, &after))
    }

    /// Sets an annotation, regardless of applied manifests, and returns the resource.
    ///
    /// # Errors
    /// See [`ControlError`].
    pub async fn annotate(
        &self,
        resource: &ResourceType,
        namespace: &str,
        name: &str,
        (annotation, text): (&str, &str),
    ) -> Result<Value, ControlError> {
        let path = format!("{}/{name}", resource.path(Some(namespace)));
        let patch = json!({ "metadata": { "annotations": { annotation: text } } });
        let body = Some((MERGE, &patch));
        let response = self.json(Method::PATCH, &path, body).await;
        response.map(|(_, object)| object)
    }

    /// Applies a JSON merge patch to the spec of a resource, and returns what changed.
    ///
    /// # Errors
    /// See [`ControlError`]; 422 when the result is not valid.
    pub async fn patch_spec(
        &self,
        resource: &ResourceType,
        namespace: &str,
        name: &str,
        patch: &Value,
    ) -> Result<Difference, ControlError> {
        let before = self.get(resource, Some(namespace), Some(name)).await?;
        let path = format!("{}/{name}", resource.path(Some(namespace)));
        let patch = json!({ "spec": patch });
        let (_, after) = self
            .json(Method::PATCH, &path, Some((MERGE, &patch)))
            .await?;
        Ok(Difference::between(resource, &before, &after))
    }

    /// Deletes an object.
    ///
    /// # Errors
    /// See [`ControlError`].
    pub async fn delete(
        &self,
        resource: &ResourceType,
        namespace: &str,
        name: &str,
    ) -> Result<(), ControlError> {
        let path = format!("{}/{name}", resource.path(Some(namespace)));
        self.json(Method::DELETE, &path, None).await.map(drop)
    }

    /// Reads a pod's log, chunk by chunk, into `sink`, until its end, or for ever with `follow`.
    ///
    /// # Errors
    /// See [`ControlError`]; an error of `sink` ends it too.
    pub async fn logs(
        &self,
        namespace: &str,
        pod: &str,
        tail: Option<usize>,
        follow: bool,
        mut sink: impl FnMut(&[u8]) -> io::Result<()>,
    ) -> Result<(), ControlError> {
        let tail = tail.map_or_else(String::new, |lines| format!("&tailLines={lines}"));
        let path = format!("/api/v1/namespaces/{namespace}/pods/{pod}/log?follow={follow}{tail}");
        let response = self.send(Method::GET, &path, None).await?;
        if !response.status().is_success() {
            return Err(refused(response).await);
        }
        let mut body = response.into_body();
        while let Some(frame) = body.frame().await {
            let frame = frame.map_err(connection_error)?;
            if let Some(chunk) = frame.data_ref() {
                sink(chunk).map_err(connection_error)?;
            }
        }
        Ok(())
    }

    async fn json(
        &self,
        method: Method,
        path: &str,
        body: Option<(&str, &Value)>,
    ) -> Result<(StatusCode, Value), ControlError> {
        let response = self.send(method, path, body).await?;
        let status = response.status();
        if !status.is_success() {
            return Err(refused(response).await);
        }
        let body = response
            .into_body()
            .collect()
            .await
            .map_err(connection_error)?
            .to_bytes();
        Ok((
            status,
            serde_json::from_slice(&body).map_err(connection_error)?,
        ))
    }

    async fn send(
        &self,
        method: Method,
        path: &str,
        body: Option<(&str, &Value)>,
    ) -> Result<Response<Incoming>, ControlError> {
        let stream = match UnixStream::connect(self.dir.control_socket()).await {
            Ok(stream) => stream,
            Err(error)
                if matches!(
                    error.kind(),
                    io::ErrorKind::NotFound | io::ErrorKind::ConnectionRefused
                ) =>
            {
                return Err(ControlError::NotRunning(self.dir.root().to_owned()));
            }
            Err(error) => return Err(connection_error(error)),
        };
        let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream))
            .await
            .map_err(connection_error)?;
        tokio::spawn(connection);
        let (kind, body) = match body {
            Some((kind, body)) => (kind, Bytes::from(body.to_string())),
            None => (JSON, Bytes::new()),
        };
        let request = Request::builder()
            .method(method)
            .uri(path)
            .header(header::HOST, "localhost")
            .header(header::CONTENT_TYPE, kind)
            .body(Full::new(body))
            .map_err(connection_error)?;
        let answer = tokio::time::timeout(REQUEST_TIMEOUT, sender.send_request(request));
        let response = match answer.await {
            Ok(response) => response.map_err(connection_error)?,
            Err(_) => {
                let waited = REQUEST_TIMEOUT.as_secs();
                return Err(connection_error(format_args!("timed out after {waited} s")));
            }
        };
        if let Some(warning) = response
            .headers()
            .get(header::WARNING)
            .and_then(warning_text)
        {
            (self.warn)(warning);
        }
        Ok(response)
    }
}

/// The text of a warning: `299 - "text"`.
fn warning_text(warning: &HeaderValue) -> Option<&str> {
    Some(
        warning
            .to_str()
            .ok()?
            .split_once('"')?
            .1
            .trim_end_matches('"'),
    )
}

fn connection_error(error: impl std::fmt::Display) -> ControlError {
    ControlError::Connection(error.to_string())
}

async fn refused(response: Response<Incoming>) -> ControlError {
    let code = response.status().as_u16();
    let body = response
        .into_body()
        .collect()
        .await
        .map(|body| body.to_bytes())
        .unwrap_or_default();
    let status: Value = serde_json::from_slice(&body).unwrap_or_default();
    let message = status["message"].as_str().map_or_else(
        || String::from_utf8_lossy(&body).into_owned(),
        str::to_owned,
    );
    ControlError::Refused { code, message }
}
