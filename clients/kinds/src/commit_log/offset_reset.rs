//! Resets a consumer group's offsets in two steps: [`plan`] only reads, and [`apply`] commits
//! exactly what was planned. Both may be repeated with [`Client::retry`].

use std::collections::BTreeSet;
use std::str::FromStr;

use anyhow::{Context, Result, ensure};
use jiff::Timestamp;
use quorate_kafka::apis::{
    DescribeGroupsRequest, FindCoordinatorRequest, ListOffsetsPartition, MetadataTopic,
};
use quorate_kafka_client::{Error, Offsets};

use super::client::{Client, Partition, check};

/// As in Kafka's own tool. A group may have committed offsets beyond an open transaction.
const READ_UNCOMMITTED: i8 = 0;

/// Where a group continues.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ResetTarget {
    Earliest,
    Latest,
    Offset(i64),
    /// Relative to the committed offset.
    Shift(i64),
    /// The first record at or after this time, or else the end.
    Time(Timestamp),
}

/// `TOPIC`, or `TOPIC:0,2` for some of its partitions.
#[derive(Clone, Debug)]
pub struct TopicSelection {
    name: String,
    partitions: Option<Vec<i32>>,
}

impl FromStr for TopicSelection {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let Some((name, list)) = text.split_once(':') else {
            return Ok(Self {
                name: text.into(),
                partitions: None,
            });
        };
        let partitions: Result<Vec<i32>, _> = list.split(',').map(str::parse).collect();
        let partitions = partitions
            .map_err(|_| format!("`{list}` is not a list of partitions; write {name}:0,2"))?;
        Ok(Self {
            name: name.into(),
            partitions: Some(partitions),
        })
    }
}

/// The planned reset of one partition.
#[derive(Clone, Debug, Hash)]
pub struct OffsetChange {
    pub partition: Partition,
    /// The committed offset.
    pub current: Option<i64>,
    pub new: i64,
    /// The lag after the reset.
    pub lag: i64,
    is_clamped: bool,
}

impl OffsetChange {
    /// What the change means for the consumers.
    pub fn effect(&self) -> String {
        let effect = match self.current.map(|current| self.new - current) {
            None => "first commit".to_owned(),
            Some(0) => "unchanged".to_owned(),
            Some(distance @ 1..) => format!("skips {distance}"),
            Some(distance) => format!("rewinds {}", -distance),
        };
        if self.is_clamped {
            return effect + " (the target is outside the log)";
        }
        effect
    }
}

/// Plans a reset of these topics, or without any, of the partitions that have a committed offset.
pub fn plan(
    client: &mut Client,
    group: &str,
    selections: &[TopicSelection],
    target: ResetTarget,
) -> Result<Vec<OffsetChange>> {
    let mut topics = client.topics(None, false)?;
    ensure_inactive(client, group)?;
    let committed = client.run(client.inner.committed_offsets(group))?;
    let selected = select(&topics, selections, &committed)?;
    ensure!(
        !selected.is_empty(),
        "group {group} has no committed offsets; check its name, or name a topic"
    );
    // The leaders of other partitions may be down.
    for topic in &mut topics {
        topic
            .partitions
            .retain(|it| selected.contains(&(topic.name.clone(), it.index)));
    }
    let list = |time: i64| client.run(client.inner.list_offsets(&topics, time, READ_UNCOMMITTED));
    let starts = list(ListOffsetsPartition::EARLIEST)?;
    // Before the lookup by time, so that a record written in between is not skipped.
    let ends = list(ListOffsetsPartition::LATEST)?;
    let at_time = match target {
        // Negative timestamps are the protocol's constants.
        ResetTarget::Time(time) => list(time.as_millisecond().max(0))?,
        _ => Offsets::new(),
    };
    let mut changes = Vec::new();
    for partition in selected {
        let name = format!("partition {} of {}", partition.1, partition.0);
        let offset_in = |offsets: &Offsets| {
            offsets
                .get(&partition)
                .copied()
                .ok_or_else(|| Error::Unavailable(format!("{name} has no leader")))
        };
        let start = offset_in(&starts)?;
        let end = offset_in(&ends)?;
        let current = committed.get(&partition).copied();
        let wanted = match target {
            ResetTarget::Earliest => start,
            ResetTarget::Latest => end,
            ResetTarget::Offset(offset) => offset,
            ResetTarget::Shift(distance) => current
                .with_context(|| format!("{name} has no committed offset to shift"))?
                .saturating_add(distance),
            ResetTarget::Time(_) => match offset_in(&at_time)? {
                -1 => end,
                offset => offset.min(end),
            },
        };
        let new = wanted.max(start).min(end);
        changes.push(OffsetChange {
            partition,
            current,
            new,
            lag: end - new,
            is_clamped: new != wanted,
        });
    }
    Ok(changes)
}

/// Commits a plan, unless the group has gained a member or has committed since.
pub fn apply(client: &mut Client, group: &str, changes: &[OffsetChange]) -> Result<()> {
    ensure_inactive(client, group)?;
    let committed = client.run(client.inner.committed_offsets(group))?;
    for change in changes {
        let offset = committed.get(&change.partition).copied();
        // An earlier attempt may have committed and lost its response.
        ensure!(
            offset == change.current || offset == Some(change.new),
            "group {group} has committed other offsets since the reset was planned; plan it again"
        );
    }
    let offsets: Offsets = changes
        .iter()
        .map(|it| (it.partition.clone(), it.new))
        .collect();
    client.run(client.inner.commit_offsets(group, &offsets))
}

fn select(
    topics: &[MetadataTopic],
    selections: &[TopicSelection],
    committed: &Offsets,
) -> Result<BTreeSet<Partition>> {
    let find = |name: &str| topics.iter().find(|it| it.name == name);
    if selections.is_empty() {
        return Ok(committed
            .keys()
            .filter(|(topic, _)| find(topic).is_some())
            .cloned()
            .collect());
    }
    let mut selected = BTreeSet::new();
    for TopicSelection { name, partitions } in selections {
        let topic = find(name)
            .with_context(|| format!("there is no topic {name} that you may describe"))?;
        let all: Vec<_> = topic.partitions.iter().map(|it| it.index).collect();
        for index in partitions.as_ref().unwrap_or(&all) {
            ensure!(all.contains(index), "topic {name} has no partition {index}");
            selected.insert((name.clone(), *index));
        }
    }
    Ok(selected)
}

/// The coordinator also refuses the commit for an active group, but only with UNKNOWN_MEMBER_ID.
fn ensure_inactive(client: &Client, group: &str) -> Result<()> {
    let coordinator = client.run(
        client
            .inner
            .coordinator(FindCoordinatorRequest::GROUP, group),
    )?;
    let request = DescribeGroupsRequest {
        groups: vec![group.to_owned()],
        ..DescribeGroupsRequest::default()
    };
    for described in client
        .run(client.inner.request_at(&coordinator, 5, &request))?
        .groups
    {
        check(&format!("group {group}"), described.error, None)?;
        let members = described.members.len();
        ensure!(
            members == 0,
            "group {group} is active; stop its consumers first ({members} running)"
        );
    }
    Ok(())
}
