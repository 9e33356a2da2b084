//! Memory, recovery time and the pause of moved key groups, by the size of the state.

use std::time::{Duration, Instant, UNIX_EPOCH};

use anyhow::{Context, Result, ensure};
use clap::{Args, value_parser};
use quorate_testkit::Member;
use serde_json::Value;

use super::cluster::{Cluster, DEADLINE};
use crate::output::Output;
use crate::usage;

const VALUE_BYTES: u64 = 500;
/// The load that continues during recoveries and moves.
const UPDATES_PER_SECOND: u64 = 5000;

#[derive(Debug, Args)]
pub struct StateOptions {
    /// The sizes of `state`, in megabytes.
    #[arg(long, value_delimiter = ',', default_values = ["100", "1000"], value_parser = value_parser!(u64).range(1..1_000_000))]
    megabytes: Vec<u64>,
}

impl StateOptions {
    pub fn run(&self, cluster: &Cluster, out: &mut Output) -> Result<()> {
        out.line(&format!("GROUP BY with {VALUE_BYTES} random hexadecimal digits per key, and {UPDATES_PER_SECOND} updates per second"))?;
        for (round, megabytes) in self.megabytes.iter().enumerate() {
            let (name, keys) = (format!("state{round}"), megabytes * 1_000_000 / VALUE_BYTES);
            let (sql, started) = (script(keys), Instant::now());
            let worker = cluster.apply(&name, &sql, 1)?;
            cluster.up.wait("the state is loaded", DEADLINE, || {
                Ok(cluster.metric(&worker, "records_out_total")? as u64 >= keys)
            })?;
            await_checkpoint(cluster, &worker)?;
            out.line(&format!(
                "{megabytes} MB: loaded in {:.1?} with {:.1?} of CPU, peak RSS {} MiB",
                started.elapsed(),
                usage::cpu(&[worker.pid])?,
                usage::rss_peak(worker.pid)? >> 20
            ))?;
            for (keeps_store, how) in [(true, "with"), (false, "without")] {
                let time = recover(cluster, &name, keeps_store)?;
                out.line(&format!(
                    "  from SIGKILL to the next checkpoint, {how} its RocksDB: {time:.1?}"
                ))?;
            }
            out.line(&scale_out(cluster, &name, &sql)?)?;
            cluster.delete(&name)?;
        }
        Ok(())
    }
}

/// The sink receives one row per key of the table `initial`, which shows when that has been read.
pub fn script(keys: u64) -> String {
    let table = format!(
        "(k BIGINT, v STRING) WITH ('connector' = 'datagen', 'fields.v.length' = '{VALUE_BYTES}'"
    );
    format!(
        "CREATE TABLE `initial` {table}, 'rows-per-second' = '10000000',
           'fields.k.kind' = 'sequence', 'fields.k.start' = '1', 'fields.k.end' = '{keys}');
         CREATE TABLE updates {table}, 'rows-per-second' = '{UPDATES_PER_SECOND}', 'fields.k.min' = '1', 'fields.k.max' = '{keys}');
         CREATE TABLE results (k BIGINT) WITH ('connector' = 'blackhole');
         INSERT INTO results SELECT k FROM `initial`;
         INSERT INTO results SELECT k FROM (SELECT * FROM `initial` UNION ALL SELECT * FROM updates)
           GROUP BY k HAVING LAST_VALUE(v) = ''"
    )
}

/// Waits for a checkpoint that has started after this call.
fn await_checkpoint(cluster: &Cluster, worker: &Member) -> Result<()> {
    let now = UNIX_EPOCH.elapsed()?.as_millis() as u64;
    let is_newer = |job: &Value| {
        let field = |name| job["lastCheckpoint"][name].as_u64();
        field("timeMs")
            .zip(field("durationMs"))
            .is_some_and(|(end, duration)| end - duration >= now)
    };
    cluster.await_job(worker, &is_newer).map(drop)
}

fn recover(cluster: &Cluster, name: &str, keeps_store: bool) -> Result<Duration> {
    let (worker, killed) = (cluster.worker(name, 0)?, Instant::now());
    let store = cluster.folder.join(format!(
        "s/volumes/default/data-{}/keyed-state",
        worker.name
    ));
    cluster.up.while_killed(&[worker], DEADLINE, || {
        if !keeps_store {
            std::fs::remove_dir_all(&store)
                .with_context(|| format!("cannot delete {}", store.display()))?;
        }
        Ok(())
    })?;
    await_checkpoint(cluster, &cluster.worker(name, 0)?)?;
    Ok(killed.elapsed())
}

fn scale_out(cluster: &Cluster, name: &str, sql: &str) -> Result<String> {
    let groups = cluster.metric(&cluster.worker(name, 0)?, "key_groups")?;
    let (share, started) = ((groups / 3.0).floor(), Instant::now());
    cluster.apply(name, sql, 3)?;
    let workers = [cluster.worker(name, 1)?, cluster.worker(name, 2)?];
    let (mut moves, mut total, mut longest) = (0.0, 0.0, 0f64);
    for worker in &workers {
        cluster.up.wait("the key groups have moved", DEADLINE, || {
            Ok(cluster.metric(worker, "key_groups")? >= share)
        })?;
    }
    let elapsed = started.elapsed();
    for worker in &workers {
        await_checkpoint(cluster, worker)?;
        let count = cluster.metric(worker, "move_pause_seconds_count")?;
        ensure!(count > 0.0, "the key groups were restored instead of moved");
        moves += count;
        total += cluster.metric(worker, "move_pause_seconds_sum")?;
        let buckets = cluster.series(worker, "move_pause_seconds_bucket")?;
        let bucket = buckets.iter().find(|(_, below)| *below >= count);
        let bound = bucket.and_then(|(labels, _)| labels.rsplit('"').nth(1));
        longest = longest.max(bound.context("no bucket")?.parse()?);
    }
    Ok(format!(
        "  scaled to 3 workers in {elapsed:.1?}: {moves} moves paused for {:.1} ms on average, and at most {:.0} ms",
        total / moves * 1000.0,
        longest * 1000.0
    ))
}
