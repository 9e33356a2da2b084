//! The etcd port. Unlike the shared HTTP server, it runs the calls of a connection in that
//! connection's task, and passes gRPC calls to their method without a router.

use std::convert::Infallible;
use std::future::poll_fn;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::task::Poll;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::extract::Request;
use axum::middleware::from_fn;
use axum::response::Response;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{StreamExt, TryFutureExt};
use hyper::service::service_fn;
use hyper_util::server::graceful::{GracefulShutdown, Watcher};
use prometheus::{IntCounter, IntGauge};
use quorate_etcd_proto::DESCRIPTORS;
use quorate_grpc::tools::{self, HealthReporter};
use quorate_member_runtime::{Member, Protocol};
use quorate_multi_raft::GroupStatusSource;
use quorate_server_base::accept::{Acceptor, Incoming};
use quorate_server_base::client_memory::{self, Use};
use quorate_server_base::client_tls::{ClientTls, common_name, watch_client_ca};
use quorate_server_base::conn::Conn;
use quorate_server_base::http::grpc::is_call;
use quorate_server_base::http::linger::{drain_body, linger};
use quorate_server_base::http::origin_policy::OriginPolicy;
use quorate_server_base::serve::{CONNECTION_BYTES, FIRST_HEADER_TIMEOUT, protocols, transport};
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;
use tower_service::Service;

use super::call::{Call, CommonName};
use super::methods::METHODS;
use super::server::{MAX_STREAMS, Server};
use super::stalls::Stalls;
use super::{gateway, grpc};
use crate::mutex::lock;

/// An HTTP/1 watch has no other way to find out that its client is gone.
const TCP_KEEPALIVE: Duration = Duration::from_secs(60);
/// What a connection's receive window has for the calls that are being read.
const SPARE_WINDOW: usize = 4 << 20;
/// HTTP/2's limit.
const MAX_WINDOW: usize = i32::MAX as usize;

struct Listener {
    server: Arc<Server>,
    routes: Router,
    origin_policy: OriginPolicy,
    client_tls: Option<ClientTls>,
    open: IntGauge,
    failed_handshakes: IntCounter,
}

struct Connection {
    listener: Arc<Listener>,
    name: CommonName,
    stalls: Stalls,
    has_request: AtomicBool,
}

/// Serves until shutdown. The returned token is cancelled when all connections have drained.
pub fn serve(
    member: &Member,
    server: Arc<Server>,
    port: TcpListener,
    max_connections: usize,
    readiness: GroupStatusSource,
) -> anyhow::Result<CancellationToken> {
    for method in METHODS {
        server.metrics.initialize(method.labels());
    }
    let mut tls = member.client_tls(Protocol::Http(None));
    let client_tls = match &server.settings.etcd_client_ca_file {
        Some(file) => Some(ClientTls {
            tls: tls
                .take()
                .expect("the settings require TLS with a client CA"),
            verifier: watch_client_ca("etcd-client-ca-file", file.clone())?,
            is_http: true,
        }),
        None => None,
    };
    let (health, stop, metrics) = (
        HealthReporter::new(),
        member.stop.clone(),
        &member.http.connections,
    );
    let routes = gateway::table()?
        .into_router()
        .fallback(gateway::not_found)
        .layer(from_fn(linger))
        .with_state(server.clone());
    let listener = Arc::new(Listener {
        server,
        routes: routes.merge(tools::routes(&health, DESCRIPTORS)?),
        origin_policy: member.settings.origin_policy(),
        client_tls,
        open: metrics.open.with_label_values(&["etcd"]),
        failed_handshakes: metrics.refused.with_label_values(&["etcd", "tls"]),
    });
    let over_limit = metrics.refused.with_label_values(&["etcd", "limit"]);
    let acceptor = Acceptor {
        connection_bytes: CONNECTION_BYTES,
        keepalive: Some(TCP_KEEPALIVE),
        on_over_limit: Some(Box::new(move || over_limit.inc())),
        ..Acceptor::new("etcd", port, tls, max_connections)
    };
    tokio::spawn(tools::report_health(health, &[], readiness, stop.clone()));
    let drained = CancellationToken::new();
    let guard = drained.clone().drop_guard();
    tokio::spawn(async move {
        let graceful = GracefulShutdown::new();
        acceptor
            .run(stop.cancelled(), |incoming| {
                listener.clone().serve(incoming, graceful.watcher())
            })
            .await;
        graceful.shutdown().await;
        drop(guard);
    });
    Ok(drained)
}

impl Listener {
    async fn handshake(&self, incoming: Incoming) -> io::Result<(Conn, CommonName)> {
        let from = incoming.from;
        match (incoming.handshake().await?, &self.client_tls) {
            (Conn::Left(tcp), Some(tls)) => {
                let (conn, subject) = tls.accept(tcp).await.inspect_err(|error| {
                    tracing::info!(listener = "etcd", %from, %error, "a TLS handshake failed");
                })?;
                Ok((
                    conn,
                    CommonName(subject.map(|it| common_name(&it).unwrap_or("").into())),
                ))
            }
            (conn, _) => Ok((conn, CommonName(None))),
        }
    }

    async fn serve(self: Arc<Self>, incoming: Incoming, watcher: Watcher) -> io::Result<()> {
        let (conn, name) = Box::pin(self.handshake(incoming))
            .await
            .inspect_err(|_| self.failed_handshakes.inc())?;
        let connection = Arc::new(Connection {
            listener: self.clone(),
            name,
            stalls: Stalls::default(),
            has_request: false.into(),
        });
        let executor = InlineExecutor::default();
        let served = connection.clone().start(conn, executor.clone(), watcher);
        let silent = async {
            tokio::time::sleep(FIRST_HEADER_TIMEOUT).await;
            if connection.has_request.load(Relaxed) {
                std::future::pending().await
            }
        };
        let is_contended = self.server.is_contended.subscribe();
        self.open.inc();
        let ended = tokio::select! {
            biased;
            ended = executor.run(served) => ended,
            () = silent => Err(io::ErrorKind::TimedOut.into()),
            () = connection.stalls.stalled(is_contended) => Err(io::ErrorKind::TimedOut.into()),
        };
        self.open.dec();
        ended
    }
}

impl Connection {
    fn start(
        self: Arc<Self>,
        conn: Conn,
        executor: InlineExecutor,
        watcher: Watcher,
    ) -> BoxFuture<'static, io::Result<()>> {
        // Calls that wait for memory keep the start of their message in the window, and reserve it
        // as connection memory. They must not fill the window, or no admitted call could be read.
        let window = client_memory::global().limit(Use::Connection) + SPARE_WINDOW;
        let mut builder = protocols(executor, false);
        builder
            .http2()
            .auto_date_header(false)
            .max_concurrent_streams(MAX_STREAMS)
            .initial_connection_window_size(window.min(MAX_WINDOW) as u32);
        let service = service_fn(move |request: http::Request<hyper::body::Incoming>| {
            self.has_request.store(true, Relaxed);
            self.clone().respond(request.map(Body::new))
        });
        let io = transport(conn);
        Box::pin(
            watcher
                .watch(builder.serve_connection(io, service).into_owned())
                .map_err(io::Error::other),
        )
    }

    fn respond(
        self: Arc<Self>,
        mut request: Request,
    ) -> BoxFuture<'static, Result<Response, Infallible>> {
        let path = request.uri().path();
        // A request from a web page has an origin, and must pass the policy below.
        if is_call(&request)
            && !request.headers().contains_key(http::header::ORIGIN)
            && let Some(method) = METHODS.iter().find(|method| method.path == path)
        {
            let call = Call::new(
                self.listener.server.clone(),
                request.headers(),
                self.name.clone(),
            );
            let body = request.into_body();
            return Box::pin(
                async move { Ok(grpc::serve(call, method, body, &self.stalls).await) },
            );
        }
        Box::pin(async move {
            if let Some(rejection) = self.listener.origin_policy.rejection(&request) {
                drain_body(request).await;
                return Ok(gateway::with_etcd_fields(rejection).await);
            }
            let is_h2 = request.version() == http::Version::HTTP_2;
            request.extensions_mut().insert(self.name.clone());
            request.extensions_mut().insert(self.stalls.clone());
            let response = self.listener.routes.clone().call(request).await?;
            Ok(response.map(|body| if is_h2 { self.stalls.track(body) } else { body }))
        })
    }
}

/// Collects the streams that hyper would spawn. In one task they do not contend for the connection's
/// lock, and the responses of one batch share a write.
#[derive(Clone, Default)]
struct InlineExecutor(Arc<Mutex<Vec<BoxFuture<'static, ()>>>>);

impl<F: Future<Output = ()> + Send + 'static> hyper::rt::Executor<F> for InlineExecutor {
    fn execute(&self, stream: F) {
        lock(&self.0).push(Box::pin(stream));
    }
}

impl InlineExecutor {
    /// Runs a connection and its streams, until the connection ends.
    async fn run(self, mut connection: BoxFuture<'static, io::Result<()>>) -> io::Result<()> {
        let mut streams = FuturesUnordered::new();
        poll_fn(|cx| {
            while let Poll::Ready(Some(())) = streams.poll_next_unpin(cx) {}
            let ended = connection.as_mut().poll(cx);
            let known = streams.len();
            streams.extend(lock(&self.0).drain(..));
            if streams.len() > known {
                while let Poll::Ready(Some(())) = streams.poll_next_unpin(cx) {}
            }
            ended
        })
        .await
    }
}
