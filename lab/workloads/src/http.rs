//! An HTTP client that never repeats a request, and knows whether one was sent.

use std::collections::HashMap;

use base64::prelude::{BASE64_STANDARD, Engine};
use bytes::Bytes;
use http::header::{AUTHORIZATION, HOST};
use http::{Request, Response};
use quorate_net_client::http::Connection;
use serde_json::Value;

use crate::endpoints::{Credentials, Endpoints};
use crate::request::Failure;

/// One client's idle connections, by address.
#[derive(Default)]
pub(crate) struct Http(HashMap<String, Connection>);

impl Http {
    /// Sends a request whose URI is a path, and reads the response, whatever its status.
    pub async fn send(
        &mut self,
        endpoints: &Endpoints,
        address: &str,
        mut request: Request<Bytes>,
    ) -> Result<Response<Bytes>, Failure> {
        // Members check `Host`, and may not know the name under which a dialer reaches them.
        let host = if endpoints.dialer.is_some() {
            "localhost"
        } else {
            address
        };
        let headers = request.headers_mut();
        headers.insert(HOST, host.parse().map_err(Failure::fatal)?);
        if let Some(Credentials { user, password }) = &endpoints.credentials {
            let login = format!("{}:{password}", user.as_deref().unwrap_or("default"));
            let basic = format!("Basic {}", BASE64_STANDARD.encode(login));
            headers
                .entry(AUTHORIZATION)
                .or_insert(basic.parse().map_err(Failure::fatal)?);
        }
        // The connection leaves the map while it is in use, so a timeout closes it.
        let mut connection = match self.0.remove(address) {
            Some(Connection::Http1(sender)) if !sender.is_closed() => Connection::Http1(sender),
            _ => {
                let stream = endpoints.connect(address).await.map_err(Failure::fail)?;
                Connection::handshake(stream, false)
                    .await
                    .map_err(Failure::fail)?
            }
        };
        let response = connection.send(request).await.map_err(Failure::info)?;
        self.0.insert(address.to_owned(), connection);
        Ok(response)
    }
}

/// The status of an error response with its problem type (RFC 9457), such as `503 no-leader`.
pub(crate) fn problem(response: &Response<Bytes>) -> String {
    let body: Value = serde_json::from_slice(response.body()).unwrap_or_default();
    match body["type"].as_str().and_then(|uri| uri.rsplit('/').next()) {
        Some(name) => format!("{} {name}", response.status().as_u16()),
        None => response.status().to_string(),
    }
}

/// A response that no fault explains.
pub(crate) fn unexpected(response: &Response<Bytes>) -> Failure {
    let body = String::from_utf8_lossy(response.body());
    Failure::Fatal(format!(
        "unexpected response {}: {body:.300}",
        response.status()
    ))
}
