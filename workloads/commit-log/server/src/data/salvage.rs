//! The broker's task that truncates corrupt logs on request, on a blocking thread.

use std::cell::RefCell;
use std::io;
use std::rc::Rc;
use std::time::Duration;

use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::now;
use super::shard::Shard;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Runs the truncations that the broker schedules, one at a time.
pub async fn run(shard: Rc<RefCell<Shard>>) -> io::Result<()> {
    loop {
        let started = shard.borrow_mut().broker.begin_salvage(now());
        let Some(mut job) = started else {
            sleep(POLL_INTERVAL).await;
            continue;
        };
        let dir = job.dir().display().to_string();
        let id = job.partition();
        let done = spawn_blocking(move || {
            job.run();
            job
        });
        let job = done.await?;
        let mut shard = shard.borrow_mut();
        if let Some(end_offset) = shard.broker.end_salvage(job, now()) {
            tracing::warn!(
                dir,
                end_offset,
                "a corrupt log was truncated at its damage; its later records are lost"
            );
            let topic = shard.broker.cluster_metadata().topic(id.topic);
            let loss = format!(
                "partition {} of {} was truncated at its damage, and lost its records from offset {end_offset}",
                id.index,
                topic.map_or(dir.as_str(), |(name, _)| name.as_str())
            );
            shard.losses.push((now(), loss));
        }
        shard.deliver();
    }
}
