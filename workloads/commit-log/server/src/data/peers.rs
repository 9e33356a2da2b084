//! The broker's tasks for its connections to other brokers.

use std::cell::RefCell;
use std::rc::Rc;

use quorate_member_runtime::bus::Bus;
use quorate_member_runtime::link::LinkLimits;
use tokio::task::spawn_local;

use super::shard::Shard;
use super::transport::{ClusterTransport, Transport};
use crate::cluster::ClusterLinks;

/// The message size limit. It covers a replica fetch response and the largest batch.
const MAX_MESSAGE_BYTES: usize = 256 << 20;
/// Limit on incoming broker connections, including dead ones that are not closed yet.
const MAX_CONNECTIONS: usize = 512;

/// Starts the inter-broker connections of this broker. Each queues up to `max_queued_bytes`.
pub fn connect(
    shard: &Rc<RefCell<Shard>>,
    links: ClusterLinks,
    broker_id: i32,
    max_queued_bytes: usize,
) {
    let ClusterLinks {
        peers,
        prefix,
        listener,
        controller,
        mut from_controller,
    } = links;
    // Lost messages need no handling, because the protocol resends.
    let limits = LinkLimits::stream(max_queued_bytes);
    let bus = Bus::new(peers, limits);
    let receiver = Rc::clone(shard);
    bus.listen(
        listener,
        MAX_CONNECTIONS,
        MAX_MESSAGE_BYTES,
        move |message| receiver.borrow_mut().receive(message),
    );
    shard.borrow_mut().transport = Some(Transport::Cluster(Box::new(ClusterTransport {
        broker_id,
        prefix,
        bus,
        spans: Default::default(),
        controller,
    })));
    let shard = Rc::clone(shard);
    spawn_local(async move {
        while let Some((to, message)) = from_controller.recv().await {
            shard.borrow_mut().send_message(to, message);
        }
    });
}
