//! Carries the node's messages: one outbound link per peer, and a listener that feeds the driver.

use std::collections::HashMap;
use std::future::{pending, ready};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_kv_store_core::node::{Input, MAX_MESSAGE_BYTES};
use quorate_member_runtime::bus::read_all;
use quorate_member_runtime::link::{Link, LinkLimits};
use quorate_member_runtime::peer::PeerConfig;
use quorate_multi_raft::EventLoop;
use quorate_raft::MemberAddress;
use quorate_server_base::resolve::split;
use tokio::net::TcpListener;
use tokio::sync::Semaphore;

use crate::handle::{Event, Handle};

/// Short, so that the next attempt starts soon after a partition ends.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// The bytes queued per peer. Beyond them messages are dropped, and the node sends them again.
const LINK_LIMITS: LinkLimits = LinkLimits::messages(64 << 20);
/// The received bytes that may wait for the driver. Beyond them TCP slows the peers down.
const MAX_INBOUND_BYTES: usize = 2 * MAX_MESSAGE_BYTES;

pub struct Transport {
    runtime: tokio::runtime::Handle,
    config: PeerConfig,
    node: Handle,
    /// By the peer's Raft address.
    links: HashMap<String, Link>,
}

impl Transport {
    /// Starts the listener. Links are opened on demand.
    pub fn start(
        event_loop: &EventLoop,
        config: PeerConfig,
        listener: TcpListener,
        max_connections: usize,
        node: Handle,
    ) -> io::Result<Self> {
        let transport = Self {
            runtime: event_loop.handle().clone(),
            config: config.clone(),
            node: node.clone(),
            links: HashMap::new(),
        };
        let budget = Arc::new(Semaphore::new(MAX_INBOUND_BYTES));
        let acceptor = config.acceptor(event_loop.register(listener)?, max_connections);
        event_loop
            .handle()
            .spawn(acceptor.run(pending(), move |incoming| {
                let (node, budget) = (node.clone(), Arc::clone(&budget));
                read_all(
                    config.clone(),
                    incoming,
                    MAX_MESSAGE_BYTES,
                    move |message| deliver(node.clone(), Arc::clone(&budget), message),
                )
            }));
        Ok(transport)
    }

    /// Queues a message. It is lost if the peer is unreachable or does not keep up.
    pub fn send(&mut self, to: MemberAddress, message: Bytes) {
        let link = self.links.entry(to.address).or_insert_with_key(|address| {
            let host = split(address).map_or(address.as_str(), |(host, _)| host);
            let node = self.node.clone();
            let on_failure = move || {
                node.input(Input::Unreachable(to.name.clone()));
                ready(())
            };
            let _entered = self.runtime.enter();
            Link::spawn(
                self.config.clone(),
                format!("{host}:{}", self.config.port),
                LINK_LIMITS,
                on_failure,
            )
        });
        link.send(message);
    }
}

async fn deliver(node: Handle, budget: Arc<Semaphore>, message: Bytes) -> io::Result<()> {
    let permit = budget
        .acquire_many_owned((message.len() + size_of::<Event>()) as u32)
        .await;
    node.send(Event::Message(message, permit.map_err(io::Error::other)?));
    Ok(())
}
