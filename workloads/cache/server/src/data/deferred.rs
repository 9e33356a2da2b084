//! Runs the requests that wait for the tier or an origin, each in a task of its own. Other clients are served meanwhile.

use std::cell::RefCell;
use std::future::poll_fn;
use std::rc::Rc;
use std::task::Poll;

use quorate_cache_core::cluster::member::Release;
use quorate_cache_core::{Engine, Io, IoMode, TierLocation};
use quorate_resp::{Reply, Request};
use tokio::sync::watch;
use tokio::task::{JoinSet, spawn_local};

use super::clients::{Client, WaitState};
use super::requests::Executed;
use super::server::Server;
use super::{delivery, now};
use crate::backends::{OriginClient, OriginError};
use crate::reservation::Reservation;

/// How many keys of one request are loaded at a time.
const CONCURRENT_KEYS: usize = 32;
/// A key may be demoted or deleted again while others are loaded. It is loaded at most this often.
const MAX_ATTEMPTS: usize = 3;

type Shared = Rc<RefCell<Server>>;
/// The error is a Redis error.
type Loaded = Result<(), String>;

/// Suspends a client whose request needs I/O. The task finishes even if the client disconnects.
pub fn start(server: &Server, client: Rc<Client>, request: Request) {
    let Some(server) = server.this.upgrade() else {
        return;
    };
    client.wait_state.set(WaitState::Io);
    spawn_local(async move {
        let result = run(&server, &client, &request).await;
        let server = &mut *server.borrow_mut();
        match result.0.block {
            Some(_) if client.is_closed() => {
                server.engine.unblock(&mut client.session.borrow_mut())
            }
            Some(block) => delivery::block(&client, request, block),
            None => delivery::resume(server, &client, result),
        }
        // A transaction may have subscribed after its connection ended.
        if server.clients.get(client.id).is_none() {
            server.engine.disconnect(&mut client.session.borrow_mut());
        }
        delivery::deliver(server, now());
    });
}

/// Does a request's I/O and executes it. Returns its reply.
pub async fn run(server: &Shared, client: &Client, request: &Request) -> (Executed, Vec<u8>) {
    let database = client.session.borrow().database;
    for attempt in 0..MAX_ATTEMPTS {
        let probed = execute(server, client, request, IoMode::Probe).await;
        if !probed.0.needs_io {
            return probed;
        }
        let mut needed = server.borrow_mut().engine.take_io();
        needed.retain(|(_, io)| attempt == 0 || matches!(io, Io::Promote(_)));
        match needed.first() {
            None => break,
            Some((_, Io::Put(origin) | Io::Delete(origin))) => {
                return write_through(server, client, request, *origin).await;
            }
            Some(_) => {
                if let Err(error) = load_all(server, database, needed).await {
                    return refuse(server, client, &error);
                }
            }
        }
    }
    execute(server, client, request, IoMode::Completed).await
}

async fn execute(
    server: &Shared,
    client: &Client,
    request: &Request,
    io: IoMode,
) -> (Executed, Vec<u8>) {
    poll_fn(|cx| server.borrow_mut().poll_writable(cx)).await;
    delivery::execute(&mut server.borrow_mut(), client, request, io, now())
}

fn refuse(server: &Shared, client: &Client, error: &str) -> (Executed, Vec<u8>) {
    let (session, mut out) = (&mut *client.session.borrow_mut(), Vec::new());
    let server = &mut *server.borrow_mut();
    Reply::new(&mut out, session.version).error(error);
    server.metrics.count_error(&out);
    server.engine.count_refusal(&out);
    if session.is_silent() {
        out.clear();
    }
    session.advance_reply_mode();
    if session.is_in_transaction() {
        session.discard();
    }
    (Executed::default(), out)
}

/// Changes the keyspace outside a request, and replicates the change.
async fn change<T>(server: &Shared, change: impl FnOnce(&mut Engine) -> T) -> T {
    poll_fn(|cx| server.borrow_mut().poll_writable(cx)).await;
    let server = &mut *server.borrow_mut();
    let result = change(&mut server.engine);
    server.on_executed(now());
    delivery::deliver(server, now());
    result
}

/// Waits until the latest change could be acknowledged. Returns false if this member is no longer the primary.
async fn replicate(server: &Shared) -> bool {
    let mut barrier = None;
    poll_fn(|cx| {
        let server = &mut *server.borrow_mut();
        let barrier = *barrier.get_or_insert_with(|| server.on_executed(now()).0);
        match server.release(barrier, cx) {
            Release::Wait => Poll::Pending,
            release => Poll::Ready(release == Release::Send),
        }
    })
    .await
}

fn reserve(server: &Shared, reservation: &mut Reservation, bytes: usize) -> Loaded {
    let server = &mut *server.borrow_mut();
    server
        .reserve(reservation, bytes)
        .map_err(|error| error.0)?;
    server.report_growth();
    Ok(())
}

async fn load_all(server: &Shared, database: u8, needed: Vec<(Vec<u8>, Io)>) -> Loaded {
    let (mut needed, mut loading) = (needed.into_iter(), JoinSet::new());
    loop {
        for (key, io) in needed.by_ref().take(CONCURRENT_KEYS - loading.len()) {
            let server = Rc::clone(server);
            loading.spawn_local(async move {
                match io {
                    Io::Promote(location) => promote(&server, database, &key, location).await,
                    Io::Fetch(origin) => read_through(&server, origin, key).await,
                    Io::Put(_) | Io::Delete(_) => Ok(()),
                }
            });
        }
        match loading.join_next().await {
            Some(loaded) => loaded.map_err(|error| format!("ERR {error}"))??,
            None => return Ok(()),
        }
    }
}

async fn promote(server: &Shared, database: u8, key: &[u8], location: TierLocation) -> Loaded {
    let Some(tier) = server.borrow().backends.tier.clone() else {
        return Ok(());
    };
    let (_turn, mut reservation) = (tier.readers.acquire().await, Reservation::default());
    reserve(server, &mut reservation, location.length as usize)?;
    let value = tier.read(location).await.unwrap_or_default();
    change(server, |engine| {
        engine.promote(database, key, location, &value, now())
    })
    .await;
    Ok(())
}

/// Writes demoted values to the tier's file.
pub async fn write_tier(server: Shared) {
    let Some(tier) = server.borrow().backends.tier.clone() else {
        return;
    };
    loop {
        tier.write_needed.notified().await;
        let (offset, bytes) = server.borrow_mut().engine.tier().take_write();
        let end = tier.append(offset, bytes).await;
        server.borrow_mut().engine.tier().on_written(end);
    }
}

fn origin_client(server: &Shared, origin: usize) -> std::sync::Arc<OriginClient> {
    server.borrow().backends.origins[origin].clone()
}

/// Joins the key's request to the origin, or starts one. If it fails, a stale value will do.
async fn read_through(server: &Shared, origin: usize, key: Vec<u8>) -> Loaded {
    // Another client's request may have ended since this one missed.
    if !server.borrow().engine.needs_fetch(origin, &key) {
        return Ok(());
    }
    let start = || {
        let (server, key, (done, flight)) =
            (Rc::clone(server), key.clone(), watch::channel(Ok(())));
        spawn_local(async move {
            let fetched = fetch(&server, origin, &key).await;
            server.borrow_mut().fetches.remove(&key);
            done.send_modify(|result| *result = fetched);
        });
        flight
    };
    let mut flight = server
        .borrow_mut()
        .fetches
        .entry(key.clone())
        .or_insert_with(start)
        .clone();
    flight
        .changed()
        .await
        .map_err(|error| format!("ERR {error}"))?;
    let fetched = flight.borrow().clone();
    if fetched.is_err() && server.borrow_mut().engine.contains(&key, now()) {
        origin_client(server, origin).metrics.stale_reads.inc();
        return Ok(());
    }
    fetched
}

async fn fetch(server: &Shared, origin: usize, key: &[u8]) -> Loaded {
    let client = origin_client(server, origin);
    for _ in 0..MAX_ATTEMPTS {
        let token = server
            .borrow_mut()
            .engine
            .begin_fill(key, now())
            .ok_or("OOM There are too many leases")?;
        let mut reservation = Reservation::default();
        let response = client
            .get(key, |bytes| reserve(server, &mut reservation, bytes))
            .await;
        let store = |engine: &mut Engine| match (engine.end_fill(key, token, now()), response) {
            (_, Err(error)) => Some(Err(error.into_reply())),
            (true, Ok(value)) => Some(engine.fill(origin, key, value.as_deref(), now())),
            // The key was written or deleted meanwhile, so the response may be outdated.
            (false, Ok(_)) => engine.contains(key, now()).then_some(Ok(())),
        };
        if let Some(stored) = change(server, store).await {
            return stored;
        }
    }
    Err("TRYAGAIN The key kept changing while it was read from its origin".into())
}

/// Sends a `SET` or `DEL` to the origin, and then applies it. Writes of one key take turns, so both see the same order.
async fn write_through(
    server: &Shared,
    client: &Client,
    request: &Request,
    origin: usize,
) -> (Executed, Vec<u8>) {
    let (args, target) = (request.args(), origin_client(server, origin));
    let key = &args[1];
    let _turn = target.write_lock(key).lock().await;
    // The slot may have moved during the wait.
    let probed = execute(server, client, request, IoMode::Probe).await;
    if !probed.0.needs_io {
        return probed;
    }
    server
        .borrow_mut()
        .engine
        .begin_write_through(origin, key, now());
    let written = match replicate(server).await {
        true => target.write(key, args.get(2)).await,
        false => Err(OriginError::Refused(
            "TRYAGAIN The primary has changed".into(),
        )),
    };
    let had_no_effect = matches!(written, Err(OriginError::Refused(_)));
    change(server, |engine| {
        engine.end_write_through(key, had_no_effect)
    })
    .await;
    let (result, is_applied) = match written {
        Ok(()) => {
            let result = execute(server, client, request, IoMode::Completed).await;
            let is_applied = matches!(result.1.first(), Some(b'+' | b':'));
            (result, is_applied)
        }
        Err(OriginError::Refused(error)) => return refuse(server, client, &error),
        Err(error) => (refuse(server, client, &error.into_reply()), false),
    };
    if !is_applied {
        // The origin may have the new value. Forgetting the old one cannot fail.
        let _ = change(server, |engine| engine.fill(origin, key, None, now())).await;
    }
    result
}
