//! Checks progress with the production timeouts, while every Raft command and read is slow.

use bytes::Bytes;
use fastrand::Rng;
use quorate_kv_store_core::api::{ABSENT, Batch, Error, Operation, ReadLevel, Request, Response};
use quorate_kv_store_core::keys::{Class, table_key};
use quorate_kv_store_core::placement;

use super::parameters::Parameters;
use super::state::{KvStore, Requester, World};
use crate::queue::{Time, ms};

/// Two values exceed the split size, so each key gets its own range.
const VALUE_BYTES: usize = 300;
/// The network, the disks and the ticks add less than this to a transaction.
const SLACK: Time = ms(200);

type Outcome = Result<Response, Error>;

#[derive(Clone, Copy, Debug)]
enum Kind {
    /// `POST /kv:batch`.
    Batch,
    /// `TransactWriteItems`: latches, reads, and a batch on the condition of their versions.
    Update,
    /// `POST /kv:read` and `TransactGetItems`.
    Read,
}

/// A transaction in progress.
struct Client {
    at: usize,
    kind: Kind,
    keys: Vec<Bytes>,
    latch: u64,
    tokens: Vec<u64>,
}

fn keys(count: usize) -> Vec<Bytes> {
    let key = |at| table_key(Class::Strong, "slow", format!("{at:03}").as_bytes());
    (0..count).map(key).collect()
}

impl World {
    /// Three members that have split the keys into one range each, with slow commits too.
    fn with_slow_commits(ranges: usize, delay: Time) -> Self {
        let mut rng = Rng::with_seed(delay + ranges as u64);
        let parameters = Parameters {
            replication_factor: 3,
            members: 3,
            max_members: 3,
            clients: 0,
            has_failures: true,
            has_backups: false,
            fatal_step: None,
            max_skew: 0,
            commit_delay: Some(delay),
            request_timeout: std::time::Duration::from_secs(5),
            batch_bytes: 64 << 10,
            max_log_bytes: 1 << 20,
            placement: placement::Config {
                split_bytes: VALUE_BYTES as u64 * 3 / 2,
                split_requests_per_second: 0,
                merge_bytes: 0,
                ..placement::Config::default()
            },
            ..Parameters::draw(&mut rng)
        };
        let config = parameters.config();
        let mut world = Self::without_faults(KvStore::with(parameters), config, rng);
        let has_ranges = |world: &Self, ranges: usize| {
            let is_settled = world.placement().is_some_and(|it| {
                it.ranges == ranges as u64 && it.under_replicated_ranges + it.moving_ranges == 0
            });
            is_settled && world.not_replicated().is_none()
        };
        world.run_until("the first range", |world| has_ranges(world, 1));
        world.transact(0, Kind::Batch, keys(ranges)).unwrap();
        world.run_until("the splits", |world| has_ranges(world, ranges));
        world.run_for(ms(5_000));
        world
    }

    fn run_for(&mut self, time: Time) {
        let end = self.now() + time;
        while self.now() < end {
            self.run_next_event();
        }
    }

    fn run_until(&mut self, what: &str, mut is_done: impl FnMut(&mut Self) -> bool) {
        let deadline = self.now() + ms(120_000);
        while !is_done(self) {
            assert!(self.now() < deadline, "no progress in {what}");
            self.run_for(ms(10));
        }
    }

    fn send_test_request(&mut self, at: usize, request: Request) -> u64 {
        self.send_request(at, Requester::Test, request);
        *self.kind.requests.last_key_value().unwrap().0
    }

    fn new_value(&mut self) -> Bytes {
        format!("{:.<VALUE_BYTES$}", self.kind.next_token()).into()
    }

    fn begin_transaction(&mut self, at: usize, kind: Kind, keys: Vec<Bytes>) -> Client {
        let (latch, value) = (self.rng.u64(..), self.new_value());
        let put = |key: &Bytes| Operation::put(key.clone(), value.clone());
        let request = match kind {
            Kind::Batch => Request::Batch(Batch {
                operations: keys.iter().map(put).collect(),
                ..Batch::default()
            }),
            Kind::Update => Request::Latch {
                keys: keys.clone(),
                latch,
            },
            Kind::Read => Request::GetMany(keys.clone()),
        };
        Client {
            tokens: vec![self.send_test_request(at, request)],
            at,
            kind,
            keys,
            latch,
        }
    }

    /// Sends the client's next requests once it has all results. Returns its last result.
    fn poll(&mut self, client: &mut Client) -> Option<Outcome> {
        let results = &mut self.kind.results;
        if !client.tokens.iter().all(|it| results.contains_key(it)) {
            return None;
        }
        let tokens = client.tokens.drain(..);
        let responses: Result<Vec<_>, _> = tokens.map(|it| results.remove(&it).unwrap()).collect();
        let (keys, latch) = (client.keys.clone(), client.latch);
        let requests: Vec<_> = match responses.as_deref() {
            Err(error) => {
                self.send_test_request(client.at, Request::Unlatch { keys, latch });
                return Some(Err(error.clone()));
            }
            Ok([Response::Done]) => {
                let level = ReadLevel::Strong;
                let get = |key| Request::Get { key, level };
                keys.into_iter().map(get).collect()
            }
            Ok([response]) => return Some(Ok(response.clone())),
            Ok(reads) => {
                let value = self.new_value();
                let put = |(key, read): (Bytes, &Response)| {
                    let Response::Item { item, .. } = read else {
                        panic!("{read:?} is not an item");
                    };
                    let version = item.as_ref().map_or(ABSENT, |it| it.version);
                    Operation::put(key, value.clone()).when(version)
                };
                vec![Request::Batch(Batch {
                    operations: keys.into_iter().zip(reads).map(put).collect(),
                    latch: Some(latch),
                    context: None,
                })]
            }
        };
        for request in requests {
            let token = self.send_test_request(client.at, request);
            client.tokens.push(token);
        }
        None
    }

    fn transact(&mut self, at: usize, kind: Kind, keys: Vec<Bytes>) -> Outcome {
        let (mut client, mut outcome) = (self.begin_transaction(at, kind, keys), None);
        self.run_until("a transaction", |world| {
            outcome = world.poll(&mut client);
            outcome.is_some()
        });
        outcome.unwrap()
    }

    fn intents(&self, at: usize) -> u64 {
        let states = self.range_ids(at).filter_map(|it| self.range_state(at, it));
        states.map(|it| it.intents).sum()
    }

    /// A transaction takes the same number of Raft rounds, however many ranges it has.
    fn check_latency(&mut self, ranges: usize, delay: Time) {
        for (kind, rounds) in [(Kind::Batch, 3), (Kind::Update, 4), (Kind::Read, 2)] {
            let started = self.now();
            self.transact(1, kind, keys(ranges)).unwrap();
            let elapsed = self.now() - started;
            assert!(elapsed < rounds * delay + SLACK, "{kind:?}: {elapsed} µs");
            self.run_for(delay + SLACK);
        }
    }

    /// Each writer has its own first key, so that only the latches put them in order.
    fn check_contention(&mut self, ranges: usize, delay: Time) {
        let (all, kinds) = (keys(ranges), [Kind::Batch, Kind::Update, Kind::Batch]);
        let (own, shared) = all.split_at(kinds.len());
        let mut clients = vec![(self.begin_transaction(0, Kind::Read, shared.to_vec()), 0)];
        for (at, kind) in kinds.into_iter().enumerate() {
            let keys = [&own[at..=at], shared].concat();
            clients.push((self.begin_transaction(at, kind, keys), 0));
        }
        // All continue until the slowest is done, so none may starve.
        self.run_until("contending transactions", |world| {
            for (client, commits) in &mut clients {
                match world.poll(client) {
                    None => continue,
                    Some(Ok(Response::Items(items))) => {
                        let value = |at: usize| &items[at].as_ref().unwrap().value;
                        assert!((0..items.len()).all(|at| value(at) == value(0)));
                        *commits += 1;
                    }
                    Some(Ok(_)) => *commits += 1,
                    // Three transactions ahead of it can take longer than one wait may.
                    Some(Err(Error::Unavailable(_))) if delay > ms(200) => {}
                    Some(Err(error)) => panic!("{:?} fails: {error}", client.kind),
                }
                *client = world.begin_transaction(client.at, client.kind, client.keys.clone());
            }
            clients.iter().all(|(_, commits)| *commits >= 2)
        });
        for (mut client, _) in clients {
            self.run_until("the last ones", |world| world.poll(&mut client).is_some());
        }
        let transactions = self.kind.model.transactions.values();
        let aborted = transactions
            .filter(|it| it.has_committed == Some(false))
            .count();
        assert_eq!(aborted, 0, "live transactions were aborted");
    }

    /// The locks of a dead coordinator end after the failure detector's timeout and three commits.
    fn check_recovery(&mut self, ranges: usize, delay: Time) {
        self.run_until("the resolution", |world| world.intents(0) == 0);
        self.begin_transaction(2, Kind::Batch, keys(ranges));
        self.run_until("the prepares", |world| world.intents(0) > 1);
        self.kill(2);
        let killed = self.now();
        self.run_until("the recovery", |world| world.intents(0) == 0);
        let elapsed = self.now() - killed;
        assert!(elapsed < ms(4_000) + 3 * delay, "recovery: {elapsed} µs");
        self.transact(0, Kind::Update, keys(ranges)).unwrap();
    }
}

fn check_progress(ranges: usize, delay: Time) {
    let mut world = World::with_slow_commits(ranges, delay);
    world.check_latency(ranges, delay);
    world.check_contention(ranges, delay);
    world.check_recovery(ranges, delay);
}

#[test]
fn transactions_over_6_ranges_make_progress() {
    for delay in [50, 200, 500] {
        check_progress(6, ms(delay));
    }
}

#[test]
fn transactions_over_100_ranges_make_progress() {
    for delay in [50, 500] {
        check_progress(100, ms(delay));
    }
}
