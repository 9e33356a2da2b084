//! The `log` workload. Each client sends to all partitions, polls one, and commits its position in
//! a consumer group of its own.

use std::sync::Arc;

use anyhow::{Result, ensure};
use async_trait::async_trait;
use serde_json::{Value, json};

use super::session::Session;
use super::topic::Topic;
use crate::driver::Worker;
use crate::process::Process;
use crate::request::{Failure, Request};
use crate::retry::Retry;

pub(super) struct LogClient {
    session: Session,
    index: usize,
    /// The partition that it polls.
    partition: i32,
    /// The next offset to poll.
    position: i64,
    /// The position of its last commit.
    committed: i64,
}

#[async_trait]
impl Worker for LogClient {
    async fn step(&mut self, process: &mut Process) -> Result<()> {
        let partition = process.rng.i32(0..self.session.topic.partitions);
        match process.rng.u8(..20) {
            // Commits without progress would count as writes, and hide an outage of the partition.
            0 if self.position > self.committed => self.commit(process).await,
            1 => self.read_committed(process).await.map(drop),
            0..8 => self.poll(process).await.map(drop),
            _ => self
                .session
                .send(process, "send", partition)
                .await
                .map(drop),
        }
    }
}

impl LogClient {
    pub fn new(topic: &Arc<Topic>, index: usize) -> Self {
        let partition = index as i32 % topic.partitions;
        Self {
            session: Session::new(topic),
            index,
            partition,
            position: 0,
            committed: 0,
        }
    }

    /// Returns the number of records.
    async fn poll(&mut self, process: &Process) -> Result<Result<usize, Failure>> {
        let request = Request::new(
            "poll",
            Some(self.partition.to_string()),
            self.position.into(),
        );
        let invoked = process.now();
        let records = self
            .session
            .fetch(&process.endpoints(), self.partition, self.position)
            .await;
        if let Ok([.., (last, _)]) = records.as_deref() {
            self.position = last + 1;
        }
        self.session.record(
            process,
            &request,
            invoked,
            records.clone().map(|it| json!(it)),
        )?;
        Ok(records.map(|records| records.len()))
    }

    fn group(&self) -> String {
        format!("{}-{}", self.session.topic.name, self.index)
    }

    fn group_request(&self, f: &'static str, value: Value) -> Request {
        Request::new(
            f,
            Some(format!("group-{}/{}", self.index, self.partition)),
            value,
        )
    }

    async fn commit(&mut self, process: &Process) -> Result<()> {
        let (request, invoked) = (
            self.group_request("commit", self.position.into()),
            process.now(),
        );
        self.committed = self.position;
        let done = self
            .session
            .commit(
                &process.endpoints(),
                self.group(),
                self.partition,
                self.position,
            )
            .await;
        self.session
            .record(process, &request, invoked, done.map(Value::from))
            .map(drop)
    }

    async fn read_committed(&mut self, process: &Process) -> Result<Result<i64, Failure>> {
        let (request, invoked) = (self.group_request("committed", Value::Null), process.now());
        let offset = self
            .session
            .committed(&process.endpoints(), self.group(), self.partition)
            .await;
        self.session
            .record(process, &request, invoked, offset.clone().map(Value::from))?;
        Ok(offset)
    }

    async fn poll_past(&mut self, process: &Process, end: i64) -> Result<()> {
        while self.poll(process).await?? > 0 {}
        ensure!(
            self.position > end,
            "partition {} ends before offset {end}",
            self.partition
        );
        Ok(())
    }
}

/// Reads every partition from its start, and every group's offset.
pub(super) async fn finish(topic: &Arc<Topic>, clients: usize, process: &Process) -> Result<()> {
    for partition in 0..topic.partitions {
        let mut client = LogClient::new(topic, partition as usize);
        let end = client
            .session
            .send_end_marker(process, "send", partition)
            .await?;
        let retry = Retry::start();
        while retry
            .attempt(client.poll_past(process, end))
            .await?
            .is_none()
        {}
    }
    for index in 0..clients {
        let (mut client, retry) = (LogClient::new(topic, index), Retry::start());
        while retry
            .attempt(async { Ok(client.read_committed(process).await??) })
            .await?
            .is_none()
        {}
    }
    Ok(())
}
