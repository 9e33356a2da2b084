//! Collects the members' logs, and the operator's lines about the resource.

use futures::{StreamExt, stream};
use jiff::Timestamp;
use quorate_resource_client::LogOptions;
use serde_json::Value;

use crate::status::fields::{items, name, namespace};
use crate::status::reader::{MAX_CONCURRENT_READS, Reader};
use crate::status::snapshot::Snapshot;

const MAX_LOG_BYTES: usize = 32 << 20;

pub(super) struct Log {
    pub pod: String,
    /// Its path in the archive.
    pub path: String,
    pub text: String,
}

pub(super) async fn read(
    reader: &Reader<'_>,
    snapshot: &Snapshot,
    since: Timestamp,
    tail: usize,
) -> Vec<Log> {
    if tail == 0 {
        return Vec::new();
    }
    match &snapshot.operator_pods {
        Err(error) => reader.record_error("the operator's logs", error),
        Ok(pods) if pods.is_empty() && reader.client.kube().is_some() => {
            reader.record(
                "the operator's logs",
                "no operator pod watches this namespace",
            );
        }
        Ok(_) => {}
    }
    let members = snapshot
        .members
        .iter()
        .filter_map(|member| Some((member.pod.as_ref()?, None)));
    let operators = snapshot
        .operator_pods
        .iter()
        .flatten()
        .map(|pod| (pod, Some(&snapshot.resource)));
    let mut reads = Vec::new();
    for (pod, only_about) in members.chain(operators) {
        let containers = items(&pod["status"]["containerStatuses"]);
        let has_restarted = containers
            .iter()
            .any(|it| it["restartCount"].as_u64() > Some(0));
        for previous in [false].into_iter().chain(has_restarted.then_some(true)) {
            let options = LogOptions {
                tail: Some(tail),
                since: Some(since),
                previous,
                ..LogOptions::default()
            };
            reads.push(read_log(reader, pod, options, only_about));
        }
    }
    let logs: Vec<_> = stream::iter(reads)
        .buffer_unordered(MAX_CONCURRENT_READS)
        .collect()
        .await;
    logs.into_iter().flatten().collect()
}

async fn read_log(
    reader: &Reader<'_>,
    pod: &Value,
    options: LogOptions,
    only_about: Option<&Value>,
) -> Option<Log> {
    let suffix = if options.previous { ".previous" } else { "" };
    let path = format!("logs/{}{suffix}.log", name(pod));
    let mut bytes = Vec::new();
    let sink = |chunk: &[u8]| {
        bytes.extend_from_slice(chunk);
        if bytes.len() > MAX_LOG_BYTES {
            return Err(std::io::Error::other(
                "the log exceeds 32 MiB; lower --tail",
            ));
        }
        Ok(())
    };
    let outcome = reader
        .read(
            &path,
            reader
                .client
                .logs(namespace(pod), name(pod), &options, sink),
        )
        .await;
    if outcome.is_none() {
        // Only whole lines are kept, because half a secret would not be recognized.
        bytes.truncate(bytes.iter().rposition(|byte| *byte == b'\n')? + 1);
    }
    let log = String::from_utf8_lossy(&bytes);
    if Some(log.lines().count()) >= options.tail {
        reader.record(
            &format!("the start of {path}"),
            "the limit of --tail was reached",
        );
    }
    let lines = log.split_inclusive('\n');
    let lines = lines.filter(|line| only_about.is_none_or(|resource| mentions(line, resource)));
    Some(Log {
        pod: name(pod).into(),
        path,
        text: lines.collect(),
    })
}

/// The operator's other lines may be about other teams' resources.
fn mentions(line: &str, resource: &Value) -> bool {
    [name(resource), namespace(resource)]
        .into_iter()
        .all(|wanted| {
            line.split(|c: char| !c.is_alphanumeric() && c != '-')
                .any(|word| word == wanted)
        })
}
