//! The broker's read task: runs reads of cold data on blocking threads.

use std::cell::RefCell;
use std::io;
use std::rc::Rc;

use tokio::task::JoinSet;

use super::shard::Shard;

/// Runs the jobs that the shard starts.
pub async fn run(shard: Rc<RefCell<Shard>>) -> io::Result<()> {
    let started = Rc::clone(&shard.borrow().read_started);
    let mut running = JoinSet::new();
    loop {
        tokio::select! {
            () = started.notified() => {}
            Some(job) = running.join_next() => shard.borrow_mut().end_read(job?),
        }
        for mut job in shard.borrow_mut().new_reads.drain(..) {
            running.spawn_blocking(move || {
                job.run();
                job
            });
        }
    }
}
