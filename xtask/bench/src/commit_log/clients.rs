//! Builds and runs the CommitLog benchmark's librdkafka load generator, `clients.c`.

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use anyhow::{Context, Result};
use quorate_devtools::tool;
use serde::Deserialize;

use super::scenarios::Scenario;

/// The load generator's binary.
pub struct Clients(PathBuf);

/// The load generator's output.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Measurement {
    /// Records per second.
    pub per_second: f64,
    /// p50, p99 and p99.9 from a record's scheduled time to its acknowledgement. Only for a fixed rate.
    pub micros: Option<[f64; 3]>,
    /// What a consumer replayed meanwhile.
    #[serde(skip)]
    pub replayed: Replayed,
}

/// The result of a replay.
#[derive(Debug, Default)]
pub struct Replayed {
    pub records: u64,
    pub bytes_per_second: f64,
    /// The producer's p99 in microseconds just before the replay. A shared disk's latency drifts too much for an older baseline.
    pub p99_before: f64,
}

impl Measurement {
    /// The p99 latency in microseconds, or NaN without a fixed rate.
    pub fn p99(&self) -> f64 {
        self.micros.map_or(f64::NAN, |[_, p99, _]| p99)
    }
}

impl Clients {
    /// Compiles the load generator into a folder.
    pub fn build(folder: &Path) -> Result<Self> {
        let folder = folder.to_str().context("non-UTF-8 path")?;
        let program = format!("{folder}/kafka-clients");
        let source = format!("{program}.c");
        std::fs::write(&source, include_str!("clients.c"))?;
        tool::run("cc", &["-O2", "-o", &program, &source, "-lrdkafka"])
            .context("the clients cannot be built: apt-get install librdkafka-dev")?;
        Ok(Self(program.into()))
    }

    /// Creates a topic explicitly, because the systems' defaults differ. Returns the seconds until each partition had a record.
    pub fn create(
        &self,
        scenario: &Scenario,
        address: &str,
        topic: &str,
        syncs: bool,
    ) -> Result<f64> {
        let flush = if syncs { 1 } else { i64::MAX };
        let [partitions, replicas, flush] =
            [scenario.partitions, scenario.replicas, flush].map(|number| number.to_string());
        let stdout = tool::run(
            &self.0,
            &["create", address, topic, &partitions, &replicas, &flush],
        )?;
        Ok(stdout.trim().parse()?)
    }

    /// Starts a consumer at the beginning of a topic. It stops when its standard input is closed.
    pub fn replay(&self, address: &str, topic: &str, partitions: i64) -> Result<Child> {
        let mut command = Command::new(&self.0);
        command.args(["replay", address, topic, &partitions.to_string()]);
        Ok(command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()?)
    }

    /// Runs a scenario against a topic.
    pub fn run(
        &self,
        scenario: &Scenario,
        address: &str,
        topic: &str,
        records: u64,
    ) -> Result<Measurement> {
        let [records, bytes, rate] =
            [records, scenario.bytes, scenario.rate.unwrap_or(0)].map(|number| number.to_string());
        let mut arguments = vec![address, topic, &records];
        if let Some(settings) = scenario.settings {
            arguments.extend([&bytes, &rate, "acks=all"]);
            arguments.extend(settings);
        }
        let stdout = tool::run(&self.0, &arguments)?;
        serde_json::from_str(&stdout).with_context(|| stdout.clone())
    }
}
