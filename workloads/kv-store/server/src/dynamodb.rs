//! The DynamoDB listener: authentication, admission and metrics around the DynamoDB API.

use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use axum::Router;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::response::Response;
use axum::routing::post;
use bytes::Bytes;
use http::{StatusCode, Uri};
use quorate_kv_store_core::api;
use quorate_kv_store_core::range::{Op, Outcome, Span};
use quorate_kv_store_dynamodb::sigv4::Signature;
use quorate_kv_store_dynamodb::{
    Access, BoxFuture, Call, Config, DynamoDb, Error, MAX_REQUEST_BYTES, Reserved, Store, Timing,
    http_response,
};
use quorate_server_base::auth::{Authenticator, DEFAULT_USER};
use quorate_server_base::client_memory::{self, Reservation};
use quorate_server_base::http::admission::{Admission, Admitted, ConnectionUsage};
use quorate_server_base::http::body;
use quorate_server_base::http::problem::{ApiError, method_not_allowed, no_such_path};
use quorate_server_base::http::refusal::Classified;
use quorate_server_base::trace;

use crate::handle::Handle;
use crate::http::{BODY_TIMEOUT, MAX_PENDING_BYTES};
use crate::metrics::{Class, Protocol};
use crate::parse_budget::ParseBudget;
use crate::read_budget::{ReadBudget, ReadError};
use crate::runtime::TokioRuntime;
use crate::settings::MemberSettings;

const LIMIT_NAME: &str = "the DynamoDB request size limit";

struct Listener {
    dynamodb: DynamoDb,
    config: Config,
    node: Handle,
    access_keys: Option<Authenticator>,
    admission: Admission,
    parses: ParseBudget,
    reads: ReadBudget,
}

/// An admitted request.
struct Received {
    call: Call,
    /// A read that exceeds its bound is parsed and run again.
    body: Bytes,
    /// The memory of the body and of the call.
    admitted: (Admitted, Reservation),
}

impl ReadError for Error {
    fn is_over_bound(&self) -> bool {
        Error::is_over_bound(self)
    }
}

impl Store for Handle {
    fn request(&self, request: api::Request) -> BoxFuture<'_, Result<api::Response, api::Error>> {
        Box::pin(Handle::request(self, request))
    }

    fn feature_level(&self) -> BoxFuture<'_, Result<u32, api::Error>> {
        Box::pin(self.inspect(|node| node.context().level))
    }

    fn count_ranges(&self, keys: Range<Bytes>) -> BoxFuture<'_, Result<usize, api::Error>> {
        Box::pin(self.inspect(|node| node.context().routes.count(keys)))
    }

    fn reserve(&self, bytes: usize) -> BoxFuture<'_, Result<Reserved, api::Error>> {
        let reads = ReadBudget::new(client_memory::global().clone(), self.request_timeout());
        Box::pin(async move { Ok(Box::new(reads.reserve(bytes).await?) as Reserved) })
    }

    fn measure(&self, keys: Range<Bytes>) -> BoxFuture<'_, Result<u64, api::Error>> {
        Box::pin(async move {
            let mut bytes = 0;
            let mut next = Some(keys.start);
            while let Some(start) = next {
                let end = keys.end.clone();
                let response = self.call(Op::Measure(Span { start, end }).into()).await?;
                let Outcome::Size(size) = response.into_outcome()? else {
                    return Err(api::Error::Unavailable("a range was not measured".into()));
                };
                bytes += size.bytes;
                next = size.resume;
            }
            Ok(bytes)
        })
    }
}

/// The listener's router, and the API whose background jobs the caller runs.
pub fn routes(
    node: Handle,
    access_keys: Option<Authenticator>,
    reads: ReadBudget,
    settings: &MemberSettings,
) -> (Router, DynamoDb) {
    let config = Config {
        is_strict: settings.dynamodb_strict_validation,
        has_encrypted_volumes: settings.dynamodb_encrypted_volumes,
        has_scheduled_backups: settings.dynamodb_scheduled_backups,
    };
    let dynamodb = DynamoDb::new(
        Arc::new(node.clone()),
        Arc::new(TokioRuntime::new()),
        Timing::new(settings.request_timeout()),
        config,
    );
    let admission = Admission::new(settings.max_pending_requests, MAX_PENDING_BYTES);
    let parses = ParseBudget::new(
        client_memory::global().clone(),
        settings.memory().parsed_request,
        settings.request_timeout(),
    );
    let router = Router::new()
        // DynamoDB answers `GET /`, and health checks rely on that.
        .route("/", post(serve).get(async || "healthy: KvStore"))
        .fallback(path_fallback)
        .method_not_allowed_fallback(method_not_allowed)
        .with_state(Arc::new(Listener {
            dynamodb: dynamodb.clone(),
            config,
            node,
            access_keys,
            admission,
            parses,
            reads,
        }));
    (router, dynamodb)
}

/// SDKs show the cause of a refusal only if it has the form of a DynamoDB error.
pub fn format_error(status: StatusCode, detail: &str) -> Response {
    http_response(Err(Error::refused(status, detail))).map(Body::from)
}

async fn path_fallback(uri: Uri) -> ApiError {
    no_such_path(uri.path(), "POST / (the DynamoDB API)")
}

async fn serve(
    State(listener): State<Arc<Listener>>,
    usage: ConnectionUsage,
    request: Request,
) -> Response {
    let target = request.headers().get("x-amz-target");
    let target = target
        .and_then(|target| target.to_str().ok())
        .unwrap_or("")
        .to_owned();
    let (access, result, elapsed) = match listener.receive(&usage, &target, request).await {
        Ok(received) => {
            let (access, started) = (received.call.access(), Instant::now());
            let result = listener.execute(&target, received).await;
            (access, result, started.elapsed())
        }
        Err(error) => (Access::of_target(&target), Err(error), Duration::ZERO),
    };
    let class = match access {
        Access::EventualRead => Class::EventualRead,
        Access::StrongRead => Class::StrongRead,
        Access::Write => Class::StrongWrite,
    };
    let has_failed = result.as_ref().is_err_and(Error::is_server_fault);
    listener
        .node
        .metrics()
        .record(Protocol::DynamoDb, class, has_failed, elapsed);
    result.unwrap_or_else(|error| {
        // The status does not tell the cause: throttling is a 400.
        let refusal = Classified {
            cause: Some(error.cause),
            detail: error.to_string(),
        };
        let mut response = http_response(Err(error)).map(Body::from);
        response.extensions_mut().insert(refusal);
        response
    })
}

/// The valid secret keys of an access key. The key `password` is the one that bindings hold.
fn secret_keys(keys: &Authenticator, id: &str) -> Vec<Vec<u8>> {
    let mut secrets = Vec::from_iter(keys.secret(id));
    if id == "password" && !secrets.is_empty() {
        secrets.extend(keys.overlapping(DEFAULT_USER));
    }
    secrets
}

impl Listener {
    /// Authenticates, admits and parses a request.
    async fn receive(
        &self,
        usage: &ConnectionUsage,
        target: &str,
        request: Request,
    ) -> Result<Received, Error> {
        let (head, body) = request.into_parts();
        let parse = |keys: &Authenticator| {
            Signature::parse(&head, SystemTime::now(), |id| secret_keys(keys, id))
        };
        let required = self
            .access_keys
            .as_ref()
            .filter(|keys| !keys.allows_anonymous());
        let signature = required.map(parse).transpose()?;
        let mut admitted = self
            .admission
            .admit(usage, &head.headers, MAX_REQUEST_BYTES, "body", LIMIT_NAME)
            .await
            .map_err(refusal)?;
        let body = body::read(body, BODY_TIMEOUT, MAX_REQUEST_BYTES, LIMIT_NAME)
            .await
            .map_err(refusal)?;
        admitted.shrink(body.len());
        if let Some(signature) = signature {
            signature.verify(&body)?;
        }
        let parsed = self.parses.reserve(&body).await?;
        Ok(Received {
            call: Call::parse(target, &body, self.config)?,
            body,
            admitted: (admitted, parsed),
        })
    }

    async fn execute(
        &self,
        target: &str,
        Received {
            call,
            body,
            admitted,
        }: Received,
    ) -> Result<Response, Error> {
        let mut reserved = Reservation::default();
        let result = if let Some(max_bytes) = call.max_read_bytes() {
            let mut parsed = Some(call);
            let read = |bound| {
                let call = parsed
                    .take()
                    .map_or_else(|| Call::parse(target, &body, self.config), Ok);
                async move { self.dynamodb.execute(call?.within(bound)).await }
            };
            self.reads.run(max_bytes, read).await.map(|(json, memory)| {
                reserved = memory;
                json
            })
        } else if call.access() == Access::Write {
            drop(body);
            let dynamodb = self.dynamodb.clone();
            let work = async move {
                let _admitted = admitted;
                dynamodb.execute(call).await
            };
            // A task of its own releases the latches even if the client disconnects.
            tokio::spawn(trace::within(trace::current(), work))
                .await
                .map_err(Error::internal)?
        } else {
            self.dynamodb.execute(call).await
        };
        match result {
            Err(error) if error.is_server_fault() => Err(error),
            // The response is never throttled, or the SDK would repeat a write that took effect.
            result => Ok(http_response(result).map(|mut json| {
                json.shrink_to_fit();
                Admission::reserved_body(json.into(), reserved)
            })),
        }
    }
}

fn refusal(error: ApiError) -> Error {
    match error.retry_after {
        Some(_) => Error::throttled(error.problem.detail),
        None => Error::validation(error.problem.detail),
    }
}
