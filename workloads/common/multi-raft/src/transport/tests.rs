//! Tests the Raft transport's senders and listeners over loopback, without running Raft.

mod certificates;

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use hyper::server::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::service::TowerToHyperService;
use quorate_multi_raft_core::{Config, Input, PeerBody, PeerMessage, Refused, Reply};
use quorate_raft::{MemberAddress, MemberId};
use quorate_server_base::metrics::Registry;
use quorate_server_base::resolve::Resolver;
use quorate_server_base::tls::Tls;
use quorate_server_base::trace::TraceContext;
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status, Streaming};

use super::listener::{Delivery, PeerListener};
use super::outbox::Outgoing;
use super::peers::Peers;
use super::proto::peer_server::{Peer, PeerServer};
use super::proto::{FromReceiver, FromSender, Welcome, from_receiver, from_sender};
use crate::events::{Admission, Event, Events};
use crate::metrics::Metrics;
use crate::options::{Options, TransportLimits};

/// Long enough for a heavily loaded machine.
const TIMEOUT: Duration = Duration::from_secs(20);

/// One member's transport.
struct Endpoint {
    me: MemberId,
    member_address: MemberAddress,
    options: Arc<Options>,
    peers: Peers,
    inputs: mpsc::UnboundedReceiver<Input>,
    deliveries: mpsc::Receiver<Delivery>,
    registry: Registry,
    stop: CancellationToken,
    _tasks: tokio::task::JoinSet<()>,
}

/// Per-test settings of an endpoint.
#[derive(Clone)]
struct Setup {
    cluster: &'static str,
    ip: &'static str,
    at: Option<SocketAddr>,
    tls: Option<Arc<Tls>>,
    resolver: Arc<Resolver>,
    removed: Option<MemberId>,
    max_frame_bytes: usize,
}

impl Default for Setup {
    fn default() -> Self {
        Self {
            cluster: "c-1",
            ip: "127.0.0.1",
            at: None,
            tls: None,
            resolver: Arc::default(),
            removed: None,
            max_frame_bytes: TransportLimits::default().max_frame_bytes,
        }
    }
}

impl Endpoint {
    async fn open(id: u64, setup: Setup) -> Self {
        let ip: IpAddr = setup.ip.parse().unwrap();
        let listener = TcpListener::bind(setup.at.unwrap_or(SocketAddr::new(ip, 0)))
            .await
            .unwrap();
        let member_address = MemberAddress {
            name: format!("m-{id}"),
            address: listener.local_addr().unwrap().to_string(),
        };
        let core = Config {
            election_timeout: Duration::from_millis(600),
            ..Config::new(member_address.clone(), id)
        };
        let mut options = Options::new(setup.cluster, core, ip);
        options.tls = setup.tls;
        options.resolver = setup.resolver;
        options.transport.max_frame_bytes = setup.max_frame_bytes;
        let options = Arc::new(options);
        let registry = Registry::new();
        let metrics = Arc::new(Metrics::new(&registry).unwrap());
        let (events, mut incoming) = mpsc::unbounded_channel();
        let (events, me) = (Events(events), MemberId(id));
        let (delivered, deliveries) = mpsc::channel(8);
        let (inputs_sender, inputs) = mpsc::unbounded_channel();
        let stop = CancellationToken::new();
        let peer_listener = Arc::new(PeerListener {
            options: Arc::clone(&options),
            me,
            events: events.clone(),
            deliveries: delivered,
            metrics: Arc::clone(&metrics),
            calls: Default::default(),
        });
        let mut tasks = tokio::task::JoinSet::new();
        tasks.spawn(peer_listener.serve(listener, stop.clone()));
        tasks.spawn(async move {
            while let Some(event) = incoming.recv().await {
                match event {
                    Event::Hello { from, response, .. } if setup.removed == Some(from) => {
                        response.send(Admission::Removed(vec![3, 4])).unwrap();
                    }
                    Event::Hello { response, .. } => response.send(Admission::Accepted).unwrap(),
                    Event::Input(input) => drop(inputs_sender.send(input)),
                    other => panic!("{other:?}"),
                }
            }
        });
        let peers = Peers::new(Arc::clone(&options), me, events, metrics);
        Self {
            me,
            member_address,
            options,
            peers,
            inputs,
            deliveries,
            registry,
            stop,
            _tasks: tasks,
        }
    }

    fn send(&mut self, to: &Endpoint, text: &str) {
        self.send_as(to.me, to.member_address.clone(), text, None);
    }

    fn send_as(
        &mut self,
        to: MemberId,
        member_address: MemberAddress,
        text: &str,
        trace: Option<TraceContext>,
    ) {
        let body = PeerBody::Forward {
            term: 1,
            id: 1,
            command: Bytes::copy_from_slice(text.as_bytes()),
        };
        self.peers.send(
            to,
            member_address,
            Outgoing {
                message: PeerMessage {
                    group: 7,
                    body,
                    health: None,
                },
                trace,
            },
        );
    }

    /// Sends until something arrives: what is sent while there is no connection is dropped.
    async fn send_until(&mut self, to: &mut Endpoint, text: &str) {
        timeout(TIMEOUT, async {
            loop {
                self.send_as(to.me, to.member_address.clone(), text, None);
                tokio::select! {
                    delivery = to.deliveries.recv() => if delivery.is_some_and(|delivery| delivery.from == self.me) { break },
                    () = sleep(Duration::from_millis(50)) => {}
                }
            }
        })
        .await
        .unwrap();
    }

    async fn delivery(&mut self) -> Delivery {
        timeout(TIMEOUT, self.deliveries.recv())
            .await
            .unwrap()
            .unwrap()
    }

    async fn input(&mut self, wanted: impl Fn(&Input) -> bool) -> Input {
        timeout(TIMEOUT, async {
            loop {
                let input = self.inputs.recv().await.unwrap();
                if wanted(&input) {
                    return input;
                }
            }
        })
        .await
        .unwrap()
    }

    async fn unreachable(&mut self, peer: MemberId) {
        self.input(|input| matches!(input, Input::Unreachable(id) if *id == peer))
            .await;
    }

    /// Waits for the report of unsent messages, and asserts that no connection is reported as broken before it.
    async fn dropped(&mut self, peer: MemberId) {
        let is_report = |input: &Input| matches!(input, Input::Dropped(id) | Input::Unreachable(id) if *id == peer);
        let report = self.input(is_report).await;
        assert!(matches!(report, Input::Dropped(_)), "{report:?}");
    }

    /// Asserts that nothing is delivered for 300 ms.
    async fn assert_nothing_received(&mut self) {
        let quiet = timeout(Duration::from_millis(300), self.deliveries.recv()).await;
        assert!(quiet.is_err(), "{quiet:?}");
    }

    fn connections(&self) -> f64 {
        let families = self.registry.gather();
        let family = families
            .iter()
            .find(|family| family.name() == "quorate_group_peer_connections_total")
            .unwrap();
        family.get_metric()[0].get_counter().get_value()
    }
}

fn texts(delivery: &Delivery) -> Vec<String> {
    let text = |message: &PeerMessage| match &message.body {
        PeerBody::Forward { command, .. } => String::from_utf8_lossy(command).into_owned(),
        other => panic!("{other:?}"),
    };
    delivery
        .messages
        .iter()
        .map(|(message, _)| text(message))
        .collect()
}

#[tokio::test]
async fn messages_come_in_order_over_one_connection_with_sender_and_trace() {
    let (mut a, mut b) = (
        Endpoint::open(1, Setup::default()).await,
        Endpoint::open(2, Setup::default()).await,
    );
    let trace = TraceContext::root();
    a.send_as(b.me, b.member_address.clone(), "0", Some(trace));
    (1..100).for_each(|number| a.send(&b, &number.to_string()));
    let mut got = Vec::new();
    let mut traces = Vec::new();
    while got.len() < 100 {
        let delivery = b.delivery().await;
        assert_eq!(
            (delivery.from, &delivery.member_address),
            (a.me, &a.member_address)
        );
        got.extend(texts(&delivery));
        traces.extend(delivery.messages.iter().filter_map(|(_, trace)| *trace));
    }
    assert_eq!(
        got,
        (0..100)
            .map(|number| number.to_string())
            .collect::<Vec<_>>()
    );
    assert_eq!(traces, [trace]);
    b.send_until(&mut a, "the other way").await;
    assert_eq!((a.connections(), b.connections()), (1.0, 1.0));
}

#[tokio::test]
async fn large_messages_pass_and_too_large_ones_never_leave() {
    let (mut a, mut b) = (
        Endpoint::open(1, Setup::default()).await,
        Endpoint::open(2, Setup::default()).await,
    );
    let largest = "x".repeat(a.options.transport.max_message_bytes() - 200);
    a.send(&b, &largest);
    assert_eq!(texts(&b.delivery().await)[0].len(), largest.len());
    a.send(&b, &"x".repeat(a.options.transport.max_message_bytes()));
    a.dropped(b.me).await;
    a.send_until(&mut b, "the connection stands").await;
    assert_eq!(a.connections(), 1.0);
}

#[tokio::test]
async fn receiver_enforces_its_own_frame_limit() {
    let small = Setup {
        max_frame_bytes: 1 << 20,
        ..Setup::default()
    };
    let mut a = Endpoint::open(1, Setup::default()).await;
    let mut b = Endpoint::open(2, small).await;
    a.send_until(&mut b, "the connection stands").await;
    a.send(&b, &"x".repeat(2 << 20));
    a.unreachable(b.me).await;
    b.assert_nothing_received().await;
    a.send_until(&mut b, "and comes back").await;
    assert_eq!(a.connections(), 2.0);
}

#[tokio::test]
async fn a_hello_that_is_too_large_is_not_read() {
    // Both belong to the same cluster, so only the size is wrong.
    let oversized = Setup {
        cluster: "x".repeat(8 << 10).leak(),
        ..Setup::default()
    };
    let mut a = Endpoint::open(1, oversized.clone()).await;
    let mut b = Endpoint::open(2, oversized).await;
    a.send(&b, "never");
    a.dropped(b.me).await;
    b.assert_nothing_received().await;
}

#[tokio::test]
async fn a_peer_that_comes_back_is_found_again() {
    let (mut a, mut b) = (
        Endpoint::open(1, Setup::default()).await,
        Endpoint::open(2, Setup::default()).await,
    );
    a.send_until(&mut b, "before").await;
    let at = Some(b.member_address.address.parse().unwrap());
    b.stop.cancel();
    drop(b);
    a.unreachable(MemberId(2)).await;
    let mut b = Endpoint::open(
        2,
        Setup {
            at,
            ..Setup::default()
        },
    )
    .await;
    a.send_until(&mut b, "after").await;
}

#[tokio::test]
async fn a_silent_peer_is_noticed() {
    let mut a = Endpoint::open(1, Setup::default()).await;
    // It accepts, and then says nothing, as a stopped process does.
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let member_address = MemberAddress {
        name: "m-2".into(),
        address: silent.local_addr().unwrap().to_string(),
    };
    a.send_as(MemberId(2), member_address, "x", None);
    let begun = std::time::Instant::now();
    a.dropped(MemberId(2)).await;
    assert!(
        begun.elapsed() < Duration::from_secs(5),
        "{:?}",
        begun.elapsed()
    );
}

#[tokio::test]
async fn a_command_that_never_left_is_refused_and_not_unknown() {
    let mut a = Endpoint::open(1, Setup::default()).await;
    let gone = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let member_address = MemberAddress {
        name: "m-2".into(),
        address: gone.local_addr().unwrap().to_string(),
    };
    drop(gone);
    let reply = Reply::Refused(Refused::NoLeader { hint: None });
    let body = PeerBody::ForwardReply { id: 1, reply };
    let refusal = PeerMessage {
        group: 7,
        body,
        health: None,
    };
    // The first message waits for a connection that fails. The second may find the outbox closed.
    a.send_as(MemberId(2), member_address.clone(), "x", None);
    let first = a.input(|_| true).await;
    assert!(
        matches!(&first, Input::Peer { from: MemberId(2), message, .. } if *message == refusal),
        "the refusal must precede the Dropped input: {first:?}"
    );
    a.dropped(MemberId(2)).await;
    a.send_as(MemberId(2), member_address, "x", None);
    a.input(|input| matches!(input, Input::Peer { message, .. } if *message == refusal))
        .await;
    a.dropped(MemberId(2)).await;
}

/// A faulty receiver that admits every sender.
struct Lenient {
    cluster: &'static str,
    receiver: u64,
    got: mpsc::UnboundedSender<FromSender>,
}

#[tonic::async_trait]
impl Peer for Lenient {
    type DeliverStream = ReceiverStream<Result<FromReceiver, Status>>;

    async fn deliver(
        &self,
        request: Request<Streaming<FromSender>>,
    ) -> Result<Response<Self::DeliverStream>, Status> {
        let welcome = Welcome {
            cluster: self.cluster.into(),
            receiver: self.receiver,
        };
        let (response, responses) = mpsc::channel(1);
        let kind = Some(from_receiver::Kind::Welcome(welcome));
        response.try_send(Ok(FromReceiver { kind })).unwrap();
        let (got, mut stream) = (self.got.clone(), request.into_inner());
        tokio::spawn(async move {
            while let Ok(Some(item)) = stream.message().await {
                let _ = got.send(item);
            }
            drop(response);
        });
        Ok(Response::new(ReceiverStream::new(responses)))
    }
}

#[tokio::test]
async fn the_sender_too_refuses_another_cluster_and_another_identity() {
    for (cluster, receiver, right) in [("c-1", 2, true), ("c-2", 2, false), ("c-1", 3, false)] {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let member_address = MemberAddress {
            name: "m-2".into(),
            address: listener.local_addr().unwrap().to_string(),
        };
        let (got, mut received) = mpsc::unbounded_channel();
        let mut tasks = tokio::task::JoinSet::new();
        tasks.spawn(async move {
            loop {
                let (tcp, _) = listener.accept().await.unwrap();
                let service = PeerServer::new(Lenient {
                    cluster,
                    receiver,
                    got: got.clone(),
                });
                let connection = http2::Builder::new(TokioExecutor::new())
                    .serve_connection(TokioIo::new(tcp), TowerToHyperService::new(service));
                tokio::spawn(connection);
            }
        });
        let mut a = Endpoint::open(1, Setup::default()).await;
        a.send_as(MemberId(2), member_address, "x", None);
        if !right {
            a.dropped(MemberId(2)).await;
        }
        let hello = timeout(TIMEOUT, received.recv()).await.unwrap().unwrap();
        assert!(matches!(hello.kind, Some(from_sender::Kind::Hello(_))));
        let next = if right {
            timeout(TIMEOUT, received.recv()).await.unwrap()
        } else {
            received.try_recv().ok()
        };
        let frame = next.is_some_and(|item| matches!(item.kind, Some(from_sender::Kind::Frame(_))));
        assert_eq!(frame, right, "{cluster} {receiver}");
    }
}

#[tokio::test]
async fn a_member_of_another_cluster_is_refused() {
    let mut a = Endpoint::open(1, Setup::default()).await;
    let mut b = Endpoint::open(
        2,
        Setup {
            cluster: "c-2",
            ..Setup::default()
        },
    )
    .await;
    a.send(&b, "x");
    a.dropped(b.me).await;
    b.assert_nothing_received().await;
}

#[tokio::test]
async fn another_identity_at_a_known_address_is_refused() {
    let (mut a, mut b) = (
        Endpoint::open(1, Setup::default()).await,
        Endpoint::open(3, Setup::default()).await,
    );
    // Member 2 was at this address. Its disk was replaced, and the new identity is 3.
    a.send_as(MemberId(2), b.member_address.clone(), "x", None);
    a.dropped(MemberId(2)).await;
    b.assert_nothing_received().await;
    a.send_until(&mut b, "under its new identity it is welcome")
        .await;
}

#[tokio::test]
async fn removed_sender_is_notified_for_each_group() {
    let mut a = Endpoint::open(1, Setup::default()).await;
    let mut b = Endpoint::open(
        2,
        Setup {
            removed: Some(a.me),
            ..Setup::default()
        },
    )
    .await;
    a.send(&b, "x");
    for wanted in [3, 4] {
        let incoming = |input: &Input| matches!(input, Input::Peer { message, .. } if message.body == PeerBody::RemovalNotice);
        let input = a.input(incoming).await;
        let Input::Peer { from, message, .. } = input else {
            panic!("{input:?}")
        };
        assert_eq!(
            (from, message),
            (
                b.me,
                PeerMessage {
                    group: wanted,
                    body: PeerBody::RemovalNotice,
                    health: None,
                }
            )
        );
    }
    b.assert_nothing_received().await;
}

#[tokio::test]
async fn newer_call_replaces_older_call_of_the_same_sender() {
    let (mut old, mut b) = (
        Endpoint::open(1, Setup::default()).await,
        Endpoint::open(2, Setup::default()).await,
    );
    old.send_until(&mut b, "old").await;
    // The same identity connects again: its old process is gone, though its connection may linger.
    let mut new = Endpoint::open(1, Setup::default()).await;
    new.send_until(&mut b, "new").await;
    old.unreachable(b.me).await;
}

#[tokio::test]
async fn non_grpc_clients_are_disconnected() {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    let mut b = Endpoint::open(2, Setup::default()).await;
    let mut unknown_client = tokio::net::TcpStream::connect(&b.member_address.address)
        .await
        .unwrap();
    unknown_client
        .write_all(b"GET / HTTP/1.1\r\nHost: x\r\n\r\n")
        .await
        .unwrap();
    let mut response = Vec::new();
    let _ = timeout(TIMEOUT, unknown_client.read_to_end(&mut response))
        .await
        .unwrap();
    b.assert_nothing_received().await;
}

#[tokio::test]
async fn connections_leave_from_the_bind_address() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let member_address = MemberAddress {
        name: "m-2".into(),
        address: listener.local_addr().unwrap().to_string(),
    };
    let mut a = Endpoint::open(
        1,
        Setup {
            ip: "127.7.6.5",
            ..Setup::default()
        },
    )
    .await;
    a.send_as(MemberId(2), member_address, "x", None);
    let (_, from) = timeout(TIMEOUT, listener.accept()).await.unwrap().unwrap();
    assert_eq!(from.ip(), "127.7.6.5".parse::<IpAddr>().unwrap());
}

#[tokio::test]
async fn a_peer_that_moves_is_found_under_its_name() {
    let dir = tempfile::tempdir().unwrap();
    let hosts = dir.path().join("hosts");
    std::fs::write(&hosts, "127.3.0.1 b.peers.test\n").unwrap();
    let resolver = Arc::new(Resolver::new(Some(hosts.clone())));
    let mut a = Endpoint::open(
        1,
        Setup {
            resolver,
            ..Setup::default()
        },
    )
    .await;
    let mut b = Endpoint::open(
        2,
        Setup {
            ip: "127.3.0.1",
            ..Setup::default()
        },
    )
    .await;
    let port = b
        .member_address
        .address
        .parse::<SocketAddr>()
        .unwrap()
        .port();
    b.member_address.address = format!("b.peers.test:{port}");
    a.send_until(&mut b, "here").await;
    drop(b);
    let at = Some(SocketAddr::new("127.3.0.2".parse().unwrap(), port));
    let mut b = Endpoint::open(
        2,
        Setup {
            ip: "127.3.0.2",
            at,
            ..Setup::default()
        },
    )
    .await;
    b.member_address.address = format!("b.peers.test:{port}");
    std::fs::write(&hosts, "127.3.0.2 b.peers.test # it moved\n").unwrap();
    a.send_until(&mut b, "there").await;
}
