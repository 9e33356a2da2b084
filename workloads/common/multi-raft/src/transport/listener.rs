//! The listener for Raft peers: accepts connections, checks each sender's identity and passes its messages to the Raft event
//! loop.

use std::collections::BTreeMap;
use std::io;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use hyper::body::Incoming;
use hyper::server::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use quorate_multi_raft_core::{PeerMessage, decode_message};
use quorate_raft::{MemberAddress, MemberId};
use quorate_server_base::accept::{self, Acceptor};
use quorate_server_base::conn::ClientAuth;
use quorate_server_base::trace::TraceContext;
use tokio::net::TcpListener;
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status, Streaming};
use tower::Service;

use super::guard::Guarded;
use super::proto::peer_server::{Peer, PeerServer};
use super::proto::{self, FromReceiver, FromSender, from_receiver, from_sender, refusal::Reason};
use crate::events::{Admission, Event, Events};
use crate::metrics::Metrics;
use crate::options::Options;

/// A connection that sends no hello within this time is closed.
const HELLO_TIMEOUT: Duration = Duration::from_secs(5);
const MAX_NAME_BYTES: usize = 253;

/// The messages of a frame, and who sent it.
#[derive(Debug)]
pub(crate) struct Delivery {
    pub(crate) from: MemberId,
    pub(crate) member_address: MemberAddress,
    pub(crate) messages: Vec<(PeerMessage, Option<TraceContext>)>,
}

/// Accepts and admits peer connections.
pub(crate) struct PeerListener {
    pub(crate) options: Arc<Options>,
    pub(crate) me: MemberId,
    pub(crate) events: Events,
    pub(crate) deliveries: mpsc::Sender<Delivery>,
    pub(crate) metrics: Arc<Metrics>,
    /// The one call of each sender.
    pub(crate) calls: Mutex<BTreeMap<MemberId, Call>>,
}

/// An active `Deliver` call.
pub(crate) struct Call {
    number: u64,
    end: CancellationToken,
}

impl PeerListener {
    /// Serves connections until `stop` is cancelled or this future is dropped. Both close the open connections.
    pub(crate) async fn serve(self: Arc<Self>, listener: TcpListener, stop: CancellationToken) {
        let max_connections = self.options.transport.incoming_connections;
        let acceptor = Acceptor {
            client_auth: ClientAuth::Required,
            ..Acceptor::new("peer", listener, self.options.tls.clone(), max_connections)
        };
        let stop = stop.child_token();
        let _close_on_drop = stop.drop_guard_ref();
        let serve = |incoming| {
            let served = Arc::clone(&self).serve_connection(incoming);
            let served = stop.child_token().run_until_cancelled_owned(served);
            async move { served.await.unwrap_or(Ok(())) }
        };
        acceptor.run(stop.cancelled(), serve).await;
    }

    async fn serve_connection(self: Arc<Self>, incoming: accept::Incoming) -> io::Result<()> {
        let peer_timeout = self.options.peer_timeout();
        let conn = incoming.handshake().await?;
        let handshake_done = Arc::new(AtomicBool::new(false));
        let max_frame = self.options.transport.max_frame_bytes;
        let window = u32::try_from(self.options.transport.frame_bytes.saturating_mul(4))
            .unwrap_or(u32::MAX)
            .min(1 << 30);
        let service = PeerServer::new(PeerService {
            listener: Arc::clone(&self),
            handshake_done: Arc::clone(&handshake_done),
        })
        .max_decoding_message_size(max_frame);
        let guarding = Arc::clone(&handshake_done);
        let service = tower::service_fn(move |request: http::Request<Incoming>| {
            let guarding = Arc::clone(&guarding);
            service
                .clone()
                .call(request.map(|body| Guarded::new(body, guarding)))
        });
        let connection = http2::Builder::new(TokioExecutor::new())
            .timer(TokioTimer::new())
            .keep_alive_interval(peer_timeout)
            .keep_alive_timeout(peer_timeout)
            .initial_stream_window_size(window)
            .initial_connection_window_size(window)
            .max_concurrent_streams(2)
            .serve_connection(TokioIo::new(conn), TowerToHyperService::new(service));
        let mut connection = pin!(connection);
        match timeout(HELLO_TIMEOUT, &mut connection).await {
            Ok(ended) => ended,
            Err(_) if !handshake_done.load(Ordering::Relaxed) => {
                return Err(io::ErrorKind::TimedOut.into());
            }
            Err(_) => connection.await,
        }
        .map_err(io::Error::other)
    }

    /// Checks a hello's protocol version, cluster and identities.
    async fn admit(&self, hello: &proto::Hello) -> Result<(), proto::Refusal> {
        let sender = MemberId(hello.sender);
        if hello.protocol != proto::PROTOCOL {
            let supported = proto::PROTOCOL;
            return Err(refuse(
                Reason::Protocol,
                format!(
                    "this member speaks version {supported} of the peer protocol, not {}",
                    hello.protocol
                ),
            ));
        }
        if hello.cluster != self.options.cluster {
            return Err(refuse(
                Reason::Cluster,
                format!(
                    "this member belongs to cluster {}, not {}: correct the address or the claim",
                    self.options.cluster, hello.cluster
                ),
            ));
        }
        if hello.receiver != self.me.0 {
            return Err(refuse(
                Reason::Identity,
                format!(
                    "the identity on this disk is {}, not {}: remove that one from the group and add this one",
                    self.me,
                    MemberId(hello.receiver)
                ),
            ));
        }
        if sender == self.me || sender.0 == 0 {
            return Err(refuse(
                Reason::Identity,
                format!("{sender} cannot be the sender's identity here: was a disk copied?"),
            ));
        }
        if hello.name.len() > MAX_NAME_BYTES || hello.address.len() > MAX_NAME_BYTES + 6 {
            return Err(refuse(
                Reason::Malformed,
                format!("name and address must be at most {MAX_NAME_BYTES} bytes"),
            ));
        }
        let (response_sender, response_receiver) = oneshot::channel();
        self.events.send(Event::Hello {
            from: sender,
            name: hello.name.clone(),
            response: response_sender,
        });
        match response_receiver.await {
            Ok(Admission::Accepted) => Ok(()),
            Ok(Admission::NameMismatch(known)) => {
                let detail = format!(
                    "{sender} is {known}, not {}: its disk is a copy of that member's; remove it and give it an empty folder",
                    hello.name
                );
                Err(refuse(Reason::Identity, detail))
            }
            Ok(Admission::Removed(groups)) => {
                let detail =
                    format!("{sender} was removed from the group: its data must be quarantined");
                Err(proto::Refusal {
                    groups,
                    ..refuse(Reason::Removed, detail)
                })
            }
            Err(_) => Err(refuse(Reason::Busy, "this member is stopping".into())),
        }
    }

    /// Registers the sender's call and cancels its previous one, whose connection is stale.
    fn register(&self, from: MemberId) -> Result<(u64, CancellationToken), proto::Refusal> {
        let mut calls = self.calls.lock().unwrap_or_else(PoisonError::into_inner);
        if calls.len() >= self.options.transport.incoming_connections && !calls.contains_key(&from)
        {
            return Err(refuse(
                Reason::Busy,
                format!("too many peers are connected: {}", calls.len()),
            ));
        }
        let end = CancellationToken::new();
        let number = calls.get(&from).map_or(0, |call| call.number + 1);
        if let Some(earlier) = calls.insert(
            from,
            Call {
                number,
                end: end.clone(),
            },
        ) {
            earlier.end.cancel();
        }
        self.metrics.incoming.set(calls.len() as i64);
        Ok((number, end))
    }

    fn unregister(&self, from: MemberId, number: u64) {
        let mut calls = self.calls.lock().unwrap_or_else(PoisonError::into_inner);
        if calls.get(&from).is_some_and(|call| call.number == number) {
            calls.remove(&from);
        }
        self.metrics.incoming.set(calls.len() as i64);
    }

    /// Receives frames until the call ends. If the driver falls behind, HTTP/2 flow control stops the sender.
    async fn receive(
        &self,
        from: MemberId,
        member_address: MemberAddress,
        mut stream: Streaming<FromSender>,
    ) -> Result<(), Status> {
        let received_bytes = self
            .metrics
            .received_bytes
            .with_label_values(&[&member_address.name]);
        while let Some(item) = stream.message().await? {
            let Some(from_sender::Kind::Frame(frame)) = item.kind else {
                return Err(Status::invalid_argument("only frames may follow a hello"));
            };
            received_bytes.inc_by(frame.message_bytes());
            let messages = decode(frame)?;
            self.metrics.received.inc_by(messages.len() as u64);
            let delivery = Delivery {
                from,
                member_address: member_address.clone(),
                messages,
            };
            if self.deliveries.send(delivery).await.is_err() {
                break;
            }
        }
        Ok(())
    }
}

fn decode(frame: proto::Frame) -> Result<Vec<(PeerMessage, Option<TraceContext>)>, Status> {
    let one = |envelope: proto::Envelope| {
        let trace = TraceContext::from_bytes(&envelope.trace);
        let message = decode_message(envelope.message)
            .map_err(|error| Status::invalid_argument(error.to_string()))?;
        Ok((message, trace))
    };
    frame.messages.into_iter().map(one).collect()
}

fn refuse(reason: Reason, detail: String) -> proto::Refusal {
    proto::Refusal {
        reason: reason.into(),
        detail,
        groups: Vec::new(),
    }
}

/// The service of one connection.
struct PeerService {
    listener: Arc<PeerListener>,
    handshake_done: Arc<AtomicBool>,
}

type ResponseStream = ReceiverStream<Result<FromReceiver, Status>>;

impl PeerService {
    async fn hello(
        &self,
        stream: &mut Streaming<FromSender>,
    ) -> Result<proto::Hello, proto::Refusal> {
        let late = |_| {
            refuse(
                Reason::Malformed,
                format!("no hello within {HELLO_TIMEOUT:?}"),
            )
        };
        match timeout(HELLO_TIMEOUT, stream.message())
            .await
            .map_err(late)?
        {
            Ok(Some(FromSender {
                kind: Some(from_sender::Kind::Hello(hello)),
            })) => Ok(hello),
            Ok(_) => Err(refuse(
                Reason::Malformed,
                "the first message must be a hello".into(),
            )),
            Err(status) => Err(refuse(Reason::Malformed, status.message().to_owned())),
        }
    }

    async fn handshake(
        &self,
        stream: &mut Streaming<FromSender>,
    ) -> Result<(proto::Hello, u64, CancellationToken), proto::Refusal> {
        let hello = self.hello(stream).await?;
        self.listener.admit(&hello).await.inspect_err(|refusal| {
            tracing::debug!(name = hello.name, sender = %MemberId(hello.sender), "a peer was refused: {}", refusal.detail);
        })?;
        let (number, end) = self.listener.register(MemberId(hello.sender))?;
        Ok((hello, number, end))
    }
}

#[tonic::async_trait]
impl Peer for PeerService {
    type DeliverStream = ResponseStream;

    async fn deliver(
        &self,
        request: Request<Streaming<FromSender>>,
    ) -> Result<Response<ResponseStream>, Status> {
        let mut stream = request.into_inner();
        let (response_sender, responses) = mpsc::channel(1);
        let entered = self.handshake(&mut stream).await;
        let kind = match &entered {
            Ok(_) => from_receiver::Kind::Welcome(proto::Welcome {
                cluster: self.listener.options.cluster.clone(),
                receiver: self.listener.me.0,
            }),
            Err(refusal) => from_receiver::Kind::Refusal(refusal.clone()),
        };
        let _ = response_sender.try_send(Ok(FromReceiver { kind: Some(kind) }));
        if let Ok((hello, number, end)) = entered {
            self.handshake_done.store(true, Ordering::Relaxed);
            let listener = Arc::clone(&self.listener);
            tokio::spawn(async move {
                let from = MemberId(hello.sender);
                let member_address = MemberAddress {
                    name: hello.name,
                    address: hello.address,
                };
                let name = member_address.name.clone();
                tokio::select! {
                    () = end.cancelled() => tracing::debug!(%from, name, "a newer connection replaced this one"),
                    received = listener.receive(from, member_address, stream) => if let Err(status) = received {
                        tracing::info!(%from, name, "a peer's message stream failed: {}", status.message());
                        let _ = response_sender.try_send(Err(status));
                    },
                }
                listener.unregister(from, number);
            });
        }
        Ok(Response::new(ReceiverStream::new(responses)))
    }
}
