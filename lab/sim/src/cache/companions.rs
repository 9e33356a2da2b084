//! Runs random commands of one data type on the two companions of a key, which share its slot.
//!
//! The checksum of a key covers its companions, so the oracle checks their replication, migration
//! and recovery without a model of each command. This file checks what must hold on one engine:
//! atomicity, the undoing of scripts, `DUMP` and `RESTORE`, and the waking of blocked clients.

use fastrand::Rng;
use quorate_cache_core::change::frames;
use quorate_cache_core::cluster::member::EngineHandle;
use quorate_cache_core::{Outcome, Session};
use quorate_resp::Request;

use super::commands::{DataType, GENERIC, choose, expand};
use crate::counters::Counters;
use crate::trace::fingerprint;

/// Runs its arguments as a command, and is then aborted as after a failed allocation. Really filling the free memory would be slow.
const ABORTED_SCRIPT: &str = "redis.pcall(unpack(ARGV)) error('not enough memory', 0)";
/// With more blocked clients, the oldest times out.
const MAX_BLOCKED: usize = 4;
/// The database to which companions are copied and moved. It has only the second of them.
const SPARE_DATABASE: u8 = 3;

pub struct Companions {
    data_type: &'static DataType,
    pub names: [String; 2],
    pub database: u8,
    /// Per companion: the requests that read its value, and last its expiry.
    reads: [Vec<Request>; 2],
    /// In the order of arrival.
    blocked: Vec<(Session, Request)>,
}

/// Executes a request, and checks that replicas and the log get its changes atomically.
pub fn execute(
    data: &mut EngineHandle<'_>,
    session: &mut Session,
    request: &Request,
) -> (Outcome, Vec<u8>) {
    let start = data.engine.journal().bytes().len();
    let mut reply = Vec::with_capacity(64);
    let outcome = data
        .engine
        .execute(session, request.args(), data.now, &mut reply);
    assert!(
        frames(&data.engine.journal().bytes()[start..])
            .nth(1)
            .is_none(),
        "atomicity: {} is replicated in several frames",
        session.last_command
    );
    (outcome, reply)
}

/// Executes a request in a new session that may read from a replica. Returns the reply.
pub fn reply_to(data: &mut EngineHandle<'_>, request: &Request) -> Vec<u8> {
    let mut session = Session::new(1);
    session.readonly = true;
    execute(data, &mut session, request).1
}

/// The request that restores the reply to a `DUMP`; `None` if the key was missing.
pub fn restore_request(key: &str, dump: &[u8]) -> Option<Request> {
    let bulk = dump
        .strip_prefix(b"$")?
        .splitn(2, |byte| *byte == b'\n')
        .nth(1)?;
    let mut restore = Request::of(["RESTORE", key, "0"]);
    restore.push(bulk.strip_suffix(b"\r\n")?);
    restore.push(b"REPLACE");
    Some(restore)
}

impl Companions {
    /// With `is_spread`, they start in database 1, and are in different slots.
    pub fn new(key: &str, data_type: &'static DataType, is_spread: bool) -> Self {
        let suffix = if is_spread { "b}" } else { "}b" };
        let names = [format!("{{{key}}}a"), format!("{{{key}{suffix}")];
        let reads = names.each_ref().map(|name| {
            let templates = data_type.contents.split(';').chain(["PEXPIRETIME A"]);
            templates
                .map(|it| expand(it, [name.as_str(); 2], &mut Rng::with_seed(0)))
                .collect()
        });
        Self {
            data_type,
            names,
            database: is_spread.into(),
            reads,
            blocked: Vec::new(),
        }
    }

    fn session(&self, id: u64) -> Session {
        let mut session = Session::new(id);
        session.readonly = true;
        session.database = self.database;
        session
    }

    fn draw(&self, templates: &'static str, rng: &mut Rng) -> Request {
        let mut names = self.names.each_ref().map(String::as_str);
        rng.shuffle(&mut names);
        expand(choose(templates, rng), names, rng)
    }

    fn draw_write(&self, rng: &mut Rng) -> Request {
        let templates = match rng.u8(..8) {
            0 => GENERIC,
            1 | 2 => self.data_type.add,
            _ => self.data_type.others,
        };
        self.draw(templates, rng)
    }

    fn hash_replies(&self, data: &mut EngineHandle<'_>, requests: &[Request]) -> u64 {
        self.hash_replies_in(self.database, data, requests)
    }

    fn hash_replies_in(
        &self,
        database: u8,
        data: &mut EngineHandle<'_>,
        requests: &[Request],
    ) -> u64 {
        let mut session = self.session(1);
        session.database = database;
        requests.iter().fold(0, |hash: u64, request| {
            let (_, reply) = execute(data, &mut session, request);
            // An error may name the key.
            if reply.starts_with(b"-") {
                return !hash;
            }
            if self.data_type.is_ordered {
                return hash.rotate_left(7) ^ fingerprint(&reply);
            }
            let elements = reply.split(|byte| *byte == b'$');
            elements
                .map(fingerprint)
                .fold(hash.rotate_left(7), u64::wrapping_add)
        })
    }

    /// A hash of both values and their expiries.
    pub fn checksum(&self, data: &mut EngineHandle<'_>) -> u64 {
        let [a, b] = &self.reads;
        self.hash_replies(data, a).rotate_left(3) ^ self.hash_replies(data, b)
    }

    /// A hash of the value in the spare database, and its expiry.
    pub fn spare_checksum(&self, data: &mut EngineHandle<'_>) -> u64 {
        self.hash_replies_in(SPARE_DATABASE, data, &self.reads[1])
    }

    /// Like [`Self::checksum`] without consumer groups, which `WATCH` ignores in Redis too.
    pub fn elements_checksum(&self, data: &mut EngineHandle<'_>) -> u64 {
        let reads = self
            .reads
            .iter()
            .flat_map(|it| [&it[..1], &it[it.len() - 1..]]);
        reads.fold(0, |hash: u64, it| {
            hash.rotate_left(3) ^ self.hash_replies(data, it)
        })
    }

    /// A hash of the reply to the query that `seed` selects.
    pub fn query(&self, data: &mut EngineHandle<'_>, seed: u64) -> u64 {
        let request = self.draw(self.data_type.queries, &mut Rng::with_seed(seed));
        self.hash_replies(data, &[request])
    }

    /// Runs a few commands, which may fail or block.
    pub fn write(&mut self, data: &mut EngineHandle<'_>, rng: &mut Rng, counters: &mut Counters) {
        let mut requests: Vec<_> = (0..rng.u8(1..6)).map(|_| self.draw_write(rng)).collect();
        if rng.u8(..3) == 0 {
            requests.insert(0, Request::of(["MULTI"]));
            requests.push(Request::of([if rng.u8(..8) == 0 {
                "DISCARD"
            } else {
                "EXEC"
            }]));
        }
        if rng.u8(..24) == 0 {
            self.dump_and_restore(data, counters);
            self.serve_blocked(data, counters);
        }
        let mut session = self.session(rng.u64(..));
        for request in requests {
            if let (Outcome::Blocked(_), _) = execute(data, &mut session, &request) {
                self.blocked.push((session, request));
                session = self.session(rng.u64(..));
            }
            self.serve_blocked(data, counters);
        }
        self.disconnect_blocked(data, MAX_BLOCKED);
        for (session, request) in &mut self.blocked {
            assert!(
                matches!(execute(data, session, request), (Outcome::Blocked(_), _)),
                "blocking: {} could be served, but was not woken",
                session.last_command
            );
        }
    }

    fn serve_blocked(&mut self, data: &mut EngineHandle<'_>, counters: &mut Counters) {
        while let Some(id) = data.engine.next_ready_client(data.now) {
            let index = self
                .blocked
                .iter()
                .position(|(session, _)| session.id == id);
            let index = index.expect("blocking: only a client of the written key is woken");
            let (mut session, request) = self.blocked.remove(index);
            // Stream readers with equal requests can have different positions.
            assert!(
                session.last_command == "xread"
                    || self.blocked[..index]
                        .iter()
                        .all(|(_, earlier)| *earlier != request),
                "blocking: {} overtakes an earlier client",
                session.last_command
            );
            assert!(
                matches!(execute(data, &mut session, &request), (Outcome::Done, _)),
                "blocking: {} is woken for nothing",
                session.last_command
            );
            data.engine.unblock(&mut session);
            counters.add("blocked clients served");
        }
    }

    /// Disconnects all blocked clients but the latest `kept`.
    pub fn disconnect_blocked(&mut self, data: &mut EngineHandle<'_>, kept: usize) {
        let count = self.blocked.len().saturating_sub(kept);
        for (mut session, _) in self.blocked.drain(..count) {
            data.engine.unblock(&mut session);
        }
    }

    /// Checks that an aborted script leaves no trace.
    pub fn abort_script(&self, data: &mut EngineHandle<'_>, rng: &mut Rng) {
        let before = self.checksum(data);
        let [a, b] = self.names.each_ref().map(String::as_str);
        let mut script = Request::of(["EVAL", ABORTED_SCRIPT, "2", a, b]);
        let write = self.draw_write(rng);
        write.args().iter().for_each(|word| script.push(word));
        execute(data, &mut self.session(1), &script);
        assert!(
            self.checksum(data) == before,
            "atomicity: an aborted script's {} is not undone",
            write.args()[0].escape_ascii()
        );
    }

    /// Runs `COPY` or `MOVE` to or from the spare database, and checks both keys.
    pub fn copy_between_databases(
        &mut self,
        data: &mut EngineHandle<'_>,
        rng: &mut Rng,
        counters: &mut Counters,
    ) {
        let mut keys = [(self.database, rng.usize(..2)), (SPARE_DATABASE, 1)];
        rng.shuffle(&mut keys);
        let [(from, source), (to, target)] = keys;
        let moves = source == target && rng.bool();
        let replaces = !moves && rng.bool();
        let (name, to) = (self.names[source].as_str(), to.to_string());
        let mut words = if moves {
            vec!["MOVE", name, to.as_str()]
        } else {
            vec!["COPY", name, self.names[target].as_str(), "DB", to.as_str()]
        };
        words.extend(replaces.then_some("REPLACE"));

        // The hash of each key, if it exists.
        let read = |data: &mut EngineHandle<'_>| {
            keys.map(|(database, index)| {
                let mut session = self.session(1);
                session.database = database;
                let exists = Request::of(["EXISTS", self.names[index].as_str()]);
                let (_, reply) = execute(data, &mut session, &exists);
                (reply == b":1\r\n")
                    .then(|| self.hash_replies_in(database, data, &self.reads[index]))
            })
        };
        let [value, old] = read(data);
        let mut session = self.session(1);
        session.database = from;
        let (_, reply) = execute(data, &mut session, &Request::of(words.iter().copied()));
        let is_copied = value.is_some() && (replaces || old.is_none());
        let expected = if is_copied {
            [value.filter(|_| !moves), value]
        } else {
            [value, old]
        };
        assert!(
            read(data) == expected && (reply == b":1\r\n") == is_copied,
            "databases: {words:?} in database {from} has the wrong effect, and gets {}",
            reply.escape_ascii()
        );
        counters.add_if("keys copied to another database", is_copied);
        self.serve_blocked(data, counters);
    }

    fn dump_and_restore(&self, data: &mut EngineHandle<'_>, counters: &mut Counters) {
        let [a, b] = self.names.each_ref().map(String::as_str);
        let mut session = self.session(1);
        let (_, reply) = execute(data, &mut session, &Request::of(["DUMP", a]));
        let Some(restore) = restore_request(b, &reply) else {
            return;
        };
        let (_, reply) = execute(data, &mut session, &restore);
        let [source, copy] = self
            .reads
            .each_ref()
            .map(|it| self.hash_replies(data, &it[..it.len() - 1]));
        assert!(
            source == copy,
            "RESTORE: {b} differs from {a} after {}",
            reply.escape_ascii()
        );
        counters.add("values restored from a dump");
    }
}
