//! Passes the engine's changes to the log's thread, and releases the replies that wait for it.

use std::cell::RefCell;
use std::rc::Rc;
use std::task::Waker;

use quorate_cache_core::aof::DiskState;
use quorate_cache_core::cluster::Role;
use quorate_cache_core::cluster::member::Input;

use super::now;
use super::server::Server;
use crate::backends::LogWriter;

/// Runs until the log is closed. It runs after all ready connections and has one write in flight,
/// so concurrent clients share a write and a sync.
pub async fn run(server: Rc<RefCell<Server>>, mut writer: LogWriter) {
    let wake = Rc::clone(&server.borrow().snapshots.log_needed);
    let mut sent = 0;
    loop {
        step(&mut server.borrow_mut(), &writer, &mut sent);
        tokio::select! {
            () = wake.notified() => {}
            changed = writer.status.changed() => if changed.is_err() {
                return;
            }
        }
    }
}

fn step(server: &mut Server, writer: &LogWriter, sent: &mut u64) {
    server.update_log();
    let role = server.driver.as_ref().map(|driver| driver.node().role());
    // A replica has no clients to pause for a lagging snapshot. It delays its acknowledgements.
    let is_paused = matches!(role, Some(Role::Replica { .. })) && server.is_snapshot_lagging();
    let log = server.engine.log_mut().expect("the log has started");
    let committed = writer.status.borrow().committed;
    let disk = writer.disk();
    let has_progress = (log.committed(), log.disk) != (committed, disk);
    log.commit(committed);
    log.disk = disk;
    let mut has_made_room = false;
    if *sent <= committed && log.has_batches() && !is_paused {
        has_made_room = log.bytes() > server.snapshots.max_unsaved_bytes;
        *sent = log.end();
        writer.append(log.take());
    }
    if has_progress || has_made_room {
        server.snapshots.waiting.drain(..).for_each(Waker::wake);
    }
    if let Some(driver) = &mut server.driver {
        if disk == DiskState::Failed && matches!(role, Some(Role::Primary { .. })) {
            driver.step(Input::StepDown, &mut server.engine, now());
        }
        if has_progress {
            driver.flush_needed.notify_one();
        }
    }
}
