//! The cluster bus thread, which keeps leases independent of long commands on the data thread. It reads all inbound connections,
//! carries the messages to and from controllers, and renews the lease of a busy primary.
//!
//! The data thread sends replication and pub/sub messages on connections of its own, so their backpressure delays no renewal.

use std::io;

use bytes::Bytes;
use quorate_cache_core::cluster::control::Event;
use quorate_cache_core::cluster::{
    ControllerRequest, Envelope, Keepalive, MAX_FRAME, Message, Name, Role,
};
use quorate_member_runtime::bus::{Bus, read_all};
use quorate_member_runtime::link::LinkLimits;
use quorate_member_runtime::metadata::QUEUE_CAPACITY;
use quorate_server_base::required_task::required;
use quorate_wire::cache::MAX_MEMBERS;
use tokio::runtime::{Builder, LocalOptions};
use tokio::sync::mpsc;
use tokio::task::spawn_local;

use super::ClusterContext;
use crate::KIND;

/// Four per member: one from each of its threads, and stale ones from its previous process.
const MAX_CONNECTIONS: usize = 4 * MAX_MEMBERS;
/// Small, because a message may hold a whole value. Further ones wait in their sockets.
const DATA_QUEUE_CAPACITY: usize = 4;

/// The data thread's ends of the queues. The bus thread exits when `requests` is dropped.
pub struct BusQueues {
    /// The node's requests, each with the controller's name.
    pub requests: mpsc::Sender<(Name, ControllerRequest)>,
    /// Messages from controllers.
    pub responses: mpsc::Receiver<Envelope>,
    /// Messages from other nodes.
    pub data: mpsc::Receiver<Envelope>,
}

/// Passes messages to their recipients in this process.
#[derive(Clone)]
struct Router {
    controller: mpsc::Sender<Event>,
    responses: mpsc::Sender<Envelope>,
    data: mpsc::Sender<Envelope>,
}

impl Router {
    async fn receive(self, message: Bytes) -> io::Result<()> {
        self.deliver(Envelope::decode(message).map_err(io::Error::other)?)
            .await;
        Ok(())
    }

    /// Requests and responses never wait. If their queue is full they are dropped, and the node retries.
    async fn deliver(&self, envelope: Envelope) {
        match envelope.message {
            Message::Request(request) => drop(
                self.controller
                    .try_send(Event::Request(envelope.from, request)),
            ),
            Message::Response(_) => drop(self.responses.try_send(envelope)),
            _ => drop(self.data.send(envelope).await),
        }
    }
}

/// Starts the thread. If it fails, its queues close.
pub fn start(context: ClusterContext) -> io::Result<BusQueues> {
    let (requests, outbound) = mpsc::channel(QUEUE_CAPACITY);
    let (response_sender, responses) = mpsc::channel(QUEUE_CAPACITY);
    let (data_sender, data) = mpsc::channel(DATA_QUEUE_CAPACITY);
    let router = Router {
        controller: context.requests.clone(),
        responses: response_sender,
        data: data_sender,
    };
    std::thread::Builder::new().name("bus".into()).spawn(
        move || match Builder::new_current_thread()
            .enable_all()
            .build_local(LocalOptions::default())
        {
            Ok(runtime) => {
                runtime.block_on(required("cluster bus", run(context, router, outbound)))
            }
            Err(error) => tracing::error!(%error, "cannot start the cluster bus thread"),
        },
    )?;
    Ok(BusQueues {
        requests,
        responses,
        data,
    })
}

async fn run(
    context: ClusterContext,
    router: Router,
    mut requests: mpsc::Receiver<(Name, ControllerRequest)>,
) {
    let ClusterContext {
        id,
        settings,
        clock,
        heartbeat,
        peer_config,
        listener,
        mut responses,
        node_status,
        ..
    } = context;
    // Only replication reacts to a broken connection.
    let mut bus = Bus::new(peer_config.clone(), LinkLimits::STREAM);
    let (acceptor, inbound) = (
        peer_config.acceptor(listener, MAX_CONNECTIONS),
        router.clone(),
    );
    spawn_local(acceptor.run_local(std::future::pending(), move |incoming| {
        let router = inbound.clone();
        read_all(peer_config.clone(), incoming, MAX_FRAME, move |message| {
            router.clone().receive(message)
        })
    }));
    let mut send = async |to: Name, message: Message| {
        let envelope = Envelope {
            from: id.clone(),
            message,
        };
        if to == id.name {
            router.deliver(envelope).await;
        } else {
            bus.send(&to, envelope.encode());
        }
    };
    // A blocked replica stays silent, so that it is not promoted.
    let is_primary = || {
        let status = node_status.borrow();
        matches!(status.role, Role::Primary { .. }) && status.fatal.is_none()
    };
    let mut keepalive = Keepalive::new(&settings, KIND.stalled_after);
    loop {
        tokio::select! {
            request = requests.recv() => {
                let Some((to, request)) = request else { return };
                keepalive.on_request(&request, clock.now());
                send(to, Message::Request(request)).await;
            }
            Some((to, message)) = responses.recv() => send(to, message).await,
            () = tokio::time::sleep(keepalive.deadline().saturating_sub(clock.now())) => {
                keepalive.on_progress(clock.now().saturating_sub(heartbeat.age()));
                if let Some(renewal) = keepalive.tick(clock.now()).filter(|_| is_primary()) {
                    for voter in &settings.group {
                        send(voter.clone(), Message::Request(renewal.clone())).await;
                    }
                }
            }
        }
    }
}
