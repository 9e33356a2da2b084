//! The CommitLog resources in the upgrade tests' fixtures (data written by earlier releases): a topic of several segments, a
//! compacted topic, and a consumer group's offsets.
//!
//! Kafka's own tools and kcat write. Reading uses the HTTP API.

use std::io::Write;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use serde_json::{Map, Value, json};

use super::{Kafka, addresses};
use crate::Up;
use crate::command::{get_json, output};
use crate::fixture_case::{Case, DEADLINE};

const EVENTS: &str = "events";
const TABLE: &str = "table";
const GROUP: &str = "readers";
/// How often each key of the compacted topic is written.
const ROUNDS: usize = 20;
const KEYS: usize = 8;

pub(crate) fn cases() -> Vec<Case> {
    let case = |name, brokers: u32| Case {
        kind: "CommitLog",
        name,
        binaries: &["quorate-commit-log"],
        spec: json!({ "brokers": brokers }),
        write,
        read,
        read_restorable: None,
        may_gain_fields: false,
        open_work: None,
    };
    vec![case("single", 1), case("demo", 3)]
}

fn write(up: &Up, case: &Case) -> Result<()> {
    let endpoints = case.endpoints(up)?;
    let (brokers, kafka) = (addresses(&endpoints)?, Kafka::get()?);
    for (topic, partitions, policy) in [(EVENTS, "2", "delete"), (TABLE, "1", "compact")] {
        let run = |tool: &str, arguments: &[&str]| {
            let common = ["--bootstrap-server", &brokers, "--topic", topic];
            kafka.run(
                &format!("org.apache.kafka.tools.{tool}"),
                &[&common, arguments].concat(),
            )
        };
        run("TopicCommand", &["--create", "--partitions", partitions])?;
        // Small segments, which TopicCommand would refuse, and nothing expires.
        let settings = format!("segment.bytes=1024,retention.ms=-1,cleanup.policy={policy}");
        run("ConfigCommand", &["--alter", "--add-config", &settings])?;
    }

    for (round, codec) in ["none", "gzip", "lz4", "zstd", "snappy"]
        .into_iter()
        .cycle()
        .take(15)
        .enumerate()
    {
        let records = (0..4).map(|at| format!("key-{round}-{at}:{}\n", codec.repeat(12)));
        produce(&brokers, EVENTS, codec, &records.collect::<String>())?;
        if round == 9 {
            let mut consumer = Command::new("kcat");
            consumer.args([
                "-b",
                &brokers,
                "-X",
                "auto.offset.reset=earliest",
                "-e",
                "-q",
            ]);
            output(consumer.args(["-G", GROUP, EVENTS]))?;
        }
    }
    for round in 0..ROUNDS {
        // An empty value is a tombstone: the first key is deleted in the last round.
        let records = (0..KEYS).map(|key| match key == 0 && round + 1 == ROUNDS {
            true => format!("key-{key}:\n"),
            false => format!("key-{key}:value of round {round}\n"),
        });
        produce(&brokers, TABLE, "none", &records.collect::<String>())?;
    }
    up.wait("every replica has compacted", DEADLINE, || {
        for endpoint in &endpoints {
            let left = records(&http(endpoint), TABLE, 0)?.len();
            ensure!(left < ROUNDS * KEYS / 2, "{endpoint} has {left} records");
        }
        Ok(true)
    })
}

/// Writes lines of `KEY:VALUE` with an idempotent producer.
fn produce(brokers: &str, topic: &str, codec: &str, lines: &str) -> Result<()> {
    let mut kcat = Command::new("kcat")
        .args(["-b", brokers, "-P", "-t", topic, "-K:", "-Z", "-z", codec])
        .args(["-X", "enable.idempotence=true"])
        .stdin(Stdio::piped())
        .spawn()
        .context("cannot run kcat")?;
    kcat.stdin
        .take()
        .context("kcat has no stdin")?
        .write_all(lines.as_bytes())?;
    ensure!(kcat.wait()?.success(), "kcat cannot write to {topic}");
    Ok(())
}

/// Every broker has every partition, and all must agree.
fn read(up: &Up, case: &Case) -> Result<Value> {
    let urls: Vec<_> = case.endpoints(up)?.iter().map(|url| http(url)).collect();
    let found = topics(&urls[0])?;
    for other in &urls[1..] {
        ensure!(topics(other)? == found, "{other} and {} differ", urls[0]);
    }
    // Only the group's coordinator answers with a document.
    let group = urls
        .iter()
        .filter_map(|url| get_json(&format!("{url}/groups/{GROUP}")).ok());
    let partitions = group
        .filter_map(|group| group["partitions"].as_array().cloned())
        .next();
    let partitions = partitions.context("no broker describes the group")?;
    let offsets = partitions
        .iter()
        .map(|it| (it["partition"].to_string(), it["next"].clone()));
    Ok(json!({ "topics": found, "groupOffsets": offsets.collect::<Map<_, _>>() }))
}

fn topics(url: &str) -> Result<Value> {
    let mut topics = json!({});
    for name in [EVENTS, TABLE] {
        let topic = get_json(&format!("{url}/topics/{name}"))?;
        topics[name]["settings"] = topic["settings"].clone();
        let partitions = topic["partitions"]
            .as_array()
            .context("the topic has no partition list")?;
        for (index, partition) in partitions.iter().enumerate() {
            // The latest record of each key: compaction may go on after a restart. Keys of `EVENTS` are unique.
            let mut latest = Map::new();
            for record in records(url, name, index)? {
                let key = record["key"]
                    .as_str()
                    .context("the record has no key")?
                    .to_owned();
                let (offset, time) = (&record["offset"], &record["timestamp"]);
                match record["value"].as_str() {
                    Some(value) => latest.insert(key, json!(format!("{offset} {time} {value}"))),
                    None => latest.remove(&key),
                };
            }
            topics[name]["partitions"][index.to_string()] = json!({
                "replicas": partition["replicas"].to_string(), "end": partition["end"], "records": latest,
            });
        }
    }
    Ok(topics)
}

fn records(url: &str, topic: &str, partition: usize) -> Result<Vec<Value>> {
    let (mut records, mut from) = (Vec::new(), 0);
    loop {
        let query = format!("partition={partition}&from={from}&limit=1000");
        let page = get_json(&format!("{url}/topics/{topic}/records?{query}"))?;
        let page = &page["partitions"][0];
        records.extend(
            page["records"]
                .as_array()
                .context("the page has no record list")?
                .iter()
                .cloned(),
        );
        let next = page["next"]
            .as_u64()
            .context("the page has no next offset")?;
        if page["end"] == next {
            return Ok(records);
        }
        ensure!(next > from, "no progress at offset {from}: {page}");
        from = next;
    }
}

/// The HTTP API of the broker with this client URL.
pub(super) fn http(endpoint: &str) -> String {
    endpoint
        .replace("kafka://", "http://")
        .replace(":9092", ":7070")
}
