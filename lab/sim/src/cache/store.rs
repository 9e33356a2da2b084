//! The data of a simulated Cache node: the production storage engine, accessed with Redis commands. Values consist of write
//! numbers, so a lost or duplicated write is detected.

use std::time::Duration;

use fastrand::Rng;
use quorate_cache_core::cluster::member::EngineHandle;
use quorate_cache_core::{Engine, Millis, Outcome, Session, Settings, slot};
use quorate_resp::Request;

use super::commands::{Dataset, key};
use crate::queue::Time;
use crate::trace::fingerprint;

/// The number of keys. It exceeds the send window, so that writes overlap a snapshot.
pub const KEYS: u8 = 32;
/// Keys from this number on have a TTL.
pub const FIRST_EXPIRING_KEY: u8 = 28;
const REPLACE_LIST: &str =
    "redis.call('del', KEYS[1]) return redis.call('rpush', KEYS[1], ARGV[1])";
/// How far a wall clock may be ahead, in milliseconds.
pub const WALL_SKEW: Millis = 20;
/// A node's memory budget in a random seed.
pub const MEMORY: u64 = 4 << 20;

/// A summary of a key's value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Value {
    /// The latest write's number. Numbers increase in global execution order.
    pub write: u64,
    /// A hash of the whole value and of its companions.
    pub checksum: u64,
}

/// An engine with its wall clock.
#[derive(Debug)]
pub struct Store {
    pub engine: Engine,
    dataset: Dataset,
    /// Whether the companions are in database 1, and those of one key in different slots.
    spreads_companions: bool,
    /// Per key: the requests that read its companions, and whether the order of each reply is undefined.
    companion_reads: Vec<Vec<(Request, bool)>>,
    rng: Rng,
    /// Its wall clock's reading at simulation time 0.
    wall_origin: Millis,
}

/// The slot of a key.
pub fn slot_of(number: u8) -> u16 {
    slot::of(key(number).as_bytes())
}

/// Whether a key has a short TTL.
pub fn expires(number: u8) -> bool {
    number >= FIRST_EXPIRING_KEY
}

/// Whether a key holds a list, whose elements together are its value.
fn is_list(number: u8) -> bool {
    !expires(number) && number.is_multiple_of(3)
}

fn parse(command: &str, spreads_companions: bool) -> Request {
    if spreads_companions {
        return Request::of(command.replace("}b", "b}").split(' '));
    }
    Request::of(command.split(' '))
}

impl Store {
    pub fn new(
        seed: u64,
        dataset: Dataset,
        is_unsharded: bool,
        memory: u64,
        wall_origin: Duration,
    ) -> Self {
        let settings = Settings {
            memory,
            jitter_percent: (seed % 2 * 30) as u8,
            // With tiny pieces, a few elements make a large collection.
            piece_bytes: match dataset {
                Dataset::Mixed => [1, 2, 64 << 10][(seed % 3) as usize],
                _ => 256,
            },
            seed,
            cluster: true,
            is_unsharded,
            journal: true,
            ..Settings::default()
        };
        let spreads_companions = is_unsharded && dataset == Dataset::Mixed;
        let read = |command: String| {
            let is_unordered = command.starts_with("SMEMBERS") || command.starts_with("HGETALL");
            (parse(&command, spreads_companions), is_unordered)
        };
        Self {
            engine: Engine::new(settings),
            dataset,
            spreads_companions,
            companion_reads: (0..KEYS)
                .map(|number| dataset.reads(number).into_iter().map(read).collect())
                .collect(),
            rng: Rng::with_seed(seed),
            wall_origin: wall_origin.as_millis() as Millis,
        }
    }

    /// The node's handle to the engine.
    pub fn data(&mut self, now: Time) -> EngineHandle<'_> {
        EngineHandle {
            now: self.wall(now),
            engine: &mut self.engine,
        }
    }

    fn wall(&self, now: Time) -> Millis {
        self.wall_origin + now / 1000
    }

    /// Sets or appends to a value. Returns `None` if the slot is not served here.
    pub fn write(
        &mut self,
        number: u8,
        write: u64,
        appends: bool,
        ttl: Time,
        now: Time,
    ) -> Option<()> {
        let (key, value) = (key(number), format!("{write};"));
        let ttl = (ttl / 1000).to_string();
        let args: Vec<&str> = match (expires(number), appends) {
            (true, _) => vec!["SET", &key, &value, "PX", &ttl],
            (_, true) if is_list(number) => vec!["RPUSH", &key, &value],
            (_, false) if is_list(number) => vec!["EVAL", REPLACE_LIST, "1", &key, &value],
            (false, true) => vec!["APPEND", &key, &value],
            (false, false) => vec!["SET", &key, &value],
        };
        self.run(&args, now)?;
        let (mut session, now) = (Session::new(1), self.wall(now));
        session.database = self.spreads_companions.into();
        let slot_keys = self.engine.count_in_slot(slot_of(number));
        for command in self.dataset.writes(number, slot_keys, &mut self.rng) {
            self.engine.execute(
                &mut session,
                parse(&command, self.spreads_companions).args(),
                now,
                &mut Vec::new(),
            );
        }
        Some(())
    }

    fn companion_checksum(&mut self, number: u8, now: Time) -> u64 {
        let reads = &self.companion_reads[usize::from(number)];
        if reads.is_empty() {
            return 0;
        }
        let (mut session, mut out, now) = (Session::new(1), Vec::new(), self.wall(now));
        session.readonly = true;
        session.database = self.spreads_companions.into();
        let mut checksum = self.engine.count_in_slot(slot_of(number)) as u64;
        for (request, is_unordered) in reads {
            out.clear();
            self.engine
                .execute(&mut session, request.args(), now, &mut out);
            let parts = out.split(|byte| *is_unordered && *byte == b'$');
            checksum = parts
                .map(fingerprint)
                .fold(checksum.rotate_left(7), u64::wrapping_add);
        }
        checksum
    }

    fn text(&mut self, number: u8, now: Time) -> Option<String> {
        let reply = match is_list(number) {
            true => self.run(&["LRANGE", &key(number), "0", "-1"], now)?,
            false => self.run(&["GET", &key(number)], now)?,
        };
        Some(
            reply
                .lines()
                .filter(|line| !line.starts_with(['$', '*']))
                .collect(),
        )
    }

    /// The numbers of the writes in a key's value. Empty if the slot is not served here.
    pub fn writes(&mut self, number: u8, now: Time) -> Vec<u64> {
        let text = self.text(number, now).unwrap_or_default();
        text.split_terminator(';')
            .map(|write| write.parse().expect("clients write numbers"))
            .collect()
    }

    /// Reads a key. Returns `None` if the slot is not served here.
    pub fn read(&mut self, number: u8, now: Time) -> Option<Value> {
        let value = Some(self.text(number, now)?).filter(|value| !value.is_empty());
        Some(value.map_or_else(Value::default, |value| {
            let latest = value.trim_end_matches(';').rsplit(';').next();
            Value {
                write: latest
                    .and_then(|number| number.parse().ok())
                    .unwrap_or(u64::MAX),
                checksum: fingerprint(value.as_bytes()) ^ self.companion_checksum(number, now),
            }
        }))
    }

    fn run(&mut self, args: &[&str], now: Time) -> Option<String> {
        let mut session = Session::new(1);
        session.readonly = true;
        let (mut out, now) = (Vec::new(), self.wall(now));
        let request = Request::of(args);
        let outcome = self
            .engine
            .execute(&mut session, request.args(), now, &mut out);
        let reply = String::from_utf8_lossy(&out).into_owned();
        // Lists are refused until the node has learnt the feature level.
        if reply.starts_with("-TRYAGAIN") && !self.engine.has_level_2() {
            return None;
        }
        assert!(
            !reply.starts_with('-'),
            "unexpected reply to {args:?}: {reply}"
        );
        matches!(outcome, Outcome::Done).then_some(reply)
    }
}
