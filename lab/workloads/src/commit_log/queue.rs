//! The `queue` workload on a log. Each partition is a queue, whose head is the committed offset of
//! one consumer group.

use std::sync::Arc;

use anyhow::Result;
use async_trait::async_trait;
use serde_json::Value;
use tokio::sync::Mutex;

use super::session::Session;
use super::topic::Topic;
use crate::driver::Worker;
use crate::endpoints::Endpoints;
use crate::process::Process;
use crate::request::{Failure, Request, Response};
use crate::retry::Retry;

pub(super) struct QueueClient {
    pub session: Session,
    /// A partition has one consumer at a time, as a group's assignment would ensure.
    pub assignments: Arc<[Mutex<()>]>,
}

#[async_trait]
impl Worker for QueueClient {
    async fn step(&mut self, process: &mut Process) -> Result<()> {
        let partition = process.rng.i32(0..self.session.topic.partitions);
        if process.rng.bool() {
            return self
                .session
                .send(process, "enqueue", partition)
                .await
                .map(drop);
        }
        let _assignment = self.assignments[partition as usize].lock().await;
        let mut request = Request::new("dequeue", Some(partition.to_string()), Value::Null);
        let invoked = process.now();
        let response = dequeue(
            &mut self.session,
            &process.endpoints(),
            partition,
            &mut request.value,
        )
        .await;
        self.session
            .record(process, &request, invoked, response)
            .map(drop)
    }
}

/// Sets `in_doubt` to the element if its commit is indeterminate.
async fn dequeue(
    session: &mut Session,
    endpoints: &Endpoints,
    partition: i32,
    in_doubt: &mut Value,
) -> Response {
    let group = session.topic.name.clone();
    let head = session
        .committed(endpoints, group.clone(), partition)
        .await?;
    let Some(&(offset, element)) = session.fetch(endpoints, partition, head).await?.first() else {
        return Ok(Value::Null);
    };
    session
        .commit(endpoints, group, partition, offset + 1)
        .await
        .inspect_err(|_| *in_doubt = element.into())?;
    Ok(element.into())
}

/// The elements from the head to the offset `end`.
async fn drain(session: &mut Session, endpoints: &Endpoints, partition: i32, end: i64) -> Response {
    let mut next = session
        .committed(endpoints, session.topic.name.clone(), partition)
        .await?;
    let mut elements = Vec::new();
    while next <= end {
        let records = session.fetch(endpoints, partition, next).await?;
        let Some((last, _)) = records.last() else {
            return Err(Failure::Fail(format!(
                "partition {partition} ends before offset {end}"
            )));
        };
        next = last + 1;
        elements.extend(records.iter().map(|(_, element)| *element));
    }
    Ok(elements.into())
}

/// Drains every partition.
pub(super) async fn finish(topic: &Arc<Topic>, process: &Process) -> Result<()> {
    let mut session = Session::new(topic);
    for partition in 0..topic.partitions {
        let end = session
            .send_end_marker(process, "enqueue", partition)
            .await?;
        let request = Request::new("drain", Some(partition.to_string()), Value::Null);
        let retry = Retry::start();
        loop {
            let attempt = async {
                let invoked = process.now();
                let response = drain(&mut session, &process.endpoints(), partition, end).await;
                session.record(process, &request, invoked, response.clone())?;
                Ok(response?)
            };
            if retry.attempt(attempt).await?.is_some() {
                break;
            }
        }
    }
    Ok(())
}
