//! A consumer for the CommitLog demos, which uses Kafka's classic group protocol. A record counts as processed when its offset
//! commit is acknowledged.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use anyhow::{Result, ensure};
use quorate_kafka::apis::*;
use quorate_kafka::{
    CONSUMER_PROTOCOL_TYPE, ErrorCode, assigned_partitions, encode_assignment, encode_subscription,
};
use quorate_kind_clients::commit_log::client::Client;
use quorate_kind_clients::commit_log::fetch::Cursor;

use super::topic::{RecordPosition, TOPIC, beginnings, read_next};

const GROUP: &str = "readers";
/// The session timeout.
pub const SESSION_MS: i32 = 3000;
const PAUSE: Duration = Duration::from_millis(100);

/// The history of all consumers.
#[derive(Default)]
pub struct Ledger(Mutex<Entries>);

#[derive(Default)]
pub struct Entries {
    /// Each consumer's partitions, by generation.
    pub assignments: BTreeMap<i32, BTreeMap<&'static str, Vec<i32>>>,
    /// How often each record was committed.
    pub committed: BTreeMap<RecordPosition, u32>,
    /// Records that a consumer read but did not commit before it crashed.
    pub orphaned: usize,
}

impl Ledger {
    pub fn entries(&self) -> MutexGuard<'_, Entries> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Tells a consumer to leave or to crash.
#[derive(Default)]
pub struct StopSignal {
    pub should_leave: AtomicBool,
    pub should_crash: AtomicBool,
}

/// A member of the consumer group.
pub struct Consumer<'a> {
    client: &'a mut Client,
    coordinator: i32,
    id: String,
    generation: i32,
}

fn check_error(error: ErrorCode) -> Result<()> {
    ensure!(error == ErrorCode::NONE, "{error}");
    Ok(())
}

impl<'a> Consumer<'a> {
    pub fn new(client: &'a mut Client) -> Self {
        Self {
            client,
            coordinator: -1,
            id: String::new(),
            generation: -1,
        }
    }

    /// Consumes until it is told to stop, and rejoins after any error.
    pub fn run(mut self, name: &'static str, stop: &StopSignal, ledger: &Ledger) -> Result<()> {
        while !stop.should_leave.load(Relaxed) {
            match self.generation(name, stop, ledger) {
                Ok(()) if stop.should_crash.load(Relaxed) => return Ok(()),
                Ok(()) => {}
                Err(_) => std::thread::sleep(PAUSE),
            }
        }
        let request = LeaveGroupRequest {
            group: GROUP.into(),
            member: self.id,
            ..LeaveGroupRequest::default()
        };
        self.client.request(self.coordinator, 2, &request).map(drop)
    }

    fn generation(&mut self, name: &'static str, stop: &StopSignal, ledger: &Ledger) -> Result<()> {
        let mut cursors = beginnings(self.client)?;
        let part = self.join(cursors.len())?;
        cursors.retain(|cursor| part.contains(&cursor.index));
        self.resume(&mut cursors)?;
        ledger
            .entries()
            .assignments
            .entry(self.generation)
            .or_default()
            .insert(name, part);
        while !stop.should_leave.load(Relaxed) {
            let read = read_next(self.client, &mut cursors)?;
            if stop.should_crash.load(Relaxed) && !read.is_empty() {
                ledger.entries().orphaned += read.len();
                return Ok(());
            }
            self.commit(&cursors)?;
            for position in read.into_keys() {
                *ledger.entries().committed.entry(position).or_default() += 1;
            }
            let beat = HeartbeatRequest {
                group: GROUP.into(),
                generation: self.generation,
                member: self.id.clone(),
                instance: None,
            };
            check_error(self.client.request(self.coordinator, 2, &beat)?.error)?;
            std::thread::sleep(PAUSE);
        }
        Ok(())
    }

    /// Joins the group, and returns the assigned partitions.
    fn join(&mut self, partitions: usize) -> Result<Vec<i32>> {
        let find = FindCoordinatorRequest {
            key: GROUP.into(),
            ..FindCoordinatorRequest::default()
        };
        self.coordinator = self.client.request_any(3, &find)?.broker;
        let join = JoinGroupRequest {
            group: GROUP.into(),
            session_timeout_ms: SESSION_MS,
            member: self.id.clone(),
            protocol_type: CONSUMER_PROTOCOL_TYPE.into(),
            protocols: vec![JoinProtocol {
                name: "roundrobin".into(),
                metadata: encode_subscription(vec![TOPIC.into()]),
            }],
            ..JoinGroupRequest::default()
        };
        let joined = self.client.request(self.coordinator, 3, &join)?;
        if joined.error == ErrorCode::UNKNOWN_MEMBER_ID {
            self.id.clear();
        }
        check_error(joined.error)?;
        (self.id, self.generation) = (joined.member, joined.generation);
        // Only the group leader receives the member list.
        let members = joined.members.len();
        let assignments = (0..).zip(joined.members).map(|(first, one)| Assignment {
            member: one.member,
            assignment: encode_assignment(vec![topic((first..partitions as i32).step_by(members))]),
        });
        let sync = SyncGroupRequest {
            group: GROUP.into(),
            generation: self.generation,
            member: self.id.clone(),
            assignments: assignments.collect(),
            ..SyncGroupRequest::default()
        };
        let synced = self.client.request(self.coordinator, 2, &sync)?;
        check_error(synced.error)?;
        Ok(assigned_partitions(&synced.assignment)
            .into_iter()
            .map(|one| one.1)
            .collect())
    }

    /// Seeks to the group's committed offsets.
    fn resume(&mut self, cursors: &mut [Cursor]) -> Result<()> {
        let request = OffsetFetchRequest {
            group: GROUP.into(),
            topics: Some(vec![topic(cursors.iter().map(|cursor| cursor.index))]),
            ..OffsetFetchRequest::default()
        };
        let found = self.client.request(self.coordinator, 7, &request)?;
        check_error(found.error)?;
        let found = found.topics.iter().flat_map(|topic| &topic.partitions);
        for (cursor, found) in cursors.iter_mut().zip(found) {
            cursor.next = found.offset.max(cursor.start);
        }
        Ok(())
    }

    fn commit(&mut self, cursors: &[Cursor]) -> Result<()> {
        let partitions = cursors.iter().map(|cursor| CommitPartition {
            index: cursor.index,
            offset: cursor.next,
            ..CommitPartition::default()
        });
        let request = OffsetCommitRequest {
            group: GROUP.into(),
            generation: self.generation,
            member: self.id.clone(),
            topics: vec![CommitTopic {
                name: TOPIC.into(),
                partitions: partitions.collect(),
            }],
            ..OffsetCommitRequest::default()
        };
        let response = self.client.request(self.coordinator, 6, &request)?;
        let mut partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
        partitions.try_for_each(|partition| check_error(partition.error))
    }
}

fn topic(partitions: impl Iterator<Item = i32>) -> TopicPartitions {
    TopicPartitions {
        name: TOPIC.into(),
        partitions: partitions.collect(),
    }
}
