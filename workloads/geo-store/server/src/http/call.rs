//! What all requests of the JSON API have in common: parameters, consistency levels, the session header and the body.

use std::str::FromStr;
use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::header::CONTENT_TYPE;
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderName, HeaderValue};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use quorate_geo_store_core::api::MAX_REQUEST_BYTES;
use quorate_geo_store_core::causal::Dependencies;
use quorate_grpc::unary::BODY_TIMEOUT;
use quorate_server_base::http::admission::{Admitted, ConnectionUsage};
use quorate_server_base::http::body;
use quorate_server_base::http::parameters::{Parameters, decode};
use quorate_server_base::http::problem::{ApiError, bad_request};

use super::fields::Fields;
use super::operation::Target;
use super::problem::from_error;
use crate::handle::Protocol;
use crate::service::{Service, Session};

pub const SESSION: HeaderName = HeaderName::from_static("quorate-session");
pub const IDEMPOTENCY_KEY: HeaderName = HeaderName::from_static("idempotency-key");

/// A request whose head has been checked.
pub struct Call {
    pub head: Parts,
    pub parameters: Parameters,
    pub session: Session,
}

impl Call {
    /// Checks the head of a request that may have the `known` parameters.
    pub fn new(service: &Service, head: Parts, known: &[&str]) -> Result<Self, ApiError> {
        let parameters = Parameters::with_repeated(&head.uri, known, &["field"])?;
        let write = level(
            &parameters,
            "write",
            "one, quorum, all, majority-regions or all-regions",
        )?;
        let read = level(
            &parameters,
            "read",
            "one, quorum, majority-regions or all-regions",
        )?;
        let token = String::from_utf8_lossy(header(&head.headers, &SESSION)?.unwrap_or_default());
        let session = Session::resume(&service.handle, Protocol::Http, write, read, &token);
        let session = session.map_err(|error| from_error(error).field(SESSION.as_str()))?;
        Ok(Self {
            head,
            parameters,
            session,
        })
    }

    /// The key in a path `/v1/keys/KEY...`, with the `field` parameters.
    pub fn target(&self) -> Result<Target, ApiError> {
        let key = self.head.uri.path().split('/').nth(3).unwrap_or_default();
        Ok(Target {
            key: decode(key, "key")?,
            path: self.parameters.all("field").cloned().collect(),
        })
    }

    /// Reads the body. It counts against the memory budget until the caller drops the `Admitted`.
    pub async fn read(
        &self,
        service: &Service,
        body: Body,
    ) -> Result<(Fields, Admitted), ApiError> {
        let (limit, name) = (MAX_REQUEST_BYTES, "the request size limit");
        let mut admitted = service
            .admission
            .admit(&self.usage(), &self.head.headers, limit, "body", name)
            .await?;
        let bytes = body::read(body, BODY_TIMEOUT, limit, name).await?;
        admitted.shrink(bytes.len());
        Ok((Fields::parse(&bytes)?, admitted))
    }

    /// The response, with the session's token. A 404 needs that too: the session has then seen the delete.
    pub fn respond(mut self, service: &Service, json: Result<Vec<u8>, ApiError>) -> Response {
        let usage = self.usage();
        let body = json.and_then(|mut json| {
            json.push(b'\n');
            service
                .response_body(&usage, json.into(), &mut self.session)
                .map_err(from_error)
        });
        let response = body.map(|body| ([(CONTENT_TYPE, "application/json")], body));
        ([(SESSION, self.session.token())], response).into_response()
    }

    fn usage(&self) -> ConnectionUsage {
        self.head.extensions.get().cloned().unwrap_or_default()
    }
}

/// A header that may be given once.
pub fn header<'h>(headers: &'h HeaderMap, name: &HeaderName) -> Result<Option<&'h [u8]>, ApiError> {
    let mut values = headers.get_all(name).iter();
    match (values.next(), values.next()) {
        (value, None) => Ok(value.map(HeaderValue::as_bytes)),
        _ => Err(bad_request(
            name.as_str(),
            "The header is given twice. Give it once.",
        )),
    }
}

fn level<T: FromStr + Default>(
    parameters: &Parameters,
    name: &str,
    choices: &str,
) -> Result<T, ApiError> {
    let Some(value) = parameters.value(name) else {
        return Ok(T::default());
    };
    let level = String::from_utf8_lossy(value).parse();
    level.map_err(|_| bad_request(name, format!("It must be {choices}.")))
}

/// Middleware: a response that did not advance the session returns the request's token, or that of a new session. A client
/// can therefore always copy the header from its last response.
pub async fn keep_session(
    State(service): State<Arc<Service>>,
    request: Request,
    next: Next,
) -> Response {
    let given = request.headers().get(SESSION).cloned();
    let mut response = next.run(request).await;
    if !response.headers().contains_key(SESSION) {
        let new = || {
            service
                .handle
                .tokens()
                .encode_session(&Dependencies::default())
                .try_into()
                .ok()
        };
        response
            .headers_mut()
            .extend(given.or_else(new).map(|token| (SESSION, token)));
    }
    response
}
