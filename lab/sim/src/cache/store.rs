//! The data of a simulated Cache node: the production storage engine, accessed with Redis commands.
//! Values consist of write numbers, so a lost or duplicated write is detected.

use std::sync::LazyLock;
use std::time::Duration;

use fastrand::Rng;
use quorate_cache_core::cluster::member::EngineHandle;
use quorate_cache_core::{
    Engine, Eviction, Millis, NodeSizes, Outcome, Session, Settings, Slots, slot,
};
use quorate_resp::Request;

use super::commands::TYPES;
use super::companions::{Companions, execute};
use super::large_values;
use super::parameters::{Dataset, Parameters};
use super::watcher::Watcher;
use crate::counters::Counters;
use crate::harness::draw_size;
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
/// By how much some nodes shorten TTLs.
pub const JITTER_PERCENT: u8 = 30;
const HUGE_SLOT_KEYS: usize = 4000;
const BULK_KEYS: usize = 250;
const FILLER_BYTES: usize = 12 << 10;
const TRANSIENT_BYTES: usize = 256;

/// The name and slot of each key.
static NAMES: LazyLock<[(String, u16); KEYS as usize]> = LazyLock::new(|| {
    std::array::from_fn(|number| {
        let name = format!("key-{number}");
        let slot = slot::of(name.as_bytes());
        (name, slot)
    })
});

/// A summary of a key's value. The default stands for a missing key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Value {
    /// The latest write's number. Numbers increase in global execution order.
    pub write: u64,
    /// A hash of the whole value and of its companions.
    pub checksum: u64,
    /// The expiry in Unix time. It is the same on every copy, whatever the clocks show.
    pub expires_at: Option<Millis>,
}

/// An engine with its wall clock.
pub struct Store {
    pub engine: Engine,
    dataset: Dataset,
    hot_key: u8,
    aborts_scripts: bool,
    /// Whether the companions are in database 1 or 2, which clients swap.
    is_spread: bool,
    /// Those of the first keys, one per data type.
    companions: Vec<Companions>,
    watcher: Option<Watcher>,
    rng: Rng,
    /// Its wall clock's reading at simulation time 0.
    wall_origin: Millis,
}

fn name_of(number: u8) -> &'static str {
    &NAMES[usize::from(number)].0
}

pub fn slot_of(number: u8) -> u16 {
    NAMES[usize::from(number)].1
}

/// The keys in these slots.
pub fn keys_in(slots: &Slots) -> impl Iterator<Item = u8> + Clone + '_ {
    (0..KEYS).filter(|key| slots.contains(slot_of(*key)))
}

/// Whether a key has a short TTL.
pub fn expires(number: u8) -> bool {
    number >= FIRST_EXPIRING_KEY
}

/// Whether a key holds a list, whose elements together are its value.
fn is_list(number: u8) -> bool {
    number.is_multiple_of(3)
}

/// Whether a key holds a hash. Its one field has the value and the TTL.
pub fn is_hash(number: u8) -> bool {
    number == KEYS - 1
}

/// The write numbers in a reply, latest first. Each ends with a semicolon.
fn write_numbers(reply: &[u8]) -> impl Iterator<Item = u64> + '_ {
    reply.rsplit(|byte| *byte == b';').skip(1).map(|part| {
        let digits = part.rsplit(|byte| *byte == b'\n').next();
        digits
            .and_then(|it| str::from_utf8(it).ok()?.parse().ok())
            .expect("phantom: clients write only numbers")
    })
}

impl Store {
    pub fn new(seed: u64, parameters: &Parameters, wall_origin: Duration) -> Self {
        let mut rng = Rng::with_seed(seed);
        let dataset = parameters.dataset;
        let policies: &[_] = if parameters.is_volatile {
            &Eviction::VOLATILE
        } else {
            &Eviction::ALL
        };
        let mut engine = Engine::new(Settings {
            memory: parameters.memory,
            eviction: policies[rng.usize(..policies.len())].0,
            jitter_percent: JITTER_PERCENT * rng.u8(..2),
            // With tiny pieces, a few elements make a large collection.
            piece_bytes: if dataset == Dataset::Mixed {
                [1, 2, 8, 64 << 10][rng.usize(..4)]
            } else {
                256
            },
            node_sizes: {
                let width = draw_size(&mut rng, 57) as u16;
                NodeSizes {
                    tree_width: 7 + width,
                    block_bytes: draw_size(&mut rng, 4096) as u16,
                    packed_len: 2 * width,
                }
            },
            small_hash_bytes: parameters.small_hash_bytes,
            max_expiry_steps: draw_size(&mut Rng::with_seed(!seed), 1000),
            seed,
            cluster: true,
            is_unsharded: parameters.is_unsharded,
            journal: true,
            ..Settings::default()
        });
        if dataset == Dataset::LargeValues {
            engine.set_size_limits(large_values::MAX_VALUE_BYTES, usize::MAX);
        }
        let is_spread = parameters.is_unsharded && dataset == Dataset::Mixed;
        // A companion could be evicted without its key, which would change the checksum.
        let types = TYPES.iter().filter(|_| dataset != Dataset::Evicting);
        let mut data = EngineHandle {
            engine: &mut engine,
            now: 0,
        };
        Self {
            watcher: (dataset == Dataset::Mixed && rng.u8(..4) == 0)
                .then(|| Watcher::connect(&mut data)),
            engine,
            dataset,
            hot_key: parameters.hot_key,
            aborts_scripts: parameters.aborts_scripts,
            is_spread,
            companions: types
                .zip(0..)
                .map(|(it, key)| Companions::new(name_of(key), it, is_spread))
                .collect(),
            rng,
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
        let key = name_of(number);
        let value = format!("{write};");
        let ttl = (ttl / 1000).to_string();
        match (is_list(number), appends) {
            (_, false) if is_hash(number) => {
                return self
                    .run(
                        &["HSETEX", key, "PX", &ttl, "FIELDS", "1", "f", &value],
                        now,
                    )
                    .map(drop);
            }
            (_, true) if is_hash(number) => {
                self.run(&["HSET", key, "f", &value], now)?;
                return self
                    .run(&["HPEXPIRE", key, &ttl, "FIELDS", "1", "f"], now)
                    .map(drop);
            }
            (true, true) => self.run(&["RPUSH", key, &value], now),
            (true, false) => self.run(&["EVAL", REPLACE_LIST, "1", key, &value], now),
            (false, true) => self.run(&["APPEND", key, &value], now),
            (false, false) if expires(number) => {
                return self.run(&["SET", key, &value, "PX", &ttl], now).map(drop);
            }
            (false, false) => self.run(&["SET", key, &value], now),
        }?;
        if expires(number) {
            // A replica must apply both changes even if the key has expired by its own clock.
            self.run(&["PEXPIRE", key, &ttl], now);
        }
        self.write_bulk_data(number, now);
        Some(())
    }

    fn write_bulk_data(&mut self, number: u8, now: Time) {
        let tag = name_of(number);
        let count = self.engine.count_in_slot(slot_of(number));
        let mut commands = Vec::new();
        if self.dataset == Dataset::Evicting {
            let length = self.rng.usize(FILLER_BYTES..2 * FILLER_BYTES);
            let name = format!("{{{tag}}}{}", self.rng.u32(..));
            commands.push(format!("SETRANGE {name} {length} x"));
            // The TTL outlasts the run. It lets a `volatile-*` policy evict the key.
            commands.push(format!("EXPIRE {name} {}", self.rng.u32(9000..10_000)));
        } else if self.is_huge(number) && count < HUGE_SLOT_KEYS {
            commands
                .extend((count..count + BULK_KEYS).map(|index| format!("SET {{{tag}}}{index} x")));
            commands.push(format!("RPUSH {{{tag}}}list{}", " x".repeat(BULK_KEYS)));
        }
        for command in commands {
            execute(
                &mut self.data(now),
                &mut Session::new(1),
                &Request::of(command.split(' ')),
            );
        }
    }

    /// Adds to the replication stream without changing the data. Returns `None` if the key's slot is not served here.
    pub fn write_and_delete(&mut self, number: u8, now: Time) -> Option<()> {
        let key = format!("{{{}}}transient", name_of(number));
        self.run(&["SET", &key, &"x".repeat(TRANSIENT_BYTES)], now)?;
        self.run(&["DEL", &key], now).map(drop)
    }

    fn is_huge(&self, number: u8) -> bool {
        self.dataset == Dataset::HugeSlot && number == self.hot_key
    }

    fn has_large_values(&self, number: u8) -> bool {
        self.dataset == Dataset::LargeValues && number == self.hot_key
    }

    /// A hash of all elements of the large result, if the seed has one.
    pub fn large_result(&mut self, now: Time) -> Option<u64> {
        let tag = name_of(self.hot_key);
        (self.dataset == Dataset::LargeValues)
            .then(|| large_values::contents(&mut self.data(now), tag))
    }

    /// Follows the companions to the database that has them.
    fn locate_companions(&mut self) {
        let Some(database) = [2, 1].into_iter().find(|it| self.engine.len(*it) > 0) else {
            return;
        };
        for companions in &mut self.companions {
            companions.database = database;
        }
    }

    fn swap_databases(&mut self, now: Time, counters: &mut Counters) {
        self.disconnect_blocked(now);
        counters.add_if(
            "databases swapped",
            self.run(&["SWAPDB", "1", "2"], now).is_some(),
        );
    }

    /// Changes the companions of a key that was just written.
    pub fn write_companions(&mut self, number: u8, now: Time, counters: &mut Counters) {
        if self.is_spread && self.rng.u8(..16) == 0 {
            self.swap_databases(now, counters);
        }
        self.locate_companions();
        let has_large_values = self.has_large_values(number);
        let mut data = EngineHandle {
            now: self.wall(now),
            engine: &mut self.engine,
        };
        if has_large_values && self.rng.u8(..24) == 0 {
            large_values::write(&mut data, name_of(number), &mut self.rng, counters);
        }
        if let Some(companions) = self.companions.get_mut(usize::from(number)) {
            if self.aborts_scripts && self.rng.u8(..8) == 0 {
                companions.abort_script(&mut data, &mut self.rng);
                counters.add("scripts undone");
            }
            if self.is_spread && self.rng.u8(..6) == 0 {
                companions.copy_between_databases(&mut data, &mut self.rng, counters);
            }
            companions.write(&mut data, &mut self.rng, counters);
        }
    }

    /// Deletes the keys of all served slots.
    pub fn flush_all(&mut self, now: Time) {
        self.disconnect_blocked(now);
        self.run(&["FLUSHALL"], now);
    }

    pub fn disconnect_blocked(&mut self, now: Time) {
        let mut data = EngineHandle {
            now: self.wall(now),
            engine: &mut self.engine,
        };
        for companions in &mut self.companions {
            companions.disconnect_blocked(&mut data, 0);
        }
    }

    /// Runs the watcher, if it has this key. The node must serve the key.
    pub fn check_watcher(&mut self, number: u8, now: Time, counters: &mut Counters) {
        self.locate_companions();
        let mut data = EngineHandle {
            now: self.wall(now),
            engine: &mut self.engine,
        };
        if let Some(watcher) = &mut self.watcher
            && number == self.hot_key
        {
            watcher.check(&self.companions[usize::from(number)], &mut data, counters);
        }
    }

    fn get(&mut self, number: u8, now: Time) -> Option<Vec<u8>> {
        if is_list(number) {
            self.run(&["LRANGE", name_of(number), "0", "-1"], now)
        } else if is_hash(number) {
            self.run(&["HGET", name_of(number), "f"], now)
        } else {
            self.run(&["GET", name_of(number)], now)
        }
    }

    /// The numbers of the writes in a key's value. Empty if the slot is not served here.
    pub fn writes(&mut self, number: u8, now: Time) -> Vec<u64> {
        let mut writes: Vec<_> =
            write_numbers(&self.get(number, now).unwrap_or_default()).collect();
        writes.reverse();
        writes
    }

    /// Reads a key. Returns `None` if the slot is not served here.
    pub fn read(&mut self, number: u8, now: Time) -> Option<Value> {
        let reply = self.get(number, now)?;
        let Some(write) = write_numbers(&reply).next() else {
            return Some(Value::default());
        };
        let mut checksum = fingerprint(&reply);
        if self.is_huge(number) {
            let list = format!("{{{}}}list", name_of(number));
            checksum ^= fingerprint(&self.run(&["LLEN", &list], now)?);
        }
        if self.has_large_values(number) {
            checksum ^= large_values::lengths(&mut self.data(now), name_of(number));
        }
        self.locate_companions();
        let mut data = EngineHandle {
            now: self.wall(now),
            engine: &mut self.engine,
        };
        if let Some(companions) = self.companions.get(usize::from(number)) {
            checksum ^= companions.checksum(&mut data)
                ^ companions.query(&mut data, write)
                ^ data.engine.count_in_slot(slot_of(number)) as u64;
            if self.is_spread {
                checksum ^= companions.spare_checksum(&mut data).rotate_left(17);
            }
        }
        let expiry = if is_hash(number) {
            self.run(&["HPEXPIRETIME", name_of(number), "FIELDS", "1", "f"], now)?
        } else {
            self.run(&["PEXPIRETIME", name_of(number)], now)?
        };
        let expiry: i64 = String::from_utf8_lossy(&expiry)
            .rsplit_once(':')
            .and_then(|(_, digits)| digits.trim_end().parse().ok())
            .expect("PEXPIRETIME returns an integer");
        Some(Value {
            write,
            checksum,
            expires_at: Millis::try_from(expiry).ok(),
        })
    }

    /// Reads a key, whether or not its slot is served.
    pub fn peek(&mut self, number: u8, now: Time) -> Value {
        self.read(number, now).unwrap_or_else(|| {
            let served = self.engine.served_slots().clone();
            self.engine.set_served_slots(&Slots::all());
            let value = self.read(number, now);
            self.engine.set_served_slots(&served);
            value.expect("every slot was served")
        })
    }

    /// Whether a key is stored. Unlike a read, this does not protect it from eviction.
    pub fn contains(&self, number: u8) -> bool {
        let names = self.engine.keys_in_slot(slot_of(number), usize::MAX);
        names.iter().any(|name| name == name_of(number).as_bytes())
    }

    fn run(&mut self, args: &[&str], now: Time) -> Option<Vec<u8>> {
        let mut session = Session::new(1);
        session.readonly = true;
        let (outcome, reply) = execute(&mut self.data(now), &mut session, &Request::of(args));
        assert!(
            !reply.starts_with(b"-"),
            "unexpected reply to {args:?}: {}",
            reply.escape_ascii()
        );
        matches!(outcome, Outcome::Done).then_some(reply)
    }
}
