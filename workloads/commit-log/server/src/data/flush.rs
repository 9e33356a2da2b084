//! The broker's log flush task: runs fsyncs on blocking threads, as a group commit.

use std::cell::RefCell;
use std::io;
use std::rc::Rc;
use std::sync::{Arc, Mutex, mpsc};
use std::time::Duration;

use quorate_commit_log_core::Flushes;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::now;
use super::shard::Shard;

/// Parallel fsyncs per round. The file system commits them in one journal write.
const PARALLELISM: usize = 8;
/// After this long, a round no longer holds back the partitions that it has finished, or the next round.
const SLOW_ROUND: Duration = Duration::from_millis(20);
/// Limit on concurrent rounds.
const MAX_ROUNDS: usize = 4;

/// Runs flush rounds while there are new records. Records appended during a round go into the next one.
pub async fn run(shard: Rc<RefCell<Shard>>) -> io::Result<()> {
    let appended = Rc::clone(&shard.borrow().appended);
    let mut rounds = JoinSet::<io::Result<()>>::new();
    loop {
        tokio::select! {
            biased;
            Some(ended) = rounds.join_next() => {
                ended??;
                continue;
            }
            () = appended.notified(), if rounds.len() < MAX_ROUNDS => {}
        }
        let flushes = shard.borrow_mut().begin_flush();
        if flushes.is_empty() {
            continue;
        }
        let mut round = Box::pin(round(Rc::clone(&shard), flushes));
        match timeout(SLOW_ROUND, &mut round).await {
            Ok(ended) => ended?,
            Err(_) => drop(rounds.spawn_local(round)),
        }
    }
}

async fn round(shard: Rc<RefCell<Shard>>, flushes: Flushes) -> io::Result<()> {
    let timer = shard.borrow().metrics.flush_seconds.start_timer();
    let (mut workers, count) = (JoinSet::new(), flushes.len().min(PARALLELISM));
    let queue = Arc::new(Mutex::new(flushes));
    let (done, results) = mpsc::channel();
    for _ in 0..count {
        let (queue, done) = (Arc::clone(&queue), done.clone());
        workers.spawn_blocking(move || {
            for (id, mut flush) in std::iter::from_fn(|| queue.lock().ok()?.pop()) {
                let result = flush.run();
                let _ = done.send((id, flush, result));
            }
        });
    }
    while !workers.is_empty() {
        let all = async {
            while workers.join_next().await.transpose()?.is_some() {}
            io::Result::Ok(())
        };
        timeout(SLOW_ROUND, all).await.unwrap_or(Ok(()))?;
        shard.borrow_mut().end_flush(results.try_iter().collect());
    }
    let elapsed = Duration::from_secs_f64(timer.stop_and_record());
    shard
        .borrow_mut()
        .replay_throttle
        .record_flush(elapsed, now());
    Ok(())
}
