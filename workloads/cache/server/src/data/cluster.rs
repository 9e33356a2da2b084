//! The data thread's cluster tasks: the node's event loop and the bus listener.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use quorate_cache_core::cluster::MAX_FRAME;
use quorate_cache_core::cluster::member::Input;
use quorate_node::bus::{Bus, listen};
use quorate_node::conn::{Conn, Demand};
use quorate_node::tls::Tls;
use quorate_wire::cache::MOST_MEMBERS;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, mpsc, watch};
use tokio::task::spawn_local;

use super::now;
use super::shard::Shard;
use crate::cluster::{Place, Seat, Standing};

/// Two per member: its connection, and a stale one from its previous process.
const MOST_CONNECTIONS: usize = 2 * MOST_MEMBERS;

type Shared = Rc<RefCell<Shard>>;

/// Starts the node and its bus listener. Returns a receiver of its status.
pub fn take(shard: &Shared, place: Place, tls: Option<Arc<Tls>>) -> watch::Receiver<Standing> {
    let Place {
        id,
        contact,
        settings,
        clock,
        roads,
        listener,
        asks,
        mut tells,
        gives_way,
        standing,
    } = place;
    let (lost, mut was_lost) = mpsc::unbounded_channel();
    let (seen, cluster) = (standing.subscribe(), Arc::clone(&roads.cluster));
    let seat = Seat::new(
        (id, contact, settings),
        clock,
        Bus::new(roads, lost),
        asks,
        standing,
    );
    let round = Rc::clone(&seat.round);
    shard.borrow_mut().seat = Some(seat);

    let open = Arc::new(Semaphore::new(MOST_CONNECTIONS));
    spawn_local(accept(Rc::clone(shard), listener, open, tls, cluster));
    let shard = Rc::clone(shard);
    spawn_local(async move {
        loop {
            let rest = with(&shard, |seat, _| seat.rest());
            tokio::select! {
                // This runs after all ready connections, so their writes are replicated in one batch.
                () = round.notified() => with(&shard, |seat, engine| seat.flush(engine, now())),
                Some((to, message)) = tells.recv() => {
                    with(&shard, |seat, engine| seat.tell(to, message, engine, now()));
                }
                Some(name) = was_lost.recv() => {
                    with(&shard, |seat, engine| seat.step(Input::Lost(name), engine, now()));
                }
                () = gives_way.notified() => {
                    with(&shard, |seat, engine| seat.step(Input::GiveWay, engine, now()));
                }
                () = tokio::time::sleep(rest.max(Duration::from_millis(1))) => {
                    with(&shard, |seat, engine| seat.step(Input::Tick, engine, now()));
                }
            }
        }
    });
    seen
}

/// Shuts the node down gracefully. Clients are still served in the meantime.
pub async fn leave(shard: &Shared, mut standing: watch::Receiver<Standing>) {
    with(shard, |seat, engine| seat.step(Input::Leave, engine, now()));
    // The sender is dropped only when the thread ends.
    let _ = standing.wait_for(|standing| standing.has_left).await;
}

fn with<T: Default>(
    shard: &Shared,
    act: impl FnOnce(&mut Seat, &mut quorate_cache_core::Engine) -> T,
) -> T {
    let shard = &mut *shard.borrow_mut();
    let seat = shard.seat.as_mut();
    seat.map_or_else(T::default, |seat| act(seat, &mut shard.engine))
}

async fn accept(
    shard: Shared,
    listener: TcpListener,
    open: Arc<Semaphore>,
    tls: Option<Arc<Tls>>,
    cluster: Arc<str>,
) {
    loop {
        match listener.accept().await {
            Ok((stream, from)) => {
                let Ok(permit) = Arc::clone(&open).try_acquire_owned() else {
                    tracing::warn!(%from, "refused a bus connection: too many are open");
                    continue;
                };
                let heard = hear(Rc::clone(&shard), stream, tls.clone(), Arc::clone(&cluster));
                spawn_local(async move {
                    heard.await;
                    drop(permit);
                });
            }
            Err(error) => {
                tracing::warn!(%error, "cannot accept bus connections");
                tokio::time::sleep(super::ACCEPT_PAUSE).await;
            }
        }
    }
}

async fn hear(shard: Shared, stream: TcpStream, tls: Option<Arc<Tls>>, cluster: Arc<str>) {
    let _ = stream.set_nodelay(true);
    let heard = async {
        let conn = Conn::accept(stream, tls.as_ref(), Demand::Certificate).await?;
        listen(conn, &cluster, MAX_FRAME, |message| {
            let shard = &mut *shard.borrow_mut();
            match &mut shard.seat {
                Some(seat) => seat.heard(message, &mut shard.engine, now()),
                None => Ok(()),
            }
        })
        .await
    };
    if let Err(error) = heard.await {
        tracing::debug!(%error, "bus connection closed");
    }
}
