//! Follows all shards of the source until the user ends that, and the source has no more writes.

use std::time::{Duration, Instant};

use anyhow::Result;
use futures::future::try_join_all;

use crate::comparison::{Comparison, Outcome};
use crate::follower::Follower;
use crate::progress::Progress;
use crate::retry::transient;
use crate::source::Source;
use crate::source_guard::AWAITS_PING;
use crate::support::Unsupported;
use crate::target::Target;

const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// How often stale keys are copied and the lag is measured.
const ROUND_INTERVAL: Duration = Duration::from_millis(500);
/// How long the source must have had no write after Ctrl-C.
pub(crate) const MIN_IDLE: Duration = Duration::from_secs(1);

pub(crate) struct Cutover<'a> {
    pub source: &'a Source,
    pub followers: Vec<Follower<'a>>,
    pub target: &'a mut Target,
    pub unsupported: &'a mut Unsupported,
}

impl Cutover<'_> {
    /// Returns the outcome of a comparison during which the source had no writes.
    pub async fn run(
        &mut self,
        mut idle: Option<Duration>,
        is_requested: fn() -> Result<bool>,
    ) -> Result<Outcome> {
        is_requested()?;
        self.source
            .reporter
            .say("following the source; stop its writers, and then press Ctrl-C to finish");
        let mut progress = Progress::new(self.source.reporter);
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
            if is_requested()? {
                idle = Some(MIN_IDLE);
            }
            if self.writes() == writes
                && idle.is_some_and(|idle| last_write.elapsed() >= idle)
                && let Some(outcome) = self.verify().await?
            {
                return Ok(outcome);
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

    /// Returns `None` if the comparison is void, as after a write to the source.
    async fn verify(&mut self) -> Result<Option<Outcome>> {
        let writes = self.writes();
        self.catch_up().await?;
        if self.writes() != writes {
            return Ok(None);
        }
        let offsets = Vec::from_iter(self.followers.iter().map(Follower::offset));
        let comparison = self.target.start_comparison(self.unsupported.may_skip)?;
        self.set_comparison(Some(&comparison));
        let shards = self.followers.iter_mut().map(|it| it.read_all(&comparison));
        let (were_read, ()) =
            tokio::try_join!(try_join_all(shards), self.target.read_all(&comparison))?;
        self.await_primaries(&offsets).await?;
        self.catch_up().await?;
        self.set_comparison(None);
        if self.writes() != writes {
            self.source
                .reporter
                .say("the source had writes during the comparison, which will be repeated");
        } else if were_read.contains(&false) {
            self.source
                .reporter
                .say("the comparison was interrupted, and will be repeated");
        } else {
            return Ok(Some(comparison.finish(self.target.time().await?)?));
        }
        Ok(None)
    }

    fn set_comparison(&mut self, comparison: Option<&Comparison>) {
        for follower in &mut self.followers {
            follower.comparison = comparison.cloned();
        }
    }

    /// A replica that is cut off from its primary has no writes either. So each replica must pass on
    /// something after these offsets, such as the ping that a primary sends every 10 s.
    async fn await_primaries(&mut self, offsets: &[u64]) -> Result<()> {
        for (shard, offset) in offsets.iter().enumerate() {
            let mut progress = Progress::new(self.source.reporter);
            while self.followers[shard].is_replica && self.followers[shard].offset() == *offset {
                progress.update(|| AWAITS_PING.into());
                self.step().await?;
            }
        }
        Ok(())
    }
}
