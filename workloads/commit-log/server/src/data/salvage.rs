//! The broker's task that truncates corrupt logs on request, on a blocking thread.
//!
//! The operator holds the earlier backups once it sees the time of a salvage. That time is the name
//! of an empty file, so that a restart cannot hide the loss. An unclean election counts as one too.

use std::cell::RefCell;
use std::io;
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use quorate_commit_log_core::Millis;
use quorate_store::Disk;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::now;
use super::shard::Shard;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
const MARKER_PREFIX: &str = "salvaged-at-";

/// When the latest salvage on this disk began.
pub fn last_time(disk: &Disk) -> io::Result<Option<Millis>> {
    let names = disk.list(Path::new(""))?;
    let time = |name: &String| name.strip_prefix(MARKER_PREFIX)?.parse().ok();
    Ok(names.iter().filter_map(time).max())
}

fn write_marker(disk: &Disk, time: Millis) -> io::Result<()> {
    let name = format!("{MARKER_PREFIX}{time}");
    disk.create(Path::new(&name))?.sync()?;
    disk.sync_dir(Path::new(""))
}

/// Makes the status report a salvage from now on.
async fn report(shard: &RefCell<Shard>, disk: &Disk) -> io::Result<()> {
    let time = now();
    shard.borrow_mut().salvaged_at = Some(time);
    let disk = Disk::clone(disk);
    if let Err(error) = spawn_blocking(move || write_marker(&disk, time)).await? {
        tracing::warn!(%error, "a salvage is reported only until the broker restarts");
    }
    Ok(())
}

/// Runs the truncations that the broker schedules, one at a time.
pub async fn run(shard: Rc<RefCell<Shard>>, disk: Disk) -> io::Result<()> {
    loop {
        if shard.borrow_mut().broker.take_unclean_election() {
            report(&shard, &disk).await?;
        }
        let started = shard.borrow_mut().broker.begin_salvage(now());
        let Some(mut job) = started else {
            sleep(POLL_INTERVAL).await;
            continue;
        };
        let dir = job.dir().display().to_string();
        let id = job.partition();
        // Reported before the partition is back, or a backup without its records could count as good.
        report(&shard, &disk).await?;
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

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use quorate_store::MemFs;

    use super::*;

    #[test]
    fn the_latest_salvage_is_known_after_a_power_loss() -> io::Result<()> {
        let memory = MemFs::default();
        let disk: Disk = Arc::new(memory.clone());
        assert_eq!(last_time(&disk)?, None);
        write_marker(&disk, 9)?;
        write_marker(&disk, 10)?;
        memory.crash(&mut fastrand::Rng::with_seed(1));
        assert_eq!(last_time(&disk)?, Some(10));
        Ok(())
    }
}
