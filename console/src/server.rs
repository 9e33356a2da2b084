//! The console's HTTP server and its thread.
//!
//! One thread renders all pages, so a slow page never delays the operator of `quorate up`, and
//! pages share their state without locks.

use std::net::TcpListener;
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;
use std::thread::JoinHandle;

use anyhow::{Context as _, Result};
use axum::Router;
use axum::body::to_bytes;
use axum::extract::{Request, State};
use axum::middleware::map_response;
use axum::response::{IntoResponse, Response};
use http::{HeaderValue, StatusCode};
use quorate_client::Prometheus;
use quorate_resource_client::ResourceClient;
use tokio::sync::{mpsc, oneshot};
use tokio::task::{LocalSet, spawn_local};

use crate::context::Context;
use crate::guard::Guard;
use crate::routes::{self, Call};
use crate::token::Token;

const MAX_FORM_BYTES: usize = 16 << 10;
const MAX_QUEUED_CALLS: usize = 64;

/// The headers of every response that does not set them itself.
const HEADERS: [(&str, &str); 6] = [
    (
        "content-security-policy",
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
         form-action 'self'; base-uri 'none'; frame-ancestors 'none'",
    ),
    // The URL holds the token.
    ("referrer-policy", "no-referrer"),
    ("cache-control", "no-store"),
    ("x-content-type-options", "nosniff"),
    ("cross-origin-opener-policy", "same-origin"),
    ("cross-origin-resource-policy", "same-origin"),
];

/// What a console serves.
pub struct Options {
    /// The host. With an explicit namespace, only that one is listed.
    pub client: ResourceClient,
    /// A socket on the loopback address.
    pub listener: TcpListener,
    /// The secret in the URL.
    pub token: Token,
    /// The folder whose subfolders hold lab reports.
    pub reports: PathBuf,
    /// Replaces the discovery of Prometheus.
    pub prometheus: Option<Prometheus>,
}

/// A running console. Dropping it closes its port, and ends the faults that it injected.
pub struct Console {
    url: String,
    thread: Option<(oneshot::Sender<()>, JoinHandle<()>)>,
}

impl Console {
    /// Starts serving.
    pub fn start(options: Options) -> Result<Self> {
        let address = options.listener.local_addr()?;
        assert!(address.ip().is_loopback(), "the console has no TLS");
        let url = format!("http://{address}{}/", options.token.base());
        options.listener.set_nonblocking(true)?;
        let (stop, stopped) = oneshot::channel();
        let (started, start_result) = std::sync::mpsc::channel();
        let run = move || {
            let mut runtime = tokio::runtime::Builder::new_current_thread();
            let runtime = match runtime.enable_all().build() {
                Ok(runtime) => runtime,
                Err(error) => return drop(started.send(Err(error))),
            };
            let _ = started.send(Ok(()));
            LocalSet::new().block_on(&runtime, serve(options, stopped));
            // A blocking Kafka call may wait for a dead broker.
            runtime.shutdown_background();
        };
        let thread = std::thread::Builder::new().name("console".into());
        let thread = thread.spawn(run).context("cannot start the console")?;
        start_result.recv()?.context("cannot start the console")?;
        Ok(Self {
            url,
            thread: Some((stop, thread)),
        })
    }

    /// The URL with the token.
    pub fn url(&self) -> &str {
        &self.url
    }
}

impl Drop for Console {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.thread.take() {
            drop(stop);
            let _ = thread.join();
        }
    }
}

#[derive(Clone)]
struct Frontend {
    guard: Arc<Guard>,
    calls: mpsc::Sender<(Call, oneshot::Sender<Response>)>,
}

async fn serve(options: Options, mut stopped: oneshot::Receiver<()>) {
    let context = Context::start(
        options.client,
        &options.token,
        options.reports,
        options.prometheus,
    );
    let (calls, mut queue) = mpsc::channel(MAX_QUEUED_CALLS);
    let guard = Arc::new(Guard::new(&options.token));
    let router = Router::new()
        .fallback(receive)
        .layer(map_response(add_headers))
        .with_state(Frontend { guard, calls });
    let listener = tokio::net::TcpListener::from_std(options.listener);
    let listener = listener.expect("the runtime has an I/O driver");
    tokio::spawn(axum::serve(listener, router).into_future());
    loop {
        tokio::select! {
            Some((call, reply)) = queue.recv() => drop(spawn_local(answer(Rc::clone(&context), call, reply))),
            _ = &mut stopped => return context.faults.heal_all().await,
        }
    }
}

/// Passes an admitted request to the pages. axum cannot await them, because they are not `Send`.
async fn receive(State(frontend): State<Frontend>, request: Request) -> Response {
    let (parts, body) = request.into_parts();
    let scope = match frontend.guard.admit(&parts) {
        Ok(scope) => scope,
        Err(refusal) => return refusal.into_response(),
    };
    let Ok(body) = to_bytes(body, MAX_FORM_BYTES).await else {
        return (StatusCode::PAYLOAD_TOO_LARGE, "The form is too large.").into_response();
    };
    let (reply, response) = oneshot::channel();
    let call = Call::new(scope, &parts, &body);
    let _ = frontend.calls.send((call, reply)).await;
    response.await.unwrap_or_else(|_| {
        let text = "The console failed to render this page; see its terminal.";
        (StatusCode::INTERNAL_SERVER_ERROR, text).into_response()
    })
}

async fn answer(context: Rc<Context>, call: Call, mut reply: oneshot::Sender<Response>) {
    // A confirmed action runs to its end, even if the browser has left.
    let is_read = call.form.is_none();
    tokio::select! {
        response = Box::pin(routes::respond(context, call)) => drop(reply.send(response)),
        () = reply.closed(), if is_read => {}
    }
}

async fn add_headers(mut response: Response) -> Response {
    for (name, value) in HEADERS {
        let header = response.headers_mut().entry(name);
        header.or_insert(HeaderValue::from_static(value));
    }
    response
}
