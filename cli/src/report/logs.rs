//! Collects the members' logs, and the operator's lines about the resource.

use futures::{StreamExt, stream};
use jiff::Timestamp;
use quorate_local::{ResourceType, resource_types};
use quorate_operations::status::fields::{name, namespace, text};
use quorate_operations::status::reader::{MAX_CONCURRENT_READS, Reader};
use quorate_operations::status::snapshot::Snapshot;
use quorate_resource_client::{LogOptions, container_status, containers, main_container};
use serde_json::Value;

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
        for (container, previous) in runs(pod) {
            let options = LogOptions {
                container: container.map(str::to_owned),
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

/// A pod's logs: the container unless it is the main one, and whether it is the previous run.
fn runs(pod: &Value) -> impl Iterator<Item = (Option<&str>, bool)> {
    containers(pod).flat_map(move |container| {
        let sidecar = (container != main_container(pod)).then(|| text(&container["name"]));
        let has_restarted = container_status(pod, container)["restartCount"].as_u64() > Some(0);
        [(sidecar, false)]
            .into_iter()
            .chain(has_restarted.then_some((sidecar, true)))
    })
}

async fn read_log(
    reader: &Reader<'_>,
    pod: &Value,
    options: LogOptions,
    only_about: Option<&Value>,
) -> Option<Log> {
    let suffix = if options.previous { ".previous" } else { "" };
    let source = match &options.container {
        Some(container) => format!("{}_{container}", name(pod)),
        None => name(pod).to_owned(),
    };
    let path = format!("logs/{source}{suffix}.log");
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
        pod: source,
        path,
        text: lines.collect(),
    })
}

/// The operator's other lines may be about other teams' resources.
fn mentions(line: &str, resource: &Value) -> bool {
    let words: Vec<&str> = line
        .split(|c: char| !c.is_alphanumeric() && c != '-')
        .collect();
    if !words.contains(&name(resource)) || !words.contains(&namespace(resource)) {
        return false;
    }
    // Resources of different kinds may share a name. A line without any kind is kept.
    let is_named = |it: &&ResourceType| {
        it.custom.is_some_and(|kind| {
            let prefix = format!("{}-{}", name(resource), kind.kind_names().tag);
            words
                .iter()
                .any(|word| *word == it.kind || word.starts_with(&prefix))
        })
    };
    let kinds: Vec<_> = resource_types().iter().filter(is_named).collect();
    kinds.is_empty() || kinds.iter().any(|it| resource["kind"] == it.kind)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn lines_about_a_namesake_of_another_kind_are_left_out() {
        let resource = json!({ "kind": "Cache", "metadata": { "name": "app", "namespace": "a" } });
        for (rest, is_kept) in [
            ("kind=Cache", true),
            ("", true),
            ("kind=CommitLog", false),
            ("app-clg-0", false),
        ] {
            assert_eq!(
                mentions(&format!("namespace=a name=app {rest}"), &resource),
                is_kept,
                "{rest}"
            );
        }
    }

    #[test]
    fn every_container_is_read() {
        let both = json!([{ "name": "aside", "restartCount": 1 }, { "name": "member" }]);
        let pod =
            json!({ "spec": { "containers": both }, "status": { "containerStatuses": both } });
        assert_eq!(
            Vec::from_iter(runs(&pod)),
            [(Some("aside"), false), (Some("aside"), true), (None, false)]
        );
    }
}
