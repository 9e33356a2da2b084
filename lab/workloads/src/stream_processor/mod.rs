//! The `pipeline` workload on a StreamProcessor. Its clients talk only to the job's brokers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use async_trait::async_trait;
use quorate_check::Checker;
use quorate_kind_clients::commit_log::client::Client;
use quorate_kind_clients::stream_processor::read_committed;
use quorate_lab_plan::WorkloadName;
use serde_json::{Value, json};

use crate::commit_log::session::Session;
use crate::commit_log::topic::{Producer, Topic};
use crate::config::Config;
use crate::driver::{Driver, Worker};
use crate::options::allow_only;
use crate::process::Process;
use crate::request::Request;
use crate::retry::{Retry, SETTLE_TIMEOUT};
use crate::system::System;

/// The job that the workload checks.
pub const PIPELINE_SQL: &str = include_str!("pipeline.sql");
const INPUT: &str = "lab-input";
const MODULUS: u64 = 200;
const DEFAULT_PARTITIONS: u64 = 6;
/// Each poll reads all three topics.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

pub(crate) const SYSTEM: System = System {
    name: "StreamProcessor",
    driver,
    checkers: |_| vec![Checker::Pipeline],
};

struct Pipeline(Arc<Topic>);

fn driver(config: &Config) -> Result<Box<dyn Driver>> {
    let name = config.workload.name;
    ensure!(
        name == WorkloadName::Pipeline,
        "StreamProcessor has `pipeline`, not `{name}`"
    );
    allow_only(config, &["keys"])?;
    ensure!(
        config.spec.get("sql").is_none_or(|sql| sql == PIPELINE_SQL),
        "`pipeline` has its own script; remove target.spec.sql"
    );
    Ok(Box::new(Pipeline(Arc::new(Topic {
        name: INPUT.into(),
        partitions: config
            .workload
            .keys
            .unwrap_or(DEFAULT_PARTITIONS)
            .try_into()?,
        producer: Producer::Idempotent,
        timeout: config.workload.timeout,
        last_record: 0.into(),
    }))))
}

#[async_trait]
impl Driver for Pipeline {
    /// Waits for the first output, so that no fault precedes the job's start.
    async fn setup(&self, process: &mut Process) -> Result<()> {
        let (mut session, endpoints) = (Session::new(&self.0), process.endpoints());
        session.create_topic(&endpoints).await?;
        session.send(process, "produce", 0).await??;
        let copies = session
            .call(&endpoints, |it| {
                read_committed(&mut it.client, "lab-copies")
            })
            .await?;
        ensure!(!copies.is_empty(), "the job has published nothing");
        Ok(())
    }

    fn worker(&self, _: usize) -> Box<dyn Worker> {
        Box::new(InputProducer(Session::new(&self.0)))
    }

    async fn finish(&self, process: &mut Process) -> Result<()> {
        let mut session = Session::new(&self.0);
        for partition in 0..self.0.partitions {
            session
                .send_end_marker(process, "produce", partition)
                .await?;
        }
        let (started, retry) = (Instant::now(), Retry::start());
        loop {
            let (invoked, endpoints) = (process.now(), process.endpoints());
            let read = retry
                .attempt(session.call(&endpoints, |it| read_topics(&mut it.client)))
                .await?;
            // Output that is still missing after the timeout counts as lost.
            if let Some((topics, _)) =
                read.filter(|(_, is_complete)| *is_complete || started.elapsed() > SETTLE_TIMEOUT)
            {
                let request = Request::new("read", None, Value::Null);
                return process.record("", &request, invoked, Ok(topics)).map(drop);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

/// The final read, and whether the output has caught up with the input.
fn read_topics(client: &mut Client) -> Result<(Value, bool)> {
    let copies: Vec<_> = read_committed(client, "lab-copies")?
        .iter()
        .map(|row| row["n"].as_u64())
        .collect();
    let totals = read_committed(client, "lab-totals")?;
    let totals: Vec<_> = totals
        .iter()
        .map(|row| ["remainder", "records", "total"].map(|it| row[it].as_u64()))
        .collect();
    let input = read_committed(client, INPUT)?;
    let copied = BTreeSet::from_iter(&copies);
    let counts = BTreeMap::from_iter(totals.iter().map(|[key, count, _]| (key, *count)));
    let is_complete =
        copied.len() >= input.len() && counts.values().flatten().sum::<u64>() >= input.len() as u64;
    Ok((
        json!({ "modulus": MODULUS, "input": input, "copies": copies, "totals": totals }),
        is_complete,
    ))
}

struct InputProducer(Session);

#[async_trait]
impl Worker for InputProducer {
    async fn step(&mut self, process: &mut Process) -> Result<()> {
        let partition = process.rng.i32(0..self.0.topic.partitions);
        self.0.send(process, "produce", partition).await.map(drop)
    }
}
