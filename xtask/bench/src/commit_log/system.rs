//! Starts the brokers that the CommitLog benchmark compares.

use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use quorate_testkit::Up;
use quorate_testkit::commit_log::Brokers;
use serde_json::json;

const DEADLINE: Duration = Duration::from_secs(300);
const OURS: &str = "127.0.78.1";

/// Brokers that run together.
pub struct System {
    /// The bootstrap address.
    pub address: String,
    /// Their processes.
    pub pids: Vec<i32>,
    /// Time from start to the first response.
    pub started_in: Duration,
    _brokers: Option<Brokers>,
    _up: Option<Up>,
}

impl System {
    /// Starts this many Quorate brokers.
    pub fn ours(release: &Path, folder: &Path, brokers: usize) -> Result<Self> {
        if brokers > 1 {
            return Self::several(release, folder, brokers);
        }
        let data = folder.join("ours");
        std::fs::create_dir_all(&data)?;
        let mut broker = Command::new(release.join("quorate-commit-log"));
        broker.args(["--cluster", "bench", "--name", "bench-0"]);
        broker.args(["--bind-address", OURS, "--partitions-per-broker", "2100"]);
        broker.arg("--data-dir").arg(data);
        Brokers::start(vec![(format!("{OURS}:9092"), broker)]).map(Self::from)
    }

    fn several(release: &Path, folder: &Path, brokers: usize) -> Result<Self> {
        let resource = json!({
            "apiVersion": "quorate.dev/v1alpha1", "kind": "CommitLog",
            "metadata": { "name": "bench", "namespace": "default" }, "spec": { "brokers": brokers, "limits": { "partitionsPerBroker": 4000 } },
        });
        let file = folder.join("resource.yaml");
        std::fs::write(&file, resource.to_string())?;
        let (file, started) = (file.to_str().context("non-UTF-8 path")?, Instant::now());
        let up = Up::start(&release.join("quorate"), &folder.join("s"), &["-f", file])?;
        up.wait_ready("commitlogs", "bench", DEADLINE)?;
        let members = up.members()?;
        Ok(Self {
            address: format!("{}:9092", members.first().context("no broker")?.address),
            pids: members.iter().map(|member| member.pid).collect(),
            started_in: started.elapsed(),
            _brokers: None,
            _up: Some(up),
        })
    }
}

impl From<Brokers> for System {
    fn from(brokers: Brokers) -> Self {
        Self {
            address: brokers.address.clone(),
            pids: brokers.pids(),
            started_in: brokers.started_in,
            _brokers: Some(brokers),
            _up: None,
        }
    }
}
