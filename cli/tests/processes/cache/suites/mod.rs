//! The tests of Redis and of clients that others wrote, unmodified, on a member of ours, and on Redis itself: what fails there too
//! tells nothing of ours. Of each suite a list beside it names what fails.

mod go_redis;
mod ioredis;
mod original;
mod redis;
mod redis_py;

use anyhow::Result;

use super::{Cache, EXAMPLE, KIND};
use crate::known::{Told, judge_both};
use original::Redis;

/// How keys are served.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Mode {
    Standalone,
    Cluster,
}

/// A cache of ours, and where it is, as `host:port`.
fn ours(mode: Mode) -> Result<(Cache, String)> {
    let cache = match mode {
        Mode::Standalone => Cache::start(EXAMPLE, tempfile::tempdir()?)?,
        Mode::Cluster => Cache::of_shards(3)?,
    };
    let endpoint = cache.up.endpoints(KIND, "demo")?.remove(0);
    Ok((cache, endpoint.replace("redis://", "")))
}

/// Runs a suite on both, and holds what fails against its list. `run` is told where the server is.
fn compare(suite: &str, list: &str, mode: Mode, run: impl Fn(&str) -> Result<Told>) -> Result<()> {
    let (cache, address) = ours(mode)?;
    let on_ours = run(&address)?;
    drop(cache);
    let redis = Redis::start(mode)?;
    judge_both(suite, list, &on_ours, ("Redis", &run(redis.address())?))
}
