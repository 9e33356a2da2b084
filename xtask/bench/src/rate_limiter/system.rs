//! Starts the servers that the RateLimiter benchmark compares, pinned to the first CPU.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use quorate_devtools::tool;
use serde_json::json;

use super::super::process::{Process, pinned};
use super::super::usage;

/// The Go package of envoyproxy/ratelimit.
const SERVICE: &str =
    "github.com/envoyproxy/ratelimit/src/service_cmd@v1.4.1-0.20260122083618-3fb702589d36";
/// More than the keys of any load.
const COUNTERS: u32 = 1_100_000;
const LIMIT: u32 = 1_000_000_000;

/// The binaries under test. Third-party ones are built on demand, outside the repository.
pub struct Programs {
    /// The folder with Quorate's release binaries.
    pub release: PathBuf,
    /// The project beside this file: Limitador's library as a server, and the clients.
    pub baselines: PathBuf,
    service: PathBuf,
    /// The folder for configuration files.
    pub folder: PathBuf,
}

impl Programs {
    /// Builds the binaries.
    pub fn get(root: &Path, release: PathBuf, folder: PathBuf) -> Result<Self> {
        let home = std::env::var("HOME").context("HOME is not set")?;
        let cache = std::env::var("XDG_CACHE_HOME").unwrap_or_else(|_| format!("{home}/.cache"));
        let cache = Path::new(&cache).join("quorate");
        let target = cache.join("bench/rate-limiter");
        let mut cargo = tool::cargo(&root.join("xtask/bench/src/rate_limiter/peers"));
        cargo.args(["build", "--release", "--locked", "--quiet"]);
        let built = cargo.env("CARGO_TARGET_DIR", &target).status()?;
        ensure!(
            built.success(),
            "the other rate limiters cannot be built: see above"
        );
        let programs = cache.join("tools/go");
        let service = programs.join("service_cmd");
        if !service.exists() {
            let mut go = Command::new("go");
            go.args(["install", SERVICE]).env("GOBIN", &programs);
            let built = go.status().context("please install Go 1.27")?;
            ensure!(built.success(), "{SERVICE} cannot be built: see above");
        }
        Ok(Self {
            release,
            baselines: target.join("release/peers"),
            service,
            folder,
        })
    }
}

/// Quorate rules, one per path. They use fixed windows like the others: a token bucket this large would refill at once and use no
/// memory.
pub fn rules(count: u32) -> serde_json::Value {
    let rules = (0..count).map(|rule| {
        json!({
            "name": format!("rule-{rule}"), "by": ["user"], "limit": LIMIT, "unit": "Hour", "algorithm": "FixedWindow",
            "when": [{ "key": "path", "value": format!("/{rule}") }],
        })
    });
    rules.collect()
}

/// A limiter that runs.
pub struct System {
    /// Its name in the report.
    pub name: &'static str,
    /// Its client address.
    pub address: String,
    /// The server and its dependencies.
    processes: Vec<Process>,
}

impl System {
    /// One standalone Quorate member.
    pub fn ours(programs: &Programs, count: u32) -> Result<Self> {
        let file = programs.folder.join(format!("{count}.json"));
        std::fs::write(
            &file,
            json!({ "version": 1, "rules": rules(count) }).to_string(),
        )?;
        let mut member = pinned(programs.release.join("quorate-rate-limiter"));
        member.args(["--cluster", "bench", "--name", "bench-0"]);
        member.args(["--bind-address", "127.0.79.11", "--log-filter", "error"]);
        member.arg("--rules-file").arg(file);
        member.arg(format!("--max-counters={COUNTERS}"));
        Self::start("ours", "127.0.79.11:8081", member)
    }

    /// A service that does nothing.
    pub fn empty(programs: &Programs) -> Result<Self> {
        let mut empty = pinned(&programs.baselines);
        empty.args(["empty", "--address", "127.0.79.12:8081"]);
        Self::start("empty", "127.0.79.12:8081", empty)
    }

    /// Limitador's library.
    pub fn limitador(programs: &Programs, count: u32) -> Result<Self> {
        let mut server = pinned(&programs.baselines);
        server.args(["limitador", "--address", "127.0.79.13:8081"]);
        server.arg(format!("--rules={count}"));
        server.arg(format!("--counters={COUNTERS}"));
        Self::start("Limitador", "127.0.79.13:8081", server)
    }

    /// envoyproxy/ratelimit with its Redis.
    pub fn envoy_ratelimit(programs: &Programs, count: u32) -> Result<Self> {
        let host = "127.0.79.14";
        let rules = (0..count).map(|rule| {
            json!({
                "key": "path", "value": format!("/{rule}"),
                "descriptors": [{ "key": "user", "rate_limit": { "unit": "hour", "requests_per_unit": LIMIT } }],
            })
        });
        let rules: Vec<_> = rules.collect();
        let folder = programs.folder.join(format!("envoys-{count}"));
        std::fs::create_dir_all(folder.join("limits/config"))?;
        // JSON is YAML too.
        let config = json!({ "domain": "shop", "descriptors": rules });
        std::fs::write(folder.join("limits/config/shop.yaml"), config.to_string())?;
        let mut redis = pinned(Path::new("redis-server"));
        redis.args(["--bind", host, "--save", "", "--appendonly", "no"]);
        let mut service = pinned(&programs.service);
        service.env("RUNTIME_ROOT", folder);
        service.envs([
            ("RUNTIME_SUBDIRECTORY", "limits"),
            ("RUNTIME_WATCH_ROOT", "false"),
            ("BACKEND_TYPE", "redis"),
            ("REDIS_SOCKET_TYPE", "tcp"),
            ("REDIS_URL", "127.0.79.14:6379"),
            ("USE_STATSD", "false"),
            ("LOG_LEVEL", "error"),
            ("HOST", host),
            ("GRPC_HOST", host),
            ("DEBUG_HOST", host),
        ]);
        // It exits if Redis is not up.
        let mut redis = Self::start("Redis", "127.0.79.14:6379", redis)?;
        let mut both = Self::start("Envoy's", "127.0.79.14:8081", service)?;
        both.processes.append(&mut redis.processes);
        Ok(both)
    }

    fn start(name: &'static str, address: &str, mut command: Command) -> Result<Self> {
        Ok(Self {
            name,
            address: address.to_owned(),
            processes: vec![Process::start(&mut command, address)?],
        })
    }

    /// Its processes.
    pub fn pids(&self) -> Result<Vec<i32>> {
        self.processes.iter().map(Process::pid).collect()
    }

    /// The memory of all of them, in bytes.
    pub fn rss(&self) -> Result<u64> {
        let pids = self.pids()?;
        pids.iter().map(|pid| usage::rss_max(&[*pid])).sum()
    }
}
