//! Carries out what a request or a replicated change means for other clients: pushes, and the replies to blocked requests.

use std::time::Duration;

use quorate_cache_core::cluster::member::Route;
use quorate_cache_core::{Block, IoMode, Millis, command, slot};
use quorate_resp::Request;
use tokio::time::Instant;

use super::clients::{BlockedRequest, Client, WaitState};
use super::requests::{self, Executed};
use super::server::Server;

/// Delivers the engine's messages and serves the blocked clients that can continue. No session may be borrowed.
#[inline]
pub fn deliver(server: &mut Server, now: Millis) {
    while server.engine.has_effects() && deliver_next(server, now) {}
}

/// Returns whether it served a blocked client, whose request may have had further effects.
fn deliver_next(server: &mut Server, now: Millis) -> bool {
    let outbox = server.engine.take_outbox();
    if outbox.has_acl_changed {
        server
            .clients
            .iter()
            .filter(|client| !server.engine.may_stay_connected(&client.session.borrow()))
            .for_each(Client::close);
    }
    for (id, push) in outbox.pushes {
        if let Some(client) = server.clients.get(id) {
            post(server, &client, |out| {
                push.write(&client.session.borrow(), out)
            });
        }
    }
    if let Some(tier) = &server.backends.tier
        && server.engine.tier().pending_bytes() > 0
    {
        tier.write_needed.notify_one();
    }
    if let Some(driver) = &mut server.driver {
        driver.relay(outbox.publications);
        if driver.pauses_writes() {
            return false;
        }
    }
    let client = server
        .engine
        .next_ready_client(now)
        .and_then(|id| server.clients.get(id));
    client
        .map(|client| retry_blocked(server, &client, now))
        .is_some()
}

/// Appends to a client's mailbox. A client that is too far behind is disconnected, as in Redis.
fn post(server: &mut Server, client: &Client, write: impl FnOnce(&mut Vec<u8>)) {
    let mailbox = &mut *client.mailbox.borrow_mut();
    if mailbox.is_closed {
        return;
    }
    // Half of the limit, so that one slow subscriber does not use up the memory of all connections.
    let is_behind = mailbox.bytes.len() > server.limits.output / 2;
    let has_backlog = !mailbox.bytes.is_empty();
    write(&mut mailbox.bytes);
    // A buffer that keeps growing reuses freed memory, so its spare capacity is resident too.
    let held = if has_backlog {
        mailbox.bytes.capacity()
    } else {
        mailbox.bytes.len()
    };
    if is_behind || !server.account_replies(&mut mailbox.accounted_bytes, held) {
        server.metrics.overflowed.inc();
        (mailbox.is_closed, mailbox.bytes) = (true, Vec::new());
    }
    client.wake();
}

/// Parks a request until one of its keys has an element.
pub fn block(client: &Client, request: Request, block: Block) {
    let deadline = Instant::now()
        .checked_add(Duration::from_millis(block.millis))
        .filter(|_| block.millis > 0);
    client
        .blocked
        .replace(Some(BlockedRequest { request, deadline }));
    client.wait_state.set(WaitState::Blocked);
    client.wake();
}

/// Executes a suspended request, and returns its reply.
pub fn execute(
    server: &mut Server,
    client: &Client,
    request: &Request,
    io: IoMode,
    now: Millis,
) -> (Executed, Vec<u8>) {
    let (session, start) = (&mut *client.session.borrow_mut(), server.output.len());
    session.io = io;
    let executed = requests::execute(server, client, session, request.args(), request.size(), now);
    session.io = IoMode::Allowed;
    (executed, server.output.split_off(start))
}

/// Gives a suspended client its reply, and lets its next request run.
pub fn resume(server: &mut Server, client: &Client, (executed, reply): (Executed, Vec<u8>)) {
    server.engine.unblock(&mut client.session.borrow_mut());
    client.wait_state.set(WaitState::None);
    post(server, client, |out| out.extend(reply));
    let mut mailbox = client.mailbox.borrow_mut();
    mailbox.barrier = Some((executed.barrier, executed.wrote));
    mailbox.is_closed |= executed.closes;
}

fn retry_blocked(server: &mut Server, client: &Client, now: Millis) {
    // A client that is being disconnected must not take an element with it.
    let Some(blocked) = client.blocked.borrow_mut().take_if(|_| !client.is_closed()) else {
        return;
    };
    match execute(server, client, &blocked.request, IoMode::Unavailable, now) {
        (Executed { block: Some(_), .. }, _) => *client.blocked.borrow_mut() = Some(blocked),
        result => resume(server, client, result),
    }
}

/// In mode Replicated, disconnects the clients of a former primary, so that they find the new one.
pub fn follow_primary(server: &mut Server) {
    let Some(driver) = &mut server.driver else {
        return;
    };
    if driver
        .primary_tracker
        .as_mut()
        .is_some_and(|it| it.take_demotion())
    {
        server.clients.iter().for_each(Client::abort);
    }
    // `follow_topology` waits as long as requests do, and another primary may take writes by then.
    let (_, lacked_lease) = &mut server.topology;
    if driver.awaits_primary(false) && !std::mem::replace(lacked_lease, true) {
        server.engine.invalidate_client_caches();
        // No map has version 0, so the blocked clients are checked after the wait.
        server.topology.0 = 0;
    }
}

/// After a failover, a slot migration or the loss of the lease, sends waiting clients to where their keys are now.
pub fn follow_topology(server: &mut Server, now: Millis) {
    let Some(driver) = server
        .driver
        .as_ref()
        .filter(|driver| !driver.pauses_writes())
    else {
        return;
    };
    let topology = (driver.map().version, driver.admits(false).is_err());
    if std::mem::replace(&mut server.topology, topology) == topology {
        return;
    }
    let (_, lacks_lease) = topology;
    if lacks_lease {
        server.engine.invalidate_client_caches();
    }
    let slots = driver
        .node()
        .shard()
        .map(|shard| shard.slots.clone())
        .unwrap_or_default();
    let has_moved = |blocked: &BlockedRequest| {
        let args = blocked.request.args();
        let key = command::find(&args[0]).and_then(|command| command.keys(args).next());
        lacks_lease
            || key.is_some_and(|key| {
                matches!(driver.route(slot::of(key)), Route::Moved(_) | Route::Down)
            })
    };
    let mut moved = Vec::new();
    for client in server.clients.iter() {
        server
            .engine
            .retain_shard_channels(&mut client.session.borrow_mut(), &slots);
        if client.blocked.borrow().as_ref().is_some_and(has_moved) {
            moved.extend(server.clients.get(client.id));
        }
    }
    moved
        .iter()
        .for_each(|client| retry_blocked(server, client, now));
}
