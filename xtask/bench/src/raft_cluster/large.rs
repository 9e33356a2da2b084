//! The RaftCluster benchmarks with a large store: memory, and backup and restore.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::Method;
use quorate_testkit::Up;
use quorate_testkit::raft_cluster::KIND;
use serde_json::json;
use tokio::runtime::Runtime;

use super::client::KvClient;
use super::cluster::{self, NAME};
use crate::usage;

/// The default of `limits.maxBatchOperations`.
const BATCH: u64 = 128;
const WRITERS: u64 = 8;

/// Writes `keys` keys, with values that do not compress.
pub fn fill(up: &Up, runtime: &Runtime, keys: u64, value_bytes: usize) -> Result<()> {
    let endpoints = up.endpoints(KIND, NAME)?;
    let writers = (0..WRITERS)
        .zip(endpoints.iter().cycle().cloned())
        .map(|(writer, endpoint)| {
            runtime.spawn(async move {
                let mut client = KvClient::connect(&endpoint, None).await?;
                let random: Vec<_> = std::iter::repeat_with(|| fastrand::u8(..))
                    .take(value_bytes * 1024)
                    .collect();
                let values: Vec<_> = random
                    .chunks(value_bytes)
                    .map(|value| STANDARD.encode(value))
                    .collect();
                let mut values = values.iter().cycle();
                for first in (writer * BATCH..keys).step_by((WRITERS * BATCH) as usize) {
                    let put = |(key, value)| {
                        format!(
                            r#"{{"put":{{"key":"{}","value":"{value}"}}}}"#,
                            STANDARD.encode(format!("k{key:07}"))
                        )
                    };
                    let puts: Vec<_> = (first..keys.min(first + BATCH))
                        .zip(&mut values)
                        .map(put)
                        .collect();
                    let body =
                        bytes::Bytes::from(format!(r#"{{"operations":[{}]}}"#, puts.join(",")));
                    let started = Instant::now();
                    while let status = client
                        .send(Method::POST, "/kv:batch".into(), body.clone())
                        .await?
                        && !status.is_success()
                    {
                        ensure!(
                            status.is_server_error() && started.elapsed() < Duration::from_secs(60),
                            "a batch got {status}"
                        );
                        tokio::time::sleep(Duration::from_millis(100)).await;
                    }
                }
                anyhow::Ok(())
            })
        });
    writers
        .collect::<Vec<_>>()
        .into_iter()
        .try_for_each(|writer| runtime.block_on(writer)?)
}

/// The highest peak RSS of the members, in MiB.
pub fn peak_memory(up: &Up) -> Result<u64> {
    cluster::pids(up)?
        .into_iter()
        .try_fold(0, |peak, pid| Ok((usage::rss_peak(pid)? >> 20).max(peak)))
}

/// Backs up 1 GB to a volume, and restores it into a new cluster.
pub fn backup(binaries: &Path, folder: &Path, runtime: &Runtime) -> Result<String> {
    let volume = json!({ "claimName": "backups" });
    let up = cluster::start(binaries, folder, &json!({ "backup": { "volume": volume } }))?;
    fill(&up, runtime, 1_000_000, 1000)?;
    let started = Instant::now();
    let name = up.run(&["backup", "create", "raftcluster/demo"])?;
    let (backup, memory) = (started.elapsed(), peak_memory(&up)?);
    let bytes = up.get(KIND, NAME)?["status"]["backup"]["backups"][0]["bytes"].take();
    up.run(&["delete", KIND, NAME])?;
    up.run(&["delete", "pvc", "-l", "app.kubernetes.io/instance=demo"])?;
    drop(up);
    let started = Instant::now();
    let up = cluster::start(
        binaries,
        folder,
        &json!({ "restoreFrom": { "name": name.trim(), "volume": volume } }),
    )?;
    let restore = started.elapsed();
    ensure!(
        up.run(&["kv", "list", "k0999"])?.lines().count() == 1000,
        "the restore lacks keys"
    );
    Ok(format!(
        "a million values of 1,000 bytes, stored in {bytes} bytes: backup with verification {backup:.1?} (peak RSS {memory} MiB); \
         restore until three members are Ready {restore:.1?} (peak RSS {} MiB)",
        peak_memory(&up)?
    ))
}
