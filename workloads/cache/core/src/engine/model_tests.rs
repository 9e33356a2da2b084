//! Model-based tests of the Cache engine: replies match those of a plain map, and a replica converges to its primary.

use std::collections::BTreeMap;

use proptest::prelude::*;

use super::tests::{Client, contents};
use super::*;
use crate::change;
use crate::session::ReplyMode;

/// Keys, fields and small numbers.
const NAMES: [&str; 5] = ["a", "b", "{a}c", "dd", "e"];

#[derive(Clone, Debug, PartialEq)]
enum Value {
    String(String),
    Hash(BTreeMap<String, String>),
}

/// The reference model of the keyspace.
#[derive(Default)]
struct Model(BTreeMap<&'static str, (Value, Option<Millis>)>);

type Request = (u8, usize, usize, u16);

const WRONG: &str = "-WRONGTYPE Operation against a key holding the wrong kind of value";

fn bulk(text: &str) -> String {
    format!("${} {text}", text.len())
}

fn integer(number: impl Into<i64>) -> String {
    format!(":{}", number.into())
}

impl Model {
    fn string(&self, key: &str) -> Result<Option<&String>, String> {
        match self.0.get(key) {
            None => Ok(None),
            Some((Value::String(text), _)) => Ok(Some(text)),
            Some(_) => Err(WRONG.into()),
        }
    }

    fn hash(&mut self, key: &'static str) -> Result<&mut BTreeMap<String, String>, String> {
        let new = || (Value::Hash(BTreeMap::new()), None);
        match self.0.entry(key).or_insert_with(new) {
            (Value::Hash(hash), _) => Ok(hash),
            _ => Err(WRONG.into()),
        }
    }

    /// Returns the request's text and the expected reply.
    fn run(&mut self, (operation, key, other, number): Request, now: Millis) -> (String, String) {
        self.0
            .retain(|_, (_, expires)| expires.is_none_or(|at| at > now));
        let (key, other) = (NAMES[key], NAMES[other]);
        let text = "v".repeat(usize::from(number) % 70 * usize::from(number % 7));
        let (request, expected_reply) = match operation % 14 {
            0 | 1 => {
                self.0
                    .insert(key, (Value::String(number.to_string()), None));
                (format!("set {key} {number}"), Ok("+OK".into()))
            }
            2 => {
                let expires = Some(now + 1 + Millis::from(number));
                self.0
                    .insert(key, (Value::String(format!("{text}x")), expires));
                (
                    format!("psetex {key} {} {text}x", number + 1),
                    Ok("+OK".into()),
                )
            }
            3 => {
                let expected_reply = self
                    .string(key)
                    .map(|found| found.map_or("$-1".into(), |text| bulk(text)));
                (format!("get {key}"), expected_reply)
            }
            4 => {
                let expected_reply = self.string(key).map(Option::<&String>::cloned).map(|old| {
                    let new = format!("{}{text}y", old.unwrap_or_default());
                    let length = new.len() as i64;
                    let expires = self.0.get(key).and_then(|(_, expires)| *expires);
                    self.0.insert(key, (Value::String(new), expires));
                    integer(length)
                });
                (format!("append {key} {text}y"), expected_reply)
            }
            5 => (
                format!("del {key}"),
                Ok(integer(self.0.remove(key).is_some())),
            ),
            6 => {
                let found = self.0.get_mut(key);
                let expected_reply = integer(found.is_some());
                if let Some((_, expires)) = found {
                    *expires = Some(now + 1 + Millis::from(number));
                }
                (format!("pexpire {key} {}", number + 1), Ok(expected_reply))
            }
            7 => {
                let found = self.0.get_mut(key).and_then(|(_, expires)| expires.take());
                (format!("persist {key}"), Ok(integer(found.is_some())))
            }
            8 => {
                let expected_reply = match self.0.get(key) {
                    None => -2,
                    Some((_, None)) => -1,
                    Some((_, Some(at))) => (at - now) as i64,
                };
                (format!("pttl {key}"), Ok(integer(expected_reply)))
            }
            9 | 10 => {
                let expected_reply = self
                    .hash(key)
                    .map(|hash| integer(hash.insert(other.into(), text.clone() + "z").is_none()));
                (format!("hset {key} {other} {text}z"), expected_reply)
            }
            11 => {
                let expected_reply = self
                    .hash(key)
                    .map(|hash| integer(hash.remove(other).is_some()));
                (format!("hdel {key} {other}"), expected_reply)
            }
            12 => {
                let expected_reply = match self.0.get(key).cloned() {
                    None => Err("-ERR no such key".into()),
                    Some(value) => {
                        self.0.remove(key);
                        self.0.insert(other, value);
                        Ok("+OK".into())
                    }
                };
                (format!("rename {key} {other}"), expected_reply)
            }
            _ => {
                let expected_reply = self.hash(key).map(|hash| integer(hash.len() as i64));
                (format!("hlen {key}"), expected_reply)
            }
        };
        self.0
            .retain(|_, (value, _)| *value != Value::Hash(BTreeMap::new()));
        (request, expected_reply.unwrap_or_else(|refusal| refusal))
    }
}

proptest! {
    #[test]
    fn requests_are_answered_as_by_a_plain_map(
        requests in prop::collection::vec((any::<u8>(), 0..NAMES.len(), 0..NAMES.len(), 0u16..2000), 1..150),
        pause in 0u64..400,
    ) {
        let settings = || Settings { journal: true, ..Settings::default() };
        let (mut primary, mut replica) = (Client::new(settings()), Client::new(settings()));
        replica.engine.set_replica(true);
        let mut model = Model::default();
        for request in requests {
            let (words, expected) = model.run(request, primary.now);
            prop_assert_eq!(primary.request(&words), expected, "{}", words);
            for frame in change::frames(primary.engine.journal().bytes()) {
                replica.engine.apply(frame, primary.now).unwrap();
            }
            primary.engine.journal().clear();
            primary.now += pause;
            if request.0 > 200 {
                primary.engine.tick(primary.now);
            }
        }
        replica.now = primary.now;
        prop_assert_eq!(contents(&mut replica), contents(&mut primary));
    }

    /// Arbitrary arguments never cause a panic, and always get a reply.
    #[test]
    fn any_bytes_are_answered(
        requests in prop::collection::vec((0..crate::command::all().len(), prop::collection::vec(word(), 0..5)), 1..30),
    ) {
        let mut client = Client::new(Settings { memory: 4 << 20, journal: true, ..Settings::default() });
        for (command, words) in requests {
            let name = crate::command::all()[command].name.as_bytes().to_vec();
            let was_silent = client.session.reply_mode != ReplyMode::On;
            let (outcome, out) = client.send([name].into_iter().chain(words));
            let is_silent = was_silent || client.session.reply_mode != ReplyMode::On || matches!(outcome, Outcome::Server(_) | Outcome::Wait(_) | Outcome::Blocked(_));
            prop_assert!(is_silent || !out.is_empty());
        }
    }
}

/// An argument: a keyword or boundary value, or random bytes.
fn word() -> impl Strategy<Value = Vec<u8>> {
    let known = [
        "a",
        "b",
        "0",
        "1",
        "-1",
        "2",
        "100",
        "9223372036854775807",
        "-9223372036854775808",
        "1.5",
        "nx",
        "xx",
        "get",
        "ex",
        "px",
        "keepttl",
        "persist",
        "match",
        "count",
        "*",
        "[",
        "withvalues",
        "help",
        "usage",
        "encoding",
        "set",
        "maxmemory",
        "db",
        "replace",
        "setname",
        "auth",
        "default",
        "reply",
        "lt",
        "",
    ];
    prop_oneof![
        4 => prop::sample::select(known.to_vec()).prop_map(|word| word.as_bytes().to_vec()),
        1 => prop::collection::vec(any::<u8>(), 0..20),
    ]
}
