//! `quorate kafka groups` and `lag`: consumer groups, their assignments and their lag.

use std::collections::BTreeMap;

use anyhow::{Result, ensure};
use quorate_kafka::apis::*;
use quorate_kafka::{ErrorCode, assigned_partitions};
use quorate_kind_clients::commit_log::client::{Client, Partition};

use super::show::row;

/// One row per group.
pub fn groups(client: &mut Client) -> Result<Vec<Vec<String>>> {
    client.topics(None, false)?;
    let mut rows = vec![row(["GROUP", "STATE", "MEMBERS", "LAG"])];
    for broker in client.brokers() {
        let listed = client.request(broker, 4, &ListGroupsRequest::default())?;
        ensure!(
            listed.error == ErrorCode::NONE,
            "broker {broker}: {}",
            listed.error
        );
        for group in listed.groups {
            let described = describe(client, broker, &group.group)?;
            let lags = partition_lags(client, broker, &group.group)?;
            let lag = lags
                .iter()
                .filter_map(|partition_lag| partition_lag.lag)
                .sum::<i64>();
            rows.push(vec![
                group.group,
                described.state,
                described.members.len().to_string(),
                lag.to_string(),
            ]);
        }
    }
    rows[1..].sort();
    Ok(rows)
}

/// One row per partition that the group has committed or is assigned.
pub fn lag(client: &mut Client, group: &str) -> Result<Vec<Vec<String>>> {
    client.topics(None, false)?;
    let request = FindCoordinatorRequest {
        key: group.to_owned(),
        ..FindCoordinatorRequest::default()
    };
    let found = client.request_any(3, &request)?;
    check_error(group, found.error)?;
    let described = describe(client, found.broker, group)?;
    let lags = partition_lags(client, found.broker, group)?;
    let owners = owners(&described);
    ensure!(
        !lags.is_empty() || !owners.is_empty(),
        "there is no group {group}"
    );
    let mut rows = BTreeMap::new();
    for partition_lag in lags {
        let cell = |number: Option<i64>| number.map_or_else(String::new, |one| one.to_string());
        let cells = [
            cell(Some(partition_lag.committed)),
            cell(partition_lag.end),
            cell(partition_lag.lag),
        ];
        rows.insert(partition_lag.partition, cells);
    }
    for partition in owners.keys() {
        // No offset is committed yet.
        rows.entry(partition.clone()).or_default();
    }
    let heads = ["TOPIC", "PARTITION", "NEXT", "END", "LAG", "READ BY"];
    let rows = rows.into_iter().map(|((topic, index), [next, end, lag])| {
        let id = (topic, index);
        let owner = owners.get(&id).cloned().unwrap_or_default();
        vec![id.0, index.to_string(), next, end, lag, owner]
    });
    Ok([row(heads)].into_iter().chain(rows).collect())
}

struct PartitionLag {
    partition: Partition,
    committed: i64,
    /// The log end offset. `None` if the partition has no leader.
    end: Option<i64>,
    lag: Option<i64>,
}

/// The committed offsets of a group.
fn partition_lags(client: &mut Client, coordinator: i32, group: &str) -> Result<Vec<PartitionLag>> {
    let request = OffsetFetchRequest {
        group: group.to_owned(),
        ..OffsetFetchRequest::default()
    };
    let found = client.request(coordinator, 7, &request)?;
    check_error(group, found.error)?;
    // Some topics may have been deleted.
    let mut topics = client.topics(None, false)?;
    topics.retain(|topic| found.topics.iter().any(|known| known.name == topic.name));
    let ends = client.offsets(&topics, ListOffsetsPartition::LATEST)?;
    let partitions = found.topics.into_iter().flat_map(|topic| {
        let partitions = topic.partitions.into_iter();
        partitions.map(move |one| ((topic.name.clone(), one.index), one.offset))
    });
    let lags = partitions.map(|(partition, next)| {
        let end = ends.get(&partition).copied();
        PartitionLag {
            lag: end.map(|end| (end - next).max(0)),
            partition,
            committed: next,
            end,
        }
    });
    Ok(lags.collect())
}

fn describe(client: &mut Client, coordinator: i32, group: &str) -> Result<DescribedGroup> {
    let request = DescribeGroupsRequest {
        groups: vec![group.to_owned()],
        ..DescribeGroupsRequest::default()
    };
    let response = client.request(coordinator, 5, &request)?;
    let described = response.groups.into_iter().next().unwrap_or_default();
    check_error(group, described.error)?;
    Ok(described)
}

fn check_error(group: &str, error: ErrorCode) -> Result<()> {
    ensure!(error == ErrorCode::NONE, "group {group}: {error}");
    Ok(())
}

/// The consumer assigned to each partition.
fn owners(group: &DescribedGroup) -> BTreeMap<Partition, String> {
    let owned = group.members.iter().flat_map(|member| {
        let owner = format!("{} at {}", member.client, member.host);
        let partitions = assigned_partitions(&member.assignment).into_iter();
        partitions.map(move |partition| (partition, owner.clone()))
    });
    owned.collect()
}
