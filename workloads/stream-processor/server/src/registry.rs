//! A client of Confluent's schema registry API. It follows no redirect, so credentials reach only
//! the registry that they are bound to.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail, ensure};
use axum::body::{Body, to_bytes};
use base64::prelude::{BASE64_STANDARD, Engine};
use http::header::{AUTHORIZATION, CONTENT_TYPE, HOST};
use http::{Method, Request, Uri};
use hyper_util::rt::TokioIo;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use quorate_server_base::conn::Conn;
use quorate_stream_processor_operators::formats::{Resolved, SchemaRequest, SchemaResponse};
use serde::Deserialize;
use serde_json::json;
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsConnector;

use crate::outbound::{self, Outbound};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// The size of a response, and of all references of a schema.
const MAX_BYTES: usize = 16 << 20;
const MAX_REFERENCES: usize = 1000;
const SCHEMA_NOT_FOUND: u32 = 40403;

/// The fields of all responses.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Response {
    id: Option<u32>,
    schema: Option<String>,
    #[serde(rename = "schemaType")]
    schema_type: Option<String>,
    references: Vec<Reference>,
    error_code: Option<u32>,
    message: String,
}

#[derive(Deserialize)]
struct Reference {
    name: String,
    subject: String,
    version: i64,
}

/// Answers a request. A failure is delayed, so the caller can repeat the request at once.
pub async fn resolve(outbound: &Outbound, request: SchemaRequest) -> SchemaResponse {
    let (SchemaRequest::Fetch { registry, .. } | SchemaRequest::Register { registry, .. }) =
        &request;
    let client = Client {
        outbound,
        url: registry.trim_end_matches('/'),
    };
    let result = match &request {
        _ if registry.is_empty() => Err(anyhow!("none is named; set 'avro-confluent.url'")),
        SchemaRequest::Fetch { id, .. } => client.fetch(*id).await,
        SchemaRequest::Register {
            subject, schema, ..
        } => client.register(subject, schema).await,
    };
    let result = result.map_err(|error| format!("schema registry {registry}: {error:#}"));
    if result.is_err() {
        sleep(RETRY_DELAY).await;
    }
    SchemaResponse { request, result }
}

struct Client<'a> {
    outbound: &'a Outbound,
    url: &'a str,
}

fn versions_path(subject: &str) -> String {
    format!(
        "/subjects/{}/versions",
        utf8_percent_encode(subject, NON_ALPHANUMERIC)
    )
}

impl Client<'_> {
    async fn register(&self, subject: &str, schema: &str) -> Result<Resolved> {
        let response = self
            .send(
                &versions_path(subject),
                Some(json!({ "schema": schema }).to_string()),
            )
            .await;
        let response =
            response.with_context(|| format!("cannot register a schema for {subject}"))?;
        response
            .id
            .map(Resolved::Id)
            .context("the response has no ID")
    }

    async fn fetch(&self, id: u32) -> Result<Resolved> {
        // IDs are signed, and a registry refuses a larger one with another error.
        if i32::try_from(id).is_err() {
            return Ok(Resolved::NotFound);
        }
        let path = format!("/schemas/ids/{id}");
        let mut response = self.send(&path, None).await?;
        if response.error_code.is_some() {
            // A record can arrive before its schema has reached every replica of the registry.
            sleep(RETRY_DELAY).await;
            response = self.send(&path, None).await?;
        }
        if response.error_code.is_some() || response.schema_type.is_some_and(|it| it != "AVRO") {
            return Ok(Resolved::NotFound);
        }
        let (mut imports, mut bytes) = (BTreeMap::new(), 0);
        while let Some(Reference {
            name,
            subject,
            version,
        }) = response.references.pop()
        {
            if imports.contains_key(&name) {
                continue;
            }
            let import = self
                .send(
                    &format!("{}/{version}?deleted=true", versions_path(&subject)),
                    None,
                )
                .await?;
            let schema = import.schema.context("a reference has no schema")?;
            bytes += schema.len();
            imports.insert(name, schema);
            response.references.extend(import.references);
            ensure!(
                bytes <= MAX_BYTES && imports.len() + response.references.len() <= MAX_REFERENCES,
                "the references of schema {id} exceed {MAX_REFERENCES} or {MAX_BYTES} bytes"
            );
        }
        Ok(Resolved::Schema(
            response.schema.context("the response has no schema")?,
            imports,
        ))
    }

    /// Fails on every error response but [`SCHEMA_NOT_FOUND`]. A plain 404 means a wrong URL, which
    /// must not make good records undecodable.
    async fn send(&self, path: &str, body: Option<String>) -> Result<Response> {
        let exchange = async {
            let response = self
                .request(format!("{}{path}", self.url).parse()?, body)
                .await?;
            anyhow::Ok((
                response.status(),
                to_bytes(Body::new(response.into_body()), MAX_BYTES).await?,
            ))
        };
        let (status, body) = timeout(REQUEST_TIMEOUT, exchange)
            .await
            .ok()
            .context("the request timed out")??;
        match serde_json::from_slice::<Response>(&body) {
            Ok(response) if response.error_code == Some(SCHEMA_NOT_FOUND) => Ok(response),
            Ok(response) if response.error_code.is_some() => {
                bail!("{status}: {:.500}", response.message)
            }
            Ok(response) if status.is_success() => Ok(response),
            _ => {
                bail!("unexpected response with status {status}; check the URL and the credentials")
            }
        }
    }

    async fn request(
        &self,
        uri: Uri,
        body: Option<String>,
    ) -> Result<http::Response<hyper::body::Incoming>> {
        let (Some(scheme @ ("http" | "https")), Some(authority), Some(path)) =
            (uri.scheme_str(), uri.authority(), uri.path_and_query())
        else {
            bail!("the URL must start with http:// or https://");
        };
        let connection = outbound::find(&self.outbound.connections.registries, &[self.url]);
        let mut request = Request::get(path.as_str()).header(HOST, authority.as_str());
        if body.is_some() {
            request = request
                .method(Method::POST)
                .header(CONTENT_TYPE, "application/vnd.schemaregistry.v1+json");
        }
        let login = connection.map(|it| outbound::login(it, &self.outbound.overlap));
        if let Some((user, password)) = login.transpose()?.flatten() {
            request = request.header(
                AUTHORIZATION,
                format!(
                    "Basic {}",
                    BASE64_STANDARD.encode(format!("{user}:{password}"))
                ),
            );
        }
        let (host, is_https) = (authority.host(), scheme == "https");
        let port = authority
            .port_u16()
            .unwrap_or(if is_https { 443 } else { 80 });
        let tcp = self.outbound.connect(&format!("{host}:{port}")).await?;
        let stream = if is_https || connection.is_some_and(|it| it.tls) {
            let config = outbound::tls_config(connection.and_then(|it| it.tls_dir.as_deref()))?;
            let name = host.trim_matches(['[', ']']).to_owned().try_into()?;
            Conn::Right(Box::new(
                TlsConnector::from(config).connect(name, tcp).await?.into(),
            ))
        } else {
            Conn::Left(tcp)
        };
        let (mut sender, driver) =
            hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
        tokio::spawn(driver);
        Ok(sender
            .send_request(request.body(body.map_or_else(Body::empty, Body::from))?)
            .await?)
    }
}

#[cfg(test)]
mod tests {
    use quorate_server_base::dial::Dialler;
    use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
    use tokio::net::TcpListener;

    use super::*;

    /// Fetches a schema from a server that gives this response once.
    async fn fetch(status: &str, body: &str) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let response = format!("HTTP/1.1 {status}\r\nlocation: /other\r\n\r\n{body}");
        tokio::spawn(async move {
            let mut lines = BufReader::new(listener.accept().await.unwrap().0).lines();
            while !lines.next_line().await.unwrap().unwrap().is_empty() {}
            lines.get_mut().write_all(response.as_bytes()).await
        });
        let dialler = Dialler {
            from: address.ip(),
            resolver: Default::default(),
            tls: None,
            timeout: REQUEST_TIMEOUT,
        };
        let client = Client {
            outbound: &Outbound {
                connections: Default::default(),
                overlap: Default::default(),
                dialler,
            },
            url: &format!("http://{address}"),
        };
        format!(
            "{:?}",
            client.fetch(1).await.map_err(|error| error.to_string())
        )
    }

    #[tokio::test]
    async fn a_failing_registry_does_not_make_records_undecodable() {
        for (status, body, expected) in [
            ("200 OK", r#"{"schema": "s"}"#, "Ok(Schema"),
            (
                "200 OK",
                r#"{"schema": "s", "schemaType": "JSON"}"#,
                "Ok(NotFound",
            ),
            ("200 OK", "{}", "Err(\"the response has no schema"),
            ("200 OK", &" ".repeat(MAX_BYTES + 1), "Err(\"length limit"),
            (
                "404 Not Found",
                "<html>",
                "Err(\"unexpected response with status 404",
            ),
            (
                "307 Temporary Redirect",
                "{}",
                "Err(\"unexpected response with status 307",
            ),
            (
                "401 Unauthorized",
                r#"{"error_code": 401, "message": "log in"}"#,
                "Err(\"401 Unauthorized: log in",
            ),
        ] {
            let result = fetch(status, body).await;
            assert!(result.starts_with(expected), "{result}");
        }
    }
}
