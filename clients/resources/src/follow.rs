//! Follows the logs of a changing set of pods, across restarts, replacements and disconnects.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::time::Duration;

use jiff::Timestamp;
use quorate_local::LogOptions;
use serde_json::Value;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::client::ResourceClient;
use crate::error::ClientError;
use crate::lines::Lines;
use crate::logs::local_log;
use crate::query::{Query, metadata};
use crate::watch::WatchEvent;

/// A silent stream is reopened after this long, because its node may be gone.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);

/// One line of a log.
#[derive(Debug)]
pub struct LogLine {
    /// The pod's name.
    pub pod: String,
    /// The line with its newline, which the last line of a container may lack.
    pub text: Vec<u8>,
}

impl ResourceClient {
    /// Passes the log lines of one namespace's matching pods to `sink`, until it breaks. `tail` and
    /// `since` apply to the pods that exist now. Later pods are read from their start.
    pub async fn follow_logs(
        &self,
        pods: Query,
        options: &LogOptions,
        mut sink: impl FnMut(LogLine) -> ControlFlow<()>,
    ) -> Result<(), ClientError> {
        let mut options = LogOptions {
            follow: true,
            ..options.clone()
        };
        // A local log file may still hold the output of an earlier pod with the same name.
        let started = self.state_dir().map(|_| Timestamp::now());
        let mut pods = self.watch(pods);
        let (sender, mut lines) = mpsc::channel(256);
        let (mut states, mut followers) = (BTreeMap::new(), JoinSet::new());
        loop {
            let events = tokio::select! {
                // Pending lines are printed before a follower's error.
                biased;
                events = pods.next() => events?,
                Some(line) = lines.recv() => match sink(line) {
                    ControlFlow::Continue(()) => continue,
                    ControlFlow::Break(()) => return Ok(()),
                },
                Some(ended) = followers.join_next() => return ended.expect("a follower does not panic"),
            };
            for event in events {
                let (WatchEvent::Applied(pod) | WatchEvent::Deleted(pod)) = &event;
                let name = metadata(pod, "name");
                let state = states.entry(name.to_owned()).or_insert_with(|| {
                    let (state, receiver) = watch::channel(None);
                    let follower = Follower {
                        client: self.clone(),
                        lines: sender.clone(),
                        options: options.clone(),
                        cursor: None,
                    };
                    followers.spawn(follower.run(receiver));
                    state
                });
                state.send_replace(pods.get(metadata(pod, "namespace"), name).cloned());
            }
            (options.tail, options.since) = (None, started);
        }
    }
}

/// Follows the successive pods of one name.
struct Follower {
    client: ResourceClient,
    lines: mpsc::Sender<LogLine>,
    options: LogOptions,
    /// The kubelet's timestamp of the newest line read.
    cursor: Option<Timestamp>,
}

impl Follower {
    async fn run(mut self, mut state: watch::Receiver<Option<Value>>) -> Result<(), ClientError> {
        let mut has_warned = false;
        loop {
            let pod = state
                .wait_for(Option::is_some)
                .await
                .ok()
                .and_then(|pod| pod.clone());
            let Some(pod) = pod else { return Ok(()) };
            let result = self.read(&pod).await;
            // Requests also fail while the process exits, so the pause comes before the warning.
            sleep(self.client.retry_interval()).await;
            match result {
                Ok(()) => has_warned = false,
                // The container has not started, or the pod is being replaced.
                Err(ClientError::Refused {
                    code: 400 | 404, ..
                }) => self.options.tail = None,
                Err(error) if error.is_transient() && self.client.kube().is_some() => {
                    if !std::mem::replace(&mut has_warned, true) {
                        self.client
                            .warn(&format!("{}: {error} (retrying)", metadata(&pod, "name")));
                    }
                }
                Err(error) => return Err(error),
            }
        }
    }

    async fn read(&mut self, pod: &Value) -> Result<(), ClientError> {
        let Some(dir) = self.client.state_dir() else {
            return self.read_container(pod).await;
        };
        // All processes of a pod name append to one file, so this stream does not end.
        let mut lines = Lines::new(local_log(
            dir,
            metadata(pod, "namespace"),
            metadata(pod, "name"),
            &self.options,
        )?);
        while let Some(line) = lines.next().await? {
            self.emit(pod, line).await;
        }
        Ok(())
    }

    /// Reads from the cursor until the container exits or the connection ends.
    async fn read_container(&mut self, pod: &Value) -> Result<(), ClientError> {
        if self.options.tail == Some(0) {
            // Without a cursor, a reconnect would print the whole log.
            let last = LogOptions {
                container: self.options.container.clone(),
                tail: Some(1),
                ..LogOptions::default()
            };
            let mut lines = Lines::new(self.client.container_log(pod, &last, true).await?);
            let line = self.client.timed(lines.next()).await??;
            self.cursor = line.and_then(|line| Some(split_timestamp(&line)?.0));
            self.options.tail = None;
        }
        let resumed_at = self.cursor;
        self.options.since = self.options.since.max(resumed_at);
        let mut lines = Lines::new(self.client.container_log(pod, &self.options, true).await?);
        while let Ok(line) = timeout(IDLE_TIMEOUT, lines.next()).await {
            let Some(line) = line? else { break };
            // `sinceTime` has whole seconds, so lines repeat. Those without a timestamp are the
            // kubelet's notes about a container that is gone.
            if let Some((time, text)) = split_timestamp(&line)
                && Some(time) > resumed_at
            {
                (self.cursor, self.options.tail) = (self.cursor.max(Some(time)), None);
                self.emit(pod, text.to_vec()).await;
            }
        }
        self.options.tail = None;
        Ok(())
    }

    async fn emit(&self, pod: &Value, text: Vec<u8>) {
        let pod = metadata(pod, "name").to_owned();
        let _ = self.lines.send(LogLine { pod, text }).await;
    }
}

fn split_timestamp(line: &[u8]) -> Option<(Timestamp, &[u8])> {
    let space = line.iter().position(|byte| *byte == b' ')?;
    Some((
        str::from_utf8(&line[..space]).ok()?.parse().ok()?,
        &line[space + 1..],
    ))
}
