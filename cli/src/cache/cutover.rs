//! Follows all shards of the source until the user ends that, and the source has no more writes.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

use anyhow::{Result, bail};
use tokio::signal::unix::{SignalKind, signal};

use super::follower::Follower;
use super::progress::{Progress, say};
use super::retry::transient;
use super::source::Source;
use super::support::Unsupported;
use super::target::Target;
use super::verify::{SAMPLE_KEYS, Sample};

const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// How often stale keys are copied and the lag is measured.
const ROUND_INTERVAL: Duration = Duration::from_millis(500);
/// How long the source must have had no write after Ctrl-C.
const MIN_IDLE: Duration = Duration::from_secs(1);

/// The first SIGINT or SIGTERM requests the cutover, and the second ends the process.
pub(super) struct Interrupt(Arc<AtomicBool>);

impl Interrupt {
    pub fn listen() -> Result<Self> {
        let mut interrupt = signal(SignalKind::interrupt())?;
        let mut terminate = signal(SignalKind::terminate())?;
        let is_requested = Arc::new(AtomicBool::new(false));
        let handle = Self(is_requested.clone());
        tokio::spawn(async move {
            loop {
                tokio::select! {
                    _ = interrupt.recv() => {}
                    _ = terminate.recv() => {}
                }
                if is_requested.swap(true, Relaxed) {
                    say("aborted: the target is incomplete");
                    std::process::exit(1);
                }
                say("finishing once the source has no more writes; press Ctrl-C again to abort");
            }
        });
        Ok(handle)
    }
}

pub(super) struct Cutover<'a> {
    pub source: &'a Source,
    pub followers: Vec<Follower<'a>>,
    pub target: &'a mut Target,
    pub unsupported: &'a mut Unsupported,
}

impl Cutover<'_> {
    /// Returns the number of verified keys.
    pub async fn run(&mut self, mut idle: Option<Duration>, interrupt: &Interrupt) -> Result<u64> {
        say("following the source; stop its writers, and then press Ctrl-C to finish");
        let mut progress = Progress::new();
        let mut last_write = Instant::now();
        loop {
            let writes = self.writes();
            let started = Instant::now();
            while started.elapsed() < ROUND_INTERVAL {
                self.step().await?;
            }
            let mut lag = 0;
            for follower in &mut self.followers {
                lag += follower
                    .source_offset()
                    .await?
                    .saturating_sub(follower.offset());
            }
            self.repair().await?;
            progress.update(|| format!("followed {} writes, lag {lag} bytes", self.writes()));
            if interrupt.0.load(Relaxed) {
                idle = Some(MIN_IDLE);
            }
            if self.writes() == writes
                && idle.is_some_and(|idle| last_write.elapsed() >= idle)
                && let Some(verified) = self.verify().await?
            {
                return Ok(verified);
            }
            if self.writes() != writes {
                last_write = Instant::now();
            }
        }
    }

    fn writes(&self) -> u64 {
        self.followers.iter().map(|it| it.writes).sum()
    }

    async fn step(&mut self) -> Result<()> {
        let mut has_advanced = false;
        for follower in &mut self.followers {
            has_advanced |= follower.step(self.target, self.unsupported).await?;
        }
        if !has_advanced {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Also notices changes of the topology on both sides, and evictions.
    async fn repair(&mut self) -> Result<()> {
        for (follower, primary) in self
            .followers
            .iter_mut()
            .zip(self.source.primaries().await?)
        {
            if follower.primary != primary {
                follower
                    .reconnect(transient("a shard has a new primary"))
                    .await?;
            }
            follower.repair(self.target, self.unsupported).await?;
        }
        self.target.check_evictions().await
    }

    /// Applies every write that the source has acknowledged so far.
    async fn catch_up(&mut self) -> Result<()> {
        for shard in 0..self.followers.len() {
            let mut goal = u64::MAX;
            while self.followers[shard].offset() < goal {
                // A failover can lower the source's offset.
                goal = goal.min(self.followers[shard].source_offset().await?);
                self.step().await?;
            }
        }
        self.repair().await
    }

    /// Returns `None` if the source had writes meanwhile, which voids the comparison.
    async fn verify(&mut self) -> Result<Option<u64>> {
        let writes = self.writes();
        self.catch_up().await?;
        let mut sample = Sample::default();
        let count = SAMPLE_KEYS.div_ceil(self.followers.len() as u64);
        for follower in &mut self.followers {
            follower.sample(count, self.target, &mut sample).await?;
        }
        let difference = sample.compare(self.target).await?;
        self.catch_up().await?;
        match difference {
            _ if self.writes() != writes => Ok(None),
            Some(difference) => bail!("the target differs from the source in {difference}"),
            None => Ok(Some(sample.keys)),
        }
    }
}
