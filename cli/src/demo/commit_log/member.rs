//! A consumer that uses Kafka's classic group protocol. A record counts as processed when its commit is acknowledged.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use anyhow::{Result, ensure};
use quorate_kafka::apis::*;
use quorate_kafka::{
    CONSUMER_PROTOCOL_TYPE, ErrorCode, assigned_partitions, encode_assignment, encode_subscription,
};

use super::topic::{Spot, TOPIC, beginnings, read_on};
use crate::commit_log::client::Client;
use crate::commit_log::read::Place;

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
    pub parts: BTreeMap<i32, BTreeMap<&'static str, Vec<i32>>>,
    /// How often each record was committed.
    pub committed: BTreeMap<Spot, u32>,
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
pub struct Fate {
    pub leaves: AtomicBool,
    pub dies: AtomicBool,
}

/// A member of the consumer group.
pub struct Member<'a> {
    client: &'a mut Client,
    coordinator: i32,
    id: String,
    generation: i32,
}

fn fine(error: ErrorCode) -> Result<()> {
    ensure!(error == ErrorCode::NONE, "{error}");
    Ok(())
}

impl<'a> Member<'a> {
    pub fn new(client: &'a mut Client) -> Self {
        Self {
            client,
            coordinator: -1,
            id: String::new(),
            generation: -1,
        }
    }

    /// Consumes until it is told to stop, and rejoins after any error.
    pub fn run(mut self, name: &'static str, fate: &Fate, ledger: &Ledger) -> Result<()> {
        while !fate.leaves.load(Relaxed) {
            match self.generation(name, fate, ledger) {
                Ok(()) if fate.dies.load(Relaxed) => return Ok(()),
                Ok(()) => {}
                Err(_) => std::thread::sleep(PAUSE),
            }
        }
        let request = LeaveGroupRequest {
            group: GROUP.into(),
            member: self.id,
            ..LeaveGroupRequest::default()
        };
        self.client.ask(self.coordinator, 2, &request).map(drop)
    }

    fn generation(&mut self, name: &'static str, fate: &Fate, ledger: &Ledger) -> Result<()> {
        let mut places = beginnings(self.client)?;
        let part = self.join(places.len())?;
        places.retain(|place| part.contains(&place.index));
        self.resume(&mut places)?;
        ledger
            .entries()
            .parts
            .entry(self.generation)
            .or_default()
            .insert(name, part);
        while !fate.leaves.load(Relaxed) {
            let read = read_on(self.client, &mut places)?;
            if fate.dies.load(Relaxed) && !read.is_empty() {
                ledger.entries().orphaned += read.len();
                return Ok(());
            }
            self.commit(&places)?;
            for spot in read.into_keys() {
                *ledger.entries().committed.entry(spot).or_default() += 1;
            }
            let beat = HeartbeatRequest {
                group: GROUP.into(),
                generation: self.generation,
                member: self.id.clone(),
                instance: None,
            };
            fine(self.client.ask(self.coordinator, 2, &beat)?.error)?;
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
        self.coordinator = self.client.ask_any(3, &find)?.broker;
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
        let joined = self.client.ask(self.coordinator, 3, &join)?;
        if joined.error == ErrorCode::UNKNOWN_MEMBER_ID {
            self.id.clear();
        }
        fine(joined.error)?;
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
        let synced = self.client.ask(self.coordinator, 2, &sync)?;
        fine(synced.error)?;
        Ok(assigned_partitions(&synced.assignment)
            .into_iter()
            .map(|one| one.1)
            .collect())
    }

    /// Seeks to the group's committed offsets.
    fn resume(&mut self, places: &mut [Place]) -> Result<()> {
        let request = OffsetFetchRequest {
            group: GROUP.into(),
            topics: Some(vec![topic(places.iter().map(|place| place.index))]),
            ..OffsetFetchRequest::default()
        };
        let found = self.client.ask(self.coordinator, 7, &request)?;
        fine(found.error)?;
        let found = found.topics.iter().flat_map(|topic| &topic.partitions);
        for (place, found) in places.iter_mut().zip(found) {
            place.next = found.offset.max(place.start);
        }
        Ok(())
    }

    fn commit(&mut self, places: &[Place]) -> Result<()> {
        let partitions = places.iter().map(|place| CommitPartition {
            index: place.index,
            offset: place.next,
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
        let answer = self.client.ask(self.coordinator, 6, &request)?;
        let mut partitions = answer.topics.iter().flat_map(|topic| &topic.partitions);
        partitions.try_for_each(|partition| fine(partition.error))
    }
}

fn topic(partitions: impl Iterator<Item = i32>) -> TopicPartitions {
    TopicPartitions {
        name: TOPIC.into(),
        partitions: partitions.collect(),
    }
}
