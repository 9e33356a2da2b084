//! Replays the requests in `testdata/transcripts`, whose README has the format. It compares what each client receives, and checks
//! after each line that a replica has the primary's data.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_resp::Request;

use super::collection_tests::replicate;
use super::script_tests::stopwatch;
use super::tests::Client;
use crate::{DATABASES, Engine, Outcome, Session, Settings, command, slot};

/// Each name is also the client's id, in hexadecimal.
const CLIENTS: [&str; 4] = ["a", "b", "c", "d"];
const FIRST_ID: u64 = 0xa;

struct Connection {
    session: Session,
    request: Request,
    received: Vec<String>,
}

/// Drives an engine as the server does.
struct Server {
    primary: Client,
    replica: Client,
    connections: [Connection; CLIENTS.len()],
    request_duration: Duration,
    /// The keys of all requests so far.
    keys: BTreeSet<Vec<u8>>,
}

impl Server {
    fn new(cluster: bool) -> Self {
        let [mut primary, mut replica] = [(); 2].map(|()| {
            Client::new(Settings {
                cluster,
                journal: true,
                memory: 16 << 20,
                stopwatch,
                ..Settings::default()
            })
        });
        replica.engine.set_replica(true);
        let connections = std::array::from_fn(|at| {
            let mut session = Session::new(FIRST_ID + at as u64);
            primary.engine.connect(&mut session);
            Connection {
                session,
                request: Request::default(),
                received: Vec::new(),
            }
        });
        Self {
            primary,
            replica,
            connections,
            request_duration: Duration::ZERO,
            keys: BTreeSet::new(),
        }
    }

    /// Runs the left side of a line, and returns the right side.
    fn step(&mut self, line: &str) -> String {
        let (sender, line) = line
            .split_once(": ")
            .and_then(|(name, rest)| Some((CLIENTS.iter().position(|it| *it == name)?, rest)))
            .unwrap_or((0, line));
        let words = split_words(line);
        if line.starts_with('@') {
            self.run_directive(sender, &words[0], &words[1..]);
        } else {
            self.connections[sender].request = Request::of(words);
            self.execute(sender);
        }
        self.deliver_effects();
        replicate(&mut self.primary, &mut self.replica);
        self.replica.now = self.primary.now;
        assert!(
            contents(&mut self.primary, &self.keys) == contents(&mut self.replica, &self.keys),
            "the replica differs after `{line}`"
        );
        let mut text = std::mem::take(&mut self.connections[sender].received);
        for (name, connection) in CLIENTS.iter().zip(&mut self.connections) {
            if !connection.received.is_empty() {
                text.push(format!("| {name}:"));
                text.append(&mut connection.received);
            }
        }
        text.join(" ")
    }

    fn run_directive(&mut self, sender: usize, name: &str, args: &[String]) {
        let Client { engine, now, .. } = &mut self.primary;
        let Connection {
            session, received, ..
        } = &mut self.connections[sender];
        let number = || args[0].parse::<u64>().unwrap();
        match name {
            "@sleep" => *now += number(),
            "@tick" => while engine.tick(*now) == *now {},
            "@duration" => self.request_duration = Duration::from_micros(number()),
            "@disconnect" => engine.disconnect(session),
            "@unblock" => engine.unblock(session),
            "@info" => received.extend(args.iter().map(|name| info_field(engine, name))),
            "@acl" => received.extend(engine.load_acl(&args.join("\n")).err()),
            "@limits" => engine.set_size_limits(number() as usize, args[1].parse().unwrap()),
            "@replica" => engine.set_replica(true),
            "@readonly" => session.readonly = true,
            "@serve" => {
                let slots = args.iter().map(|key| slot::of(key.as_bytes())).collect();
                engine.set_served_slots(&slots);
                engine.retain_shard_channels(session, &slots);
            }
            _ => panic!("unknown directive {name}"),
        }
    }

    fn execute(&mut self, sender: usize) {
        let Client { engine, now, .. } = &mut self.primary;
        let Connection {
            session,
            request,
            received,
        } = &mut self.connections[sender];
        if let Some(command) = command::find(&request.args()[0]) {
            self.keys
                .extend(command.keys(request.args()).map(<[u8]>::to_vec));
        }
        let mut out = Vec::new();
        let outcome = engine.execute(session, request.args(), *now, &mut out);
        engine.record_duration(session, request.args(), self.request_duration, *now);
        received.extend(render_all(&out));
        match outcome {
            Outcome::Done if session.is_blocked => engine.unblock(session),
            Outcome::Done | Outcome::Blocked(_) => {}
            Outcome::Server(command) => received.push(format!("(Server {})", command.name)),
            other => received.push(format!("({other:?})")),
        }
    }

    fn deliver_effects(&mut self) {
        while self.primary.engine.has_effects() {
            let engine = &mut self.primary.engine;
            let outbox = engine.take_outbox();
            for (id, push) in outbox.pushes {
                let (to, mut out) = (&mut self.connections[(id - FIRST_ID) as usize], Vec::new());
                push.write(&to.session, &mut out);
                to.received.extend(render_all(&out));
            }
            for to in &mut self.connections {
                if outbox.has_acl_changed && !engine.may_stay_connected(&to.session) {
                    engine.disconnect(&mut to.session);
                    to.session.reset();
                    to.received.push("(Close)".into());
                }
            }
            if let Some(id) = engine.next_ready_client(self.primary.now) {
                self.execute((id - FIRST_ID) as usize);
            }
        }
    }
}

fn info_field(engine: &Engine, name: &str) -> String {
    let mut fields = engine.info().into_iter().flat_map(|(_, fields)| fields);
    fields
        .find(|(own, _)| own == name)
        .map_or("none".into(), |(_, value)| value)
}

/// The size of each database, and the type, expiry and value of these keys. Listing all keys would visit every slot.
fn contents(client: &mut Client, names: &BTreeSet<Vec<u8>>) -> impl Eq + use<> {
    let keyspace = &mut client.engine.keyspace;
    keyspace.now = client.now;
    let mut found = Vec::new();
    for database in 0..DATABASES {
        let len = keyspace.len(database);
        let entries = names.iter().filter(|_| len > 0).map(|name| {
            let key = keyspace.key(database, name);
            // A lookup alone would delete an expired key.
            keyspace.peek(&key)?;
            let addr = keyspace.lookup(&key)?;
            let entry = keyspace.entry(addr);
            let value = match entry.kind().is_collection() {
                true => keyspace.collection(addr).encode(),
                false => entry.value().to_vec(),
            };
            Some((entry.kind(), entry.expires(), value))
        });
        found.push((len, Vec::from_iter(entries)));
    }
    found
}

fn split_words(line: &str) -> Vec<String> {
    let mut words = Vec::new();
    for (at, part) in line.split('"').enumerate() {
        if at % 2 == 1 {
            words.push(part.replace("\\n", "\n"));
            continue;
        }
        for word in part.split_whitespace() {
            if let Some(last) = word.strip_prefix("1..") {
                words.extend((1..=last.parse().unwrap()).map(|it: u32| it.to_string()));
            } else if let Some((text, count)) = word.split_once('^') {
                words.push(text.repeat(count.parse().unwrap()));
            } else {
                words.push(word.into());
            }
        }
    }
    words
}

fn render_all(mut input: &[u8]) -> impl Iterator<Item = String> {
    std::iter::from_fn(move || (!input.is_empty()).then(|| render(&mut input)))
}

/// Consumes one RESP value.
fn render(input: &mut &[u8]) -> String {
    let Some(end) = input.iter().position(|byte| *byte == b'\r') else {
        panic!("a reply is incomplete");
    };
    let line = String::from_utf8_lossy(&input[..end]).into_owned();
    *input = &input[end + 2..];
    match (&line[..1], line[1..].parse::<usize>()) {
        (kind @ ("$" | "="), Ok(length)) => {
            let text = input[..length].escape_ascii();
            *input = &input[length + 2..];
            format!("{}\"{text}\"", kind.trim_matches('$'))
        }
        (kind @ ("*" | "~" | ">" | "%"), Ok(length)) => {
            let count = if kind == "%" { 2 * length } else { length };
            let items: Vec<_> = (0..count).map(|_| render(input)).collect();
            format!("{}[{}]", kind.trim_matches('*'), items.join(" "))
        }
        _ => line.trim_end().into(),
    }
}

fn matches(expected: &str, actual: &str) -> bool {
    match expected.split_once('…') {
        None => expected == actual,
        Some((head, tail)) => actual.strip_prefix(head).is_some_and(|rest| {
            (0..=rest.len())
                .filter_map(|at| rest.get(at..))
                .any(|rest| matches(tail, rest))
        }),
    }
}

fn replay(name: &str) {
    let text = std::fs::read_to_string(format!("testdata/transcripts/{name}.txt")).unwrap();
    let (mut server, mut failures) = (None, Vec::new());
    for (number, line) in (1..).zip(text.lines()) {
        if line.starts_with("## ") {
            server = Some(Server::new(line.starts_with("## Cluster:")));
        } else if !line.is_empty() && !line.starts_with('#') {
            let (request, expected) = line
                .split_once(" =>")
                .or(line.split_once(" ~>"))
                .unwrap_or((line, ""));
            let actual = server.as_mut().unwrap().step(request);
            if !matches(expected.trim(), &actual) {
                failures.push(format!("{name}.txt:{number}: {line}\n    got {actual}"));
            }
        }
    }
    assert!(failures.is_empty(), "\n{}", failures.join("\n"));
}

macro_rules! transcripts {
    ($($name:ident),*) => {$(
        #[test]
        fn $name() {
            replay(stringify!($name));
        }
    )*};
}

transcripts! {
    acl, bitmaps, blocking, cluster, config, connection, diagnostics, expiry, field_expiry, functions, geo, hashes, hyperloglog, keys, leases,
    limits, lists, lua_libraries, lua_patterns, notifications, pubsub, scripts, server, sets, sort, sorted_sets,
    streams, strings, tracking, transactions, valkey
}
