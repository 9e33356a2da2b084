//! `quorate kafka topics`, `tail` and `verify`: topic metadata and contents.

use std::io::Write;

use anyhow::{Result, bail};
use quorate_kafka::ErrorCode;
use quorate_kafka::apis::*;
use quorate_kind_clients::commit_log::client::Client;
use quorate_kind_clients::commit_log::fetch::{Cursor, fetch, for_each_record, topic_cursors};

/// `max_wait_ms` of a fetch.
const WAIT_MS: i32 = 500;

/// One row per topic.
pub fn topics(client: &mut Client) -> Result<Vec<Vec<String>>> {
    let topics = client.topics(None, false)?;
    let starts = client.offsets(&topics, ListOffsetsPartition::EARLIEST)?;
    let ends = client.offsets(&topics, ListOffsetsPartition::LATEST)?;
    let mut rows = vec![row([
        "TOPIC",
        "PARTITIONS",
        "REPLICAS",
        "RECORDS",
        "PROBLEM",
    ])];
    for topic in topics {
        let partitions = &topic.partitions;
        let id = |one: &MetadataPartition| (topic.name.clone(), one.index);
        let records = partitions
            .iter()
            .filter_map(|one| Some(ends.get(&id(one))? - starts.get(&id(one))?));
        let many =
            |has: fn(&MetadataPartition) -> bool| partitions.iter().filter(|one| has(one)).count();
        let (lost, behind) = (
            many(|one| one.leader < 0),
            many(|one| one.isr.len() < one.replicas.len()),
        );
        let problem = match (lost, behind) {
            (0, 0) => String::new(),
            (0, behind) => format!("{behind} partitions are under-replicated"),
            (lost, _) => format!("{lost} partitions have no leader"),
        };
        let replicas = partitions.iter().map(|one| one.replicas.len()).max();
        rows.push(vec![
            topic.name.clone(),
            partitions.len().to_string(),
            replicas.unwrap_or(0).to_string(),
            records.sum::<i64>().to_string(),
            problem,
        ]);
    }
    Ok(rows)
}

/// One row per partition of a topic.
pub fn partitions(client: &mut Client, topic: &str) -> Result<Vec<Vec<String>>> {
    let topics = client.topics(Some(&[topic.to_owned()]), false)?;
    let starts = client.offsets(&topics, ListOffsetsPartition::EARLIEST)?;
    let ends = client.offsets(&topics, ListOffsetsPartition::LATEST)?;
    let heads = [
        "PARTITION",
        "LEADER",
        "REPLICAS",
        "IN SYNC",
        "FIRST",
        "NEXT",
    ];
    let mut rows = vec![row(heads)];
    for partition in topics.iter().flat_map(|topic| &topic.partitions) {
        let id = (topic.to_owned(), partition.index);
        let cell = |offset: Option<&i64>| offset.map_or_else(String::new, ToString::to_string);
        let leader = Some(partition.leader).filter(|leader| *leader >= 0);
        rows.push(vec![
            partition.index.to_string(),
            leader.map_or_else(String::new, |leader| leader.to_string()),
            listed(&partition.replicas),
            listed(&partition.isr),
            cell(starts.get(&id)),
            cell(ends.get(&id)),
        ]);
    }
    Ok(rows)
}

/// The options of `tail`.
#[derive(Clone, Copy, Debug)]
pub struct TailOptions {
    /// The number of records per partition. `None` prints all.
    pub last: Option<u64>,
    pub follows: bool,
    pub with_keys: bool,
}

/// Prints records.
pub fn tail(
    client: &mut Client,
    topic: &str,
    shown: TailOptions,
    out: &mut impl Write,
) -> Result<()> {
    let mut cursors = topic_cursors(client, topic)?;
    for cursor in &mut cursors {
        let last = shown
            .last
            .map(|last| cursor.end.saturating_sub_unsigned(last));
        cursor.next = last.map_or(cursor.start, |last| last.max(cursor.start));
    }
    let are_left = |cursors: &[Cursor]| cursors.iter().any(|cursor| cursor.next < cursor.end);
    while shown.follows || are_left(&cursors) {
        fetch(client, &mut cursors, WAIT_MS, |cursor, batch| {
            for_each_record(batch, |record| {
                // Batches arrive whole, so one may start before the requested offset.
                if record.offset < cursor.next {
                    return Ok(());
                }
                if shown.with_keys {
                    let key = record.key.map(String::from_utf8_lossy);
                    let key = key.as_deref().unwrap_or("-");
                    write!(out, "{}/{}\t{key}\t", cursor.index, record.offset)?;
                }
                out.write_all(record.value.unwrap_or_default())?;
                Ok(out.write_all(b"\n")?)
            })
        })?;
        out.flush()?;
    }
    Ok(())
}

/// One row per partition, and whether all are intact.
pub fn verify(client: &mut Client, names: &[String]) -> Result<(Vec<Vec<String>>, bool)> {
    let names = Some(names).filter(|names| !names.is_empty());
    let topics = client.topics(names, false)?;
    let heads = ["TOPIC", "PARTITION", "FIRST", "NEXT", "RECORDS", "FOUND"];
    let (mut rows, mut is_intact) = (vec![row(heads)], true);
    for topic in topics {
        let compacts = is_compacted(client, &topic.name)?;
        for mut cursor in topic_cursors(client, &topic.name)? {
            let (end, mut records, mut missing) = (cursor.end, 0_i64, 0);
            let mut found = Ok(());
            while found.is_ok() && cursor.next < end {
                let before = cursor.next;
                let one = std::slice::from_mut(&mut cursor);
                found = fetch(client, one, WAIT_MS, |cursor, batch| {
                    missing += (batch.header.base_offset - cursor.next).max(0);
                    for_each_record(batch, |record| {
                        records += i64::from(record.offset >= cursor.next);
                        Ok(())
                    })
                });
                if found.is_ok() && cursor.next == before {
                    found = Err(anyhow::anyhow!("no records after offset {before}"));
                }
            }
            let is_good = found.is_ok() && (missing == 0 || compacts);
            is_intact &= is_good;
            rows.push(vec![
                cursor.topic,
                cursor.index.to_string(),
                cursor.start.to_string(),
                end.to_string(),
                records.to_string(),
                match found {
                    Err(error) => format!("{error:#}"),
                    Ok(()) if is_good => "intact".into(),
                    Ok(()) => format!("{missing} offsets are missing"),
                },
            ]);
        }
    }
    Ok((rows, is_intact))
}

/// Whether the topic is compacted, so that offsets may be missing.
pub fn is_compacted(client: &mut Client, topic: &str) -> Result<bool> {
    let resource = DescribeConfigsResource {
        kind: ResourceKind::TOPIC,
        name: topic.to_owned(),
        settings: Some(vec!["cleanup.policy".into()]),
    };
    let request = DescribeConfigsRequest {
        resources: vec![resource],
        ..DescribeConfigsRequest::default()
    };
    let response = client.request_any(4, &request)?;
    let resources = response.resources.iter();
    if let Some(bad) = resources.clone().find(|one| one.error != ErrorCode::NONE) {
        bail!("topic {topic}: {}", bad.error);
    }
    let mut settings = resources.flat_map(|resource| &resource.settings);
    Ok(settings.any(|one| {
        one.value
            .as_ref()
            .is_some_and(|value| value.contains("compact"))
    }))
}

fn listed(brokers: &[i32]) -> String {
    let brokers: Vec<_> = brokers.iter().map(ToString::to_string).collect();
    brokers.join(",")
}

/// A header row.
pub fn row<const N: usize>(heads: [&str; N]) -> Vec<String> {
    heads.map(str::to_owned).into()
}
