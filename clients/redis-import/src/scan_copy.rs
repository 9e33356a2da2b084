//! Copies a source that cannot be followed, with `SCAN` and `DUMP`.
//!
//! Its writes are found by comparing all keys. Those that differ are copied again, until a comparison
//! finds none. A key is compared as it was when it was read, so a comparison counts only if the source
//! had no write meanwhile.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use quorate_cache_formats::file::KeyValue;
use quorate_cache_formats::memory::MemoryEstimate;
use quorate_cache_formats::payload;
use quorate_net_client::redis::Reply;
use quorate_resp::Request;

use crate::compare::read_both;
use crate::comparison::Outcome;
use crate::cutover::MIN_IDLE;
use crate::libraries;
use crate::progress::{Progress, Reporter};
use crate::rdb_file::MAX_VALUE_MEMORY;
use crate::session::Session;
use crate::snapshot::Totals;
use crate::source::Source;
use crate::source_guard::{AWAITS_PING, BECAME_EMPTY, History, is_replica};
use crate::source_reads::{self, DUMP_KEYS};
use crate::stale_keys::Key;
use crate::support::{TargetKind, TargetLimits, Unsupported};
use crate::target::Target;
use crate::write_counts::WriteCounts;

const NO_WRITE_COUNTS: &str = "the source has no INFO commandstats, so the import cannot tell whether its writers have stopped; a write during the last comparison may be lost";
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// If so many comparisons in a row find the same differences, copying again does not help.
const MAX_REPEATS: usize = 3;

pub(crate) struct ScanCopy<'a> {
    pub source: &'a Source,
    pub history: &'a mut History,
    pub unsupported: &'a mut Unsupported,
}

impl ScanCopy<'_> {
    /// Connections to shards that still have the data that was copied so far.
    async fn connect(&mut self) -> Result<Vec<Session>> {
        let mut shards = self.source.connect().await?;
        self.history.check(&mut shards).await?;
        Ok(shards)
    }

    async fn write_counts(&mut self) -> Result<Option<WriteCounts>> {
        WriteCounts::read(&mut self.connect().await?).await
    }

    /// Reads all keys, and writes nothing.
    pub async fn check(
        &mut self,
        limits: &TargetLimits,
        memory: &mut MemoryEstimate,
    ) -> Result<Totals> {
        if self.write_counts().await?.is_none() {
            self.source.reporter.warn(NO_WRITE_COUNTS);
        }
        let mut totals = Totals::default();
        let mut progress = Progress::new(self.source.reporter);
        for mut shard in self.connect().await? {
            let check = |entry: &KeyValue| {
                progress.update(|| format!("checked {} keys", totals.keys));
                totals.check(entry, limits, self.unsupported, memory)
            };
            source_reads::read_all(&mut shard, check)
                .await
                .context("the source failed")?;
            let libraries = read_libraries(&mut shard, self.source.reporter).await?;
            if limits.kind == TargetKind::GeoStore {
                libraries
                    .iter()
                    .try_for_each(|code| self.unsupported.add_library(code))?;
            } else {
                totals.add_libraries(&libraries);
            }
        }
        Ok(totals)
    }

    pub async fn load(&mut self, target: &mut Target) -> Result<()> {
        // A library that the target refuses must show now, and not while the applications are stopped.
        self.copy_libraries(target).await?;
        let mut progress = Progress::new(self.source.reporter);
        let mut copied = 0;
        for mut shard in self.connect().await? {
            let write = async |batch: Vec<KeyValue>| {
                copied += batch.len();
                progress.update(|| format!("copied {copied} keys"));
                let entries = batch
                    .into_iter()
                    .map(|it| ((it.database, it.key.clone()), Some(it)));
                target.replace(entries, self.unsupported).await
            };
            source_reads::read_batches(&mut shard, write).await?;
        }
        self.source.reporter.say(&format!("copied {copied} keys"));
        self.unsupported.check()
    }

    /// Waits for the user or for `idle`, and returns the outcome of the last comparison.
    pub async fn finish(
        &mut self,
        target: &mut Target,
        idle: Option<Duration>,
        is_requested: fn() -> Result<bool>,
    ) -> Result<Outcome> {
        is_requested()?;
        self.source.reporter.say(
            "not following the source; stop its writers, and then press Ctrl-C to copy what has changed",
        );
        let started = Instant::now();
        while !is_requested()? && idle.is_none_or(|idle| started.elapsed() < idle) {
            target.check_evictions().await?;
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        let mut previous = 0;
        let mut repeats = 0;
        loop {
            self.await_primaries().await?;
            let counts = self.write_counts().await?;
            let counted_at = Instant::now();
            let comparison = read_both(self.source, target, self.unsupported.may_skip).await?;
            let is_source_empty = comparison.is_source_empty();
            let mut keys = Vec::new();
            let mut state = 0;
            let outcome = comparison.finish_with(target.time().await?, |key, key_state| {
                keys.push(key);
                state ^= key_state;
            })?;
            ensure!(!is_source_empty || outcome.check().is_ok(), BECAME_EMPTY);
            // Also after the last comparison, which cannot tell whether a key that is expiring has changed.
            self.copy(keys, target).await?;
            target.check_evictions().await?;
            repeats = if state == previous { repeats + 1 } else { 1 };
            previous = state;
            if outcome.check().is_err() && repeats < MAX_REPEATS {
                self.source.reporter.say(
                    "copied the keys that differ; if this repeats, the source still has writers",
                );
                continue;
            }
            self.copy_libraries(target).await?;
            // The comparison of a few keys is shorter than the time between two writes.
            tokio::time::sleep(MIN_IDLE.saturating_sub(counted_at.elapsed())).await;
            self.source.ensure_linked().await?;
            let written = match (counts, self.write_counts().await?) {
                (Some(before), Some(after)) => after.changed_since(&before),
                (None, None) => return Ok(outcome),
                _ => continue,
            };
            if written.is_empty() {
                return Ok(outcome);
            }
            self.source.reporter.say(&format!(
                "the source had writes during the comparison, which will be repeated: {}",
                written.join(", ")
            ));
        }
    }

    /// Waits until each replica has passed on something new, such as its primary's ping.
    async fn await_primaries(&mut self) -> Result<()> {
        for mut shard in self.connect().await? {
            let mut progress = Progress::new(self.source.reporter);
            let mut info = shard.call("INFO replication").await?;
            let offset = info.field("master_repl_offset");
            while is_replica(&info) && source_reads::offset_in(&info).map(Some)? == offset {
                progress.update(|| AWAITS_PING.into());
                tokio::time::sleep(POLL_INTERVAL).await;
                info = shard.call("INFO replication").await?;
            }
        }
        Ok(())
    }

    async fn copy(&mut self, mut keys: Vec<Key>, target: &mut Target) -> Result<()> {
        let source = self.source;
        // By database within a shard, which saves a `SELECT` per key.
        keys.sort_by_cached_key(|key| (source.shard_of(&key.1), key.0));
        let mut shards = self.connect().await?;
        for keys in keys.chunk_by(|a, b| source.shard_of(&a.1) == source.shard_of(&b.1)) {
            let shard = &mut shards[source.shard_of(&keys[0].1)];
            for keys in keys.chunks(DUMP_KEYS) {
                let (entries, _) = source_reads::dump(shard, keys)
                    .await
                    .context("the source failed")?;
                target
                    .replace(keys.iter().cloned().zip(entries), self.unsupported)
                    .await?;
            }
        }
        self.unsupported.check()
    }

    async fn copy_libraries(&mut self, target: &mut Target) -> Result<()> {
        if target.limits.kind == TargetKind::GeoStore {
            return Ok(());
        }
        for mut shard in self.connect().await? {
            for code in read_libraries(&mut shard, self.source.reporter).await? {
                libraries::load(&code, target).await?;
            }
        }
        Ok(())
    }
}

async fn read_libraries(shard: &mut Session, reporter: Reporter) -> Result<Vec<Vec<u8>>> {
    match shard.request(&Request::of(["FUNCTION", "DUMP"])).await? {
        // Redis 6 has no functions.
        Reply::Error(error) if error.starts_with("ERR unknown command") => Ok(Vec::new()),
        Reply::Error(error) if error.starts_with("NOPERM") => {
            reporter.warn(&format!("function libraries are not imported: {error}"));
            Ok(Vec::new())
        }
        reply => Ok(payload::decode_libraries(
            reply.checked()?.bytes(),
            MAX_VALUE_MEMORY,
        )?),
    }
}
