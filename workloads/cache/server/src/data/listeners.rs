//! Accepts Redis clients: on the client port, and in mode Replicated also on the Sentinel port.

use std::cell::RefCell;
use std::io;
use std::net::{SocketAddr, TcpListener as StdListener};
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use quorate_member_runtime::{Acceptor, Incoming};
use quorate_server_base::accept::record_over_limit;
use quorate_server_base::conn::{self, ClientAuth, Conn};
use quorate_server_base::tls::Tls;
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpStream};

use super::connection::Connection;
use super::external_memory::IDLE_CONNECTION_BYTES;
use super::now;
use super::server::Server;
use crate::cluster::forwarder::{Forwarder, into_tcp};

/// The TCP keepalive time, as in Redis.
const KEEPALIVE: Duration = Duration::from_secs(300);
const TOO_MANY_CLIENTS: &str = "-ERR max number of clients reached\r\n";
const NO_PRIMARY: &str = "-LOADING No primary can be reached\r\n";

type Shared = Rc<RefCell<Server>>;
/// It is boxed, so that an established connection does not keep its memory.
type Handshake = Pin<Box<dyn Future<Output = io::Result<Conn>>>>;

/// A connection before its TLS handshake.
struct Accepted {
    from: SocketAddr,
    to: io::Result<SocketAddr>,
    is_over_limit: bool,
    handshake: Handshake,
}

impl From<Incoming> for Accepted {
    fn from(incoming: Incoming) -> Self {
        Self {
            from: incoming.from,
            to: incoming.local_addr(),
            is_over_limit: incoming.is_over_limit,
            handshake: Box::pin(incoming.handshake()),
        }
    }
}

/// Serves clients until `shutdown` completes and their pending requests are answered.
pub async fn run(
    server: &Shared,
    client: TcpListener,
    forwarding: Option<(StdListener, Forwarder)>,
    tls: Option<Arc<Tls>>,
    shutdown: impl Future<Output = ()>,
) -> io::Result<()> {
    let serve_here = |incoming: Incoming| serve(Rc::clone(server), incoming.into());
    let connections = if let Some((sentinel, forwarder)) = forwarding {
        let sentinel = acceptor(
            server,
            "sentinel",
            TcpListener::from_std(sentinel)?,
            tls.clone(),
        );
        let client = acceptor(server, "client", client, None);
        let forward = |incoming: Incoming| {
            serve_on_primary(
                Rc::clone(server),
                incoming.into(),
                forwarder.clone(),
                tls.clone(),
            )
        };
        let shutdown = async {
            shutdown.await;
            forwarder.stop.cancel();
        };
        let (own, forwarded) = tokio::join!(
            sentinel.run_local(shutdown, serve_here),
            client.run_local(forwarder.stop.cancelled(), forward),
        );
        vec![own, forwarded]
    } else {
        let client = acceptor(server, "client", client, tls);
        vec![client.run_local(shutdown, serve_here).await]
    };
    // The drain must not wait for the end of a pause.
    server.borrow_mut().engine.unpause();
    server.borrow_mut().clients.close_all();
    for tasks in connections {
        tasks.wait().await;
    }
    Ok(())
}

fn acceptor(
    server: &Shared,
    name: &'static str,
    listener: TcpListener,
    tls: Option<Arc<Tls>>,
) -> Acceptor {
    let server = server.borrow();
    let refused = server.metrics.refused.clone();
    Acceptor {
        serves_overflow: true,
        connection_bytes: IDLE_CONNECTION_BYTES,
        keepalive: Some(KEEPALIVE),
        on_over_limit: Some(Box::new(move || refused.inc())),
        ..Acceptor::new(name, listener, tls, server.limits.clients)
    }
}

/// Serves a connection here if this member is the primary, and forwards it otherwise.
async fn serve_on_primary(
    server: Shared,
    accepted: Accepted,
    forwarder: Forwarder,
    tls: Option<Arc<Tls>>,
) -> io::Result<()> {
    let stream = into_tcp(accepted.handshake.await?);
    if accepted.is_over_limit {
        return refuse(handshake(stream, tls), TOO_MANY_CLIENTS).await;
    }
    match Box::pin(forwarder.connect()).await {
        Ok(Some(upstream)) => forwarder.relay(stream, upstream).await,
        Ok(None) => {
            let handshake = handshake(stream, tls);
            serve(
                server,
                Accepted {
                    handshake,
                    ..accepted
                },
            )
            .await
        }
        Err(error) if error.kind() == io::ErrorKind::TimedOut => {
            server.borrow().metrics.count_error(NO_PRIMARY.as_bytes());
            refuse(handshake(stream, tls), NO_PRIMARY).await
        }
        Err(error) => Err(error),
    }
}

fn handshake(stream: TcpStream, tls: Option<Arc<Tls>>) -> Handshake {
    Box::pin(async move {
        let conn = conn::accept(stream, tls.as_ref(), ClientAuth::Disabled).await;
        conn.inspect_err(
            |error| tracing::info!(listener = "client", %error, "a TLS handshake failed"),
        )
    })
}

async fn refuse(handshake: Handshake, error: &str) -> io::Result<()> {
    let mut conn = handshake.await?;
    conn.write_all(error.as_bytes()).await?;
    conn.shutdown().await
}

async fn serve(server: Shared, accepted: Accepted) -> io::Result<()> {
    if accepted.is_over_limit {
        return refuse(accepted.handshake, TOO_MANY_CLIENTS).await;
    }
    // Two listeners share the limit.
    if server.borrow().clients.len() >= server.borrow().limits.clients {
        server.borrow().metrics.refused.inc();
        record_over_limit("client", server.borrow().limits.clients);
        return refuse(accepted.handshake, TOO_MANY_CLIENTS).await;
    }
    // The client is added first, so that its memory is accounted for during the handshake.
    let to = accepted.to.unwrap_or(server.borrow().address);
    let client = server.borrow_mut().clients.add(accepted.from, to, now());
    server
        .borrow_mut()
        .engine
        .connect(&mut client.session.borrow_mut());
    let served = match accepted.handshake.await {
        Ok(conn) => {
            let connection = Connection::new(conn, Rc::clone(&client), &server.borrow());
            connection.serve(&server).await
        }
        Err(error) => Err(error),
    };
    let (server, mailbox) = (&mut *server.borrow_mut(), &mut *client.mailbox.borrow_mut());
    mailbox.is_closed = true;
    server.account_replies(&mut mailbox.accounted_bytes, 0);
    server.engine.disconnect(&mut client.session.borrow_mut());
    server.clients.remove(client.id);
    served
}
