//! Client load for Cache fault tests, made with redis-py, and its check: no acknowledged write is lost, and no value is invented.

pub(crate) mod fixture;
pub(crate) mod function_fixture;
pub(crate) mod log_fixture;
pub(crate) mod snapshot_fixture;

use std::io::{BufRead, BufReader, Write};
use std::net::IpAddr;
use std::path::PathBuf;
use std::process::{Child, ChildStdin, Stdio};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use serde_json::{Value, json};
use tokio::runtime::Runtime;

use crate::nameserver::program;
use crate::progress::Progress;
use crate::{Credentials, RunningWorkload, Workload, cached, redis_py_path};

const CLIENTS: &str = include_str!("clients.py");

const MIGRATION_TOOLS: &str = "
micromamba create -qy -p $PWD/valkey -c conda-forge valkey-server=9.1.0
micromamba create -qy -p $PWD/redis6 -c conda-forge redis-server=6.2.6
micromamba create -qy -p $PWD/redis8 -c conda-forge redis-server=8.8.0
python3 -m pip install -q --target python redis==8.2.1 celery==5.7.0
";

/// The folder with the Redis servers and the Python packages of the migration tests.
pub fn migration_tools() -> Result<PathBuf> {
    cached("redis-migration-2", MIGRATION_TOOLS)
}

/// The workload's configuration.
#[derive(Clone, Debug, Default)]
pub struct Clients {
    /// Each client's pause between writes.
    pub pause: Duration,
    /// The DNS server to use instead of the system's.
    pub nameserver: Option<IpAddr>,
}

/// The running clients.
struct Writers {
    child: Child,
    /// Closing it stops the clients.
    input: Mutex<Option<ChildStdin>>,
    progress: Arc<Progress>,
    /// Returns their last line of output.
    reader: Option<JoinHandle<String>>,
}

impl Workload for Clients {
    fn start_as(
        self,
        endpoints: Vec<String>,
        credentials: &Credentials,
        _: &Runtime,
    ) -> Result<Box<dyn RunningWorkload>> {
        let mut child = program("python3", self.nameserver)
            .env("PYTHONPATH", redis_py_path()?)
            .env_remove("REDIS_CA_FILE")
            .env_remove("REDIS_PASSWORD")
            .envs(credentials.ca_file.iter().map(|it| ("REDIS_CA_FILE", it)))
            .envs(credentials.password.iter().map(|it| ("REDIS_PASSWORD", it)))
            .args(["-c", CLIENTS, &self.pause.as_secs_f64().to_string()])
            .args(addresses(&endpoints)?)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()?;
        let lines = BufReader::new(
            child
                .stdout
                .take()
                .context("the client has no stdout pipe")?,
        )
        .lines();
        let progress = Progress::begin();
        let reported = Arc::clone(&progress);
        let reader = std::thread::spawn(move || {
            let mut last = String::new();
            for line in lines.map_while(Result::ok) {
                let (writes, waited) = line.split_once(' ').unwrap_or_default();
                if let (Ok(writes), Ok(waited)) = (writes.parse(), waited.parse::<f64>()) {
                    reported.count(writes, (waited * 1e6) as u64);
                }
                last = line;
            }
            last
        });
        Ok(Box::new(Writers {
            input: Mutex::new(child.stdin.take()),
            child,
            progress,
            reader: Some(reader),
        }))
    }
}

impl RunningWorkload for Writers {
    /// Clients discover members from the cluster. These addresses are for one that has lost all of them.
    fn set_endpoints(&self, endpoints: Vec<String>) {
        let mut input = self.input.lock().unwrap_or_else(PoisonError::into_inner);
        if let (Some(input), Ok(addresses)) = (&mut *input, addresses(&endpoints)) {
            // If the clients have exited, the final check reports it.
            let _ = writeln!(input, "{}", addresses.join(" "));
        }
    }

    fn now(&self) -> u64 {
        self.progress.now()
    }

    fn acknowledged(&self, from: u64, to: u64) -> (usize, usize) {
        let writes = self.progress.acknowledged(from, to);
        (writes, writes)
    }

    fn longest_without_writes(&self, from: u64, to: u64) -> u64 {
        self.progress.longest_without_writes(from, to)
    }

    fn check(mut self: Box<Self>, _: &[String], _: &Runtime) -> Result<String> {
        let mut input = self.input.lock().unwrap_or_else(PoisonError::into_inner);
        drop(input.take());
        drop(input);
        let ended = self.child.wait()?;
        ensure!(ended.success(), "the clients: {ended}");
        let last = self.reader.take().context("it is read once")?.join();
        let last = last.map_err(|_| anyhow!("a thread panicked"))?;
        let verdict: Value = serde_json::from_str(&last).with_context(|| last.clone())?;
        let keys = verdict["keys"].as_u64().unwrap_or(0);
        let expected = json!({ "keys": keys, "lost": [], "invented": [] });
        ensure!(keys > 0 && verdict == expected, "{verdict}");
        Ok(format!("{keys} keys hold their acknowledged values"))
    }
}

/// The addresses in the form that redis-py takes.
fn addresses(endpoints: &[String]) -> Result<Vec<&str>> {
    let addresses = endpoints.iter().map(|one| Some(one.split_once("://")?.1));
    let addresses = addresses.collect::<Option<Vec<_>>>();
    addresses.context("expected URLs")
}

/// Stops the clients when a test fails.
impl Drop for Writers {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
