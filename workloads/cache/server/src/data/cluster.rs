//! The event loop of the Cache server's cluster node. It runs on the data thread, which owns the keys.

use std::cell::RefCell;
use std::io;
use std::rc::Rc;
use std::time::Duration;

use quorate_cache_core::aof::Provenance;
use quorate_cache_core::cluster::Envelope;
use quorate_cache_core::cluster::member::Input;
use quorate_member_runtime::bus::Bus;
use quorate_member_runtime::link::LinkLimits;
use tokio::sync::{mpsc, watch};
use tokio::task::spawn_local;

use super::server::Server;
use super::{delivery, now};
use crate::cluster::{ClusterContext, NodeDriver, NodeStatus, bus_thread};

type Shared = Rc<RefCell<Server>>;

/// Starts the node and the bus thread. Returns a receiver of the node's status.
pub fn start(
    server: &Shared,
    mut context: ClusterContext,
) -> io::Result<watch::Receiver<NodeStatus>> {
    let (lost, mut disconnects) = mpsc::unbounded_channel();
    let bus = Bus::new(context.peer_config.clone(), LinkLimits::STREAM).with_losses(lost);
    let node = (
        context.id.clone(),
        context.endpoint.clone(),
        context.settings.clone(),
    );
    let (clock, step_down) = (context.clock, context.step_down.clone());
    let node_status = context.node_status.clone();
    let status_receiver = node_status.subscribe();
    let primary_tracker = context.primary_tracker.take();
    let mut queues = bus_thread::start(context)?;
    let mut driver = NodeDriver::new(
        node,
        clock,
        bus,
        queues.requests,
        node_status.clone(),
        server.borrow().metrics.dropped_messages.clone(),
    );
    driver.primary_tracker = primary_tracker;
    if server.borrow().report().keys > 0 {
        let staged = Input::Loaded(Provenance::Standalone);
        driver.step(staged, &mut server.borrow_mut().engine, now());
    }
    let flush_needed = Rc::clone(&driver.flush_needed);
    server.borrow_mut().driver = Some(driver);

    let server = Rc::clone(server);
    spawn_local(async move {
        let step = |input| with_driver(&server, |driver, engine| driver.step(input, engine, now()));
        loop {
            if with_driver(&server, |driver, _| driver.node().is_about_to_resign()) {
                // The connections send their last replies while the lease still allows it.
                tokio::task::yield_now().await;
                with_driver(&server, |driver, engine| driver.end_round(engine, now()));
            }
            let delay = with_driver(&server, |driver, _| driver.until_deadline());
            tokio::select! {
                // This runs after all ready connections, so their writes are replicated in one batch.
                () = flush_needed.notified() => with_driver(&server, |driver, engine| driver.flush(engine, now())),
                response = queues.responses.recv() => match response {
                    Some(Envelope { from, message }) => step(Input::Message { from, message }),
                    None => break,
                },
                Some(Envelope { from, message }) = queues.data.recv() => step(Input::Message { from, message }),
                Some(name) = disconnects.recv() => step(Input::Disconnected(name)),
                () = step_down.notified() => step(Input::StepDown),
                () = tokio::time::sleep(delay.max(Duration::from_millis(1))) => step(Input::Tick),
            }
        }
        node_status.send_modify(|status| status.fatal = Some("the cluster bus thread failed"));
    });
    Ok(status_receiver)
}

/// Shuts the node down gracefully. Clients are still served in the meantime.
pub async fn shut_down(server: &Shared, mut node_status: watch::Receiver<NodeStatus>) {
    with_driver(server, |driver, engine| {
        driver.step(Input::Shutdown, engine, now());
        driver.flush_needed.notify_one();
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
    delivery::follow_primary(server);
    delivery::follow_topology(server, now);
    delivery::deliver(server, now);
    server.schedule_log_write();
    result
}
