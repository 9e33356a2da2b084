//! Runs the unmodified test suites of Redis and its clients against a Cache and against Redis. A test that also fails on Redis
//! says nothing about the Cache. A list next to each suite names its known failures.

mod applications;
mod differential;
mod go_redis;
mod ioredis;
mod queues;
mod redis;
mod redis_py;
mod reference;

use anyhow::Result;
use serde_json::json;

use super::{Cache, KIND, volatile};
use crate::known_failures::{SuiteResult, check_both};
use reference::Redis;

/// The server topology.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Mode {
    Standalone,
    Cluster,
}

/// Starts a Cache, and returns it with its `host:port`.
fn start_cache(mode: Mode) -> Result<(Cache, String)> {
    let spec = match mode {
        Mode::Standalone => json!({ "eviction": "S3Fifo" }),
        Mode::Cluster => {
            json!({ "mode": "Cluster", "shards": 3, "replicas": 1, "eviction": "S3Fifo" })
        }
    };
    let cache = Cache::of(&volatile(spec), tempfile::tempdir()?)?;
    let endpoint = cache.up.endpoints(KIND, "demo")?.remove(0);
    Ok((cache, endpoint.replace("redis://", "")))
}

/// Runs a suite on both servers, and compares the failures with its list. `run` receives the server's address.
fn compare(
    suite: &str,
    list: &str,
    mode: Mode,
    run: impl Fn(&str) -> Result<SuiteResult>,
) -> Result<()> {
    let (cache, address) = start_cache(mode)?;
    let on_ours = run(&address)?;
    drop(cache);
    let redis = Redis::start(mode)?;
    check_both(suite, list, &on_ours, ("Redis", &run(redis.address())?))
}
