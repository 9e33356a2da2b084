//! A cluster with scripted message loss, and the tests of its consistency levels. The simulator covers random faults.

mod availability;
mod backup;
mod collections;
mod exhaustive;
mod expiry;
mod first_copy;
mod forwarding;
mod hash_tags;
mod ordering;
mod redis;
mod regions;
mod repair;
mod replication;
mod reply_room;
mod scripts;
mod single_winner;
mod status;

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use quorate_store::{MapStore, StateStore};
use quorate_wire::geo_store::{self as wire, Topology};

use super::message::{self, Message};
use super::{Config, Effect, Input, MemberId, Node, Now, Status, TICK_INTERVAL};
use crate::api::Operation::{Contains, Count, Delete, Describe, Expire};
use crate::api::{DataType, Error, Operation, Outcome, ReadLevel, Request, Response, WriteLevel};
use crate::replica::tests::harness::*;

struct Cluster {
    nodes: Vec<(Node<MapStore>, MapStore)>,
    now: Now,
    messages: VecDeque<(usize, Bytes)>,
    /// Whether a message to this member is lost.
    is_lost: fn(usize, &Message) -> bool,
    /// The members that neither send nor receive.
    isolated: Vec<usize>,
    /// The messages that `is_lost` selected.
    lost: Vec<Bytes>,
    sent_bytes: usize,
    /// The member that received each Pub/Sub message.
    notified: Vec<usize>,
    response: Option<Result<Response, Error>>,
}

/// Each region is a name, a size and a replication factor.
fn topology(regions: &[(&str, u32, u32)]) -> Topology {
    let regions = regions
        .iter()
        .map(|&(name, members, replication_factor)| wire::Region {
            name: name.into(),
            members,
            replication_factor,
            address_pattern: Some(format!("{}:1", wire::ORDINAL)),
            ..Default::default()
        });
    Topology {
        regions: regions.collect(),
        ..Topology::default()
    }
}

/// A request for the key `k` at the default consistency levels.
fn request(operation: Operation) -> Request {
    Request {
        command: command("k", [operation]),
        write: WriteLevel::Quorum,
        read: ReadLevel::One,
        session: None,
        reply_room: None,
    }
}

impl Cluster {
    /// One region of three replicas.
    fn start() -> Self {
        Self::of(&[("eu", 3, 3)])
    }

    fn two_regions() -> Self {
        Self::of(&[("eu", 1, 1), ("us", 1, 1)])
    }

    /// Members are numbered across the regions, in order.
    fn of(regions: &[(&str, u32, u32)]) -> Self {
        let topology = topology(regions);
        let ids = regions.iter().flat_map(|&(name, members, _)| {
            (0..members).map(move |ordinal| MemberId {
                region: name.into(),
                ordinal,
            })
        });
        let now = Now {
            monotonic: Duration::ZERO,
            unix_ms: START_MS,
        };
        let open = |(me, actor)| {
            let config = Config {
                me,
                replica: config(actor, LAYOUT),
                request_timeout: Duration::from_secs(2),
                session_timeout: Duration::from_secs(1),
                max_hint_bytes: 256 << 10,
                max_hint_age: Duration::from_secs(60),
                batch_bytes: 64 << 10,
                maintenance_rows: 16 << 10,
                backfill_bytes: 1 << 20,
                verify_interval: Duration::from_secs(3600),
                requires_single_winner: false,
            };
            let store = MapStore::default();
            (
                Node::open(store.clone(), config, &topology, now).unwrap(),
                store,
            )
        };
        let mut cluster = Self {
            nodes: ids.zip(1..).map(open).collect(),
            now,
            messages: VecDeque::new(),
            is_lost: |_, _| false,
            isolated: Vec::new(),
            lost: Vec::new(),
            sent_bytes: 0,
            notified: Vec::new(),
            response: None,
        };
        cluster.wait(3000);
        cluster
    }

    fn step(&mut self, at: usize, input: Input) {
        let (node, store) = &mut self.nodes[at];
        node.step(input, self.now).unwrap();
        let ready = node.ready(self.now).unwrap();
        store.write(ready.batch).unwrap();
        self.notified.extend(ready.published.iter().map(|_| at));
        for effect in ready.effects {
            match effect {
                Effect::Respond(_, result) => self.response = Some(result),
                Effect::Send(to, bytes) => {
                    let message = message::decode(bytes.clone()).unwrap().message.unwrap();
                    let to = (0..self.nodes.len()).find(|it| self.id(*it) == to).unwrap();
                    if (self.is_lost)(to, &message) {
                        self.lost.push(bytes);
                    } else if !self.isolated.contains(&at) && !self.isolated.contains(&to) {
                        self.sent_bytes += bytes.len();
                        self.messages.push_back((to, bytes));
                    }
                }
                Effect::Conflict(_) => {}
            }
        }
    }

    /// Delivers the next message, or else lets time pass.
    fn advance(&mut self) {
        if let Some((to, bytes)) = self.messages.pop_front() {
            return self.step(to, Input::Message(bytes));
        }
        self.now.monotonic += TICK_INTERVAL;
        (0..self.nodes.len()).for_each(|at| self.step(at, Input::Tick));
    }

    /// Runs an operation on the key `k`, and returns as soon as the member responds.
    fn call(
        &mut self,
        at: usize,
        write: WriteLevel,
        read: ReadLevel,
        operation: Operation,
    ) -> Result<Outcome, Error> {
        let (result, _) = self.send(
            at,
            Request {
                write,
                read,
                ..request(operation)
            },
        );
        Ok(result?.outcomes.remove(0))
    }

    /// Returns the response, and the simulated milliseconds until it came.
    fn send(&mut self, at: usize, request: Request) -> (Result<Response, Error>, u128) {
        self.step(at, Input::Request(0, request));
        self.await_response()
    }

    fn await_response(&mut self) -> (Result<Response, Error>, u128) {
        let start = self.now.monotonic;
        loop {
            let millis = (self.now.monotonic - start).as_millis();
            assert!(millis < 60_000, "no response");
            match self.response.take() {
                Some(result) => return (result, millis),
                None => self.advance(),
            }
        }
    }

    /// Lets time pass, and delivers all messages.
    fn wait(&mut self, millis: u64) {
        let end = self.now.monotonic + Duration::from_millis(millis);
        while self.now.monotonic < end || !self.messages.is_empty() {
            self.advance();
        }
    }

    /// Restarts a member on its disk, with a new actor.
    fn restart(&mut self, at: usize) {
        let (node, store) = &mut self.nodes[at];
        let mut config = node.config.clone();
        config.replica.actor += 100;
        *node = Node::open(store.clone(), config, &node.topology, self.now).unwrap();
    }

    fn id(&self, at: usize) -> MemberId {
        self.nodes[at].0.config.me.clone()
    }

    fn status(&self, at: usize) -> Status {
        self.nodes[at].0.status(self.now)
    }

    fn has_key(&mut self, at: usize) -> bool {
        self.read(at, ReadLevel::One, Describe) != Outcome::Description(None)
    }

    fn write(&mut self, at: usize, level: WriteLevel, operation: Operation) -> Outcome {
        self.call(at, level, ReadLevel::One, operation).unwrap()
    }

    fn read(&mut self, at: usize, level: ReadLevel, operation: Operation) -> Outcome {
        self.call(at, WriteLevel::One, level, operation).unwrap()
    }

    fn lose_deltas_to_member_2(&mut self) {
        self.is_lost = |to, message| to == 2 && matches!(message, Message::Deltas(_));
    }
}

fn first_element() -> Operation {
    Operation::Get {
        data_type: None,
        after: None,
        limit: 1,
    }
}

#[test]
fn a_write_larger_than_the_hint_queue_is_complete_on_every_replica_when_it_is_acknowledged() {
    let mut cluster = Cluster::start();
    cluster.write(0, WriteLevel::All, add_many(30_000));
    for at in 0..3 {
        let count = cluster.read(at, ReadLevel::One, Count(DataType::OrSet));
        assert_eq!(count, Outcome::Count(30_000));
    }
}

#[test]
fn a_quorum_removal_observes_a_quorum_write_that_its_replica_has_missed() {
    for removal in [Delete, remove("x"), Expire(Some(START_MS))] {
        let mut cluster = Cluster::start();
        cluster.lose_deltas_to_member_2();
        cluster.write(0, WriteLevel::Quorum, add("x"));
        assert_eq!(
            cluster.write(2, WriteLevel::Quorum, removal),
            Outcome::Count(1)
        );
        assert_eq!(
            cluster.read(0, ReadLevel::Quorum, Describe),
            Outcome::Description(None)
        );
    }
}

#[test]
fn a_repeated_delete_succeeds_only_once_enough_replicas_have_the_tombstone() {
    let mut cluster = Cluster::start();
    cluster.write(0, WriteLevel::All, set("v"));
    cluster.is_lost = |to, message| to != 0 && !matches!(message, Message::Gossip(_));
    cluster.write(0, WriteLevel::One, Delete);
    cluster
        .call(0, WriteLevel::All, ReadLevel::One, Delete)
        .unwrap_err();
    cluster.is_lost = |_, _| false;
    assert_eq!(cluster.write(0, WriteLevel::All, Delete), Outcome::Count(0));
    for at in 0..3 {
        assert_eq!(
            cluster.read(at, ReadLevel::One, Describe),
            Outcome::Description(None)
        );
    }
}

#[test]
fn a_quorum_read_of_a_large_key_transfers_only_the_rows_that_it_needs() {
    let increments = (0..2000).map(|id| increment_once(1, &id.to_string()));
    for (writes, missed, reads) in [
        (
            vec![add_many(2000)],
            add("x"),
            [first_element(), Contains(vec![bytes("x")])],
        ),
        (
            increments.collect(),
            increment_once(1, "x"),
            [get(None), increment_once(1, "x")],
        ),
    ] {
        let mut cluster = Cluster::start();
        for write in writes {
            cluster.write(0, WriteLevel::All, write);
        }
        cluster.lose_deltas_to_member_2();
        cluster.write(0, WriteLevel::Quorum, missed);
        cluster.sent_bytes = 0;
        for read in reads {
            let expected = cluster.read(0, ReadLevel::One, read.clone());
            assert_eq!(cluster.read(2, ReadLevel::Quorum, read), expected);
        }
        assert!(cluster.sent_bytes < 8000, "{}", cluster.sent_bytes);
    }
}

#[test]
fn a_quorum_read_continues_beyond_a_page_whose_elements_were_removed() {
    let mut cluster = Cluster::start();
    cluster.write(0, WriteLevel::All, add_many(500));
    cluster.write(0, WriteLevel::All, add("last"));
    cluster.lose_deltas_to_member_2();
    let names = (0..500).map(|number| number.to_string().into());
    cluster.write(0, WriteLevel::Quorum, Operation::Remove(names.collect()));
    let Outcome::Value(Some(item)) = cluster.read(2, ReadLevel::Quorum, first_element()) else {
        panic!("the set is absent");
    };
    assert_eq!((show(&item.value), item.next), ("[last]".into(), None));
}

#[track_caller]
fn assert_unavailable(response: (Result<Response, Error>, u128), reason: &str, millis: u128) {
    assert!(
        matches!(&response.0, Err(Error::Unavailable(why)) if why.contains(reason)),
        "{response:?}"
    );
    assert_eq!(response.1, millis);
}
