//! The Cache server's cluster tasks: the node's event loop and the cluster bus listener. They run on the data thread, which owns
//! the keys.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use quorate_cache_core::cluster::MAX_FRAME;
use quorate_cache_core::cluster::member::Input;
use quorate_member::bus::Bus;
use quorate_wire::cache::MAX_MEMBERS;
use tokio::sync::{mpsc, watch};
use tokio::task::spawn_local;

use super::server::Server;
use super::{delivery, now};
use crate::cluster::{ClusterContext, NodeDriver, NodeStatus};

/// Two per member: its connection, and a stale one from its previous process.
const MAX_CONNECTIONS: usize = 2 * MAX_MEMBERS;

type Shared = Rc<RefCell<Server>>;

/// Starts the node and its bus listener. Returns a receiver of its status.
pub fn start(server: &Shared, context: ClusterContext) -> watch::Receiver<NodeStatus> {
    let ClusterContext {
        id,
        endpoint,
        settings,
        clock,
        peer_config,
        listener,
        requests,
        mut responses,
        step_down,
        node_status,
    } = context;
    let (lost, mut disconnects) = mpsc::unbounded_channel();
    let status_receiver = node_status.subscribe();
    let (bus, receiver) = (Bus::new(peer_config, lost), Rc::clone(server));
    bus.listen(listener, MAX_CONNECTIONS, MAX_FRAME, move |message| {
        with_driver(&receiver, |driver, engine| {
            driver.on_bus_message(message, engine, now()).err()
        })
        .map_or(Ok(()), Err)
    });
    let driver = NodeDriver::new(
        (id, endpoint, settings),
        clock,
        bus,
        requests,
        node_status,
        server.borrow().metrics.dropped_messages.clone(),
    );
    let flush_needed = Rc::clone(&driver.flush_needed);
    server.borrow_mut().driver = Some(driver);

    let server = Rc::clone(server);
    spawn_local(async move {
        loop {
            let delay = with_driver(&server, |driver, _| driver.until_deadline());
            tokio::select! {
                // This runs after all ready connections, so their writes are replicated in one batch.
                () = flush_needed.notified() => with_driver(&server, |driver, engine| driver.flush(engine, now())),
                Some((to, message)) = responses.recv() => {
                    with_driver(&server, |driver, engine| driver.send_from_controller(to, message, engine, now()));
                }
                Some(name) = disconnects.recv() => {
                    with_driver(&server, |driver, engine| driver.step(Input::Disconnected(name), engine, now()));
                }
                () = step_down.notified() => {
                    with_driver(&server, |driver, engine| driver.step(Input::StepDown, engine, now()));
                }
                () = tokio::time::sleep(delay.max(Duration::from_millis(1))) => {
                    with_driver(&server, |driver, engine| driver.step(Input::Tick, engine, now()));
                }
            }
        }
    });
    status_receiver
}

/// Shuts the node down gracefully. Clients are still served in the meantime.
pub async fn shut_down(server: &Shared, mut node_status: watch::Receiver<NodeStatus>) {
    with_driver(server, |driver, engine| {
        driver.step(Input::Shutdown, engine, now())
    });
    // The sender is dropped only when the thread ends.
    let _ = node_status
        .wait_for(|node_status| node_status.is_shut_down)
        .await;
}

fn with_driver<T: Default>(
    server: &Shared,
    act: impl FnOnce(&mut NodeDriver, &mut quorate_cache_core::Engine) -> T,
) -> T {
    let server = &mut *server.borrow_mut();
    let driver = server.driver.as_mut();
    let result = driver.map_or_else(T::default, |driver| act(driver, &mut server.engine));
    let now = now();
    delivery::follow_topology(server, now);
    delivery::deliver(server, now);
    result
}
