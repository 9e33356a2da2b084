//! The data thread's tasks for inter-broker connections.

use std::cell::RefCell;
use std::io;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use quorate_node::bus::{Bus, listen};
use quorate_node::conn::{ClientAuth, Conn};
use quorate_node::tls::Tls;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, mpsc};
use tokio::task::spawn_local;

use super::shard::Shard;
use super::transport::{ClusterTransport, Transport};
use crate::cluster::ClusterLinks;

/// The message size limit. It covers a replica fetch response and the largest batch.
const MAX_MESSAGE_BYTES: usize = 256 << 20;
/// Limit on incoming broker connections, including dead ones that are not closed yet.
const MAX_CONNECTIONS: usize = 512;
/// The delay after a failed accept.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Starts the inter-broker connections of this broker.
pub fn connect(
    shard: &Rc<RefCell<Shard>>,
    links: ClusterLinks,
    broker_id: i32,
    tls: Option<Arc<Tls>>,
) {
    let ClusterLinks {
        peers,
        prefix,
        listener,
        controller,
        mut from_controller,
    } = links;
    // Lost messages need no handling, because the protocol resends.
    let (lost, _) = mpsc::unbounded_channel();
    let cluster = Arc::clone(&peers.cluster);
    shard.borrow_mut().transport = Some(Transport::Cluster(ClusterTransport {
        broker_id,
        prefix,
        bus: Bus::new(peers, lost),
        controller,
    }));
    spawn_local(accept(Rc::clone(shard), listener, cluster, tls));
    let shard = Rc::clone(shard);
    spawn_local(async move {
        while let Some((to, message)) = from_controller.recv().await {
            shard.borrow_mut().send_message(to, message);
        }
    });
}

async fn accept(
    shard: Rc<RefCell<Shard>>,
    listener: TcpListener,
    cluster: Arc<str>,
    tls: Option<Arc<Tls>>,
) {
    let open = Arc::new(Semaphore::new(MAX_CONNECTIONS));
    loop {
        match listener.accept().await {
            Ok((stream, from)) => {
                let Ok(permit) = Arc::clone(&open).try_acquire_owned() else {
                    tracing::warn!(%from, "refused a broker connection: too many are open");
                    continue;
                };
                let receiving =
                    receive(Rc::clone(&shard), stream, Arc::clone(&cluster), tls.clone());
                spawn_local(async move {
                    if let Err(error) = receiving.await {
                        tracing::debug!(%error, "a broker connection closed");
                    }
                    drop(permit);
                });
            }
            Err(error) => {
                tracing::warn!(%error, "cannot accept broker connections");
                tokio::time::sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

async fn receive(
    shard: Rc<RefCell<Shard>>,
    stream: TcpStream,
    cluster: Arc<str>,
    tls: Option<Arc<Tls>>,
) -> io::Result<()> {
    let _ = stream.set_nodelay(true);
    let conn = Conn::accept(stream, tls.as_ref(), ClientAuth::Required).await?;
    listen(conn, &cluster, MAX_MESSAGE_BYTES, |message| {
        shard.borrow_mut().receive(message)
    })
    .await
}
