//! Verifies a sample of keys: reads their sizes, their expiry and some elements from the target.

use anyhow::Result;
use quorate_cache_formats::file::KeyValue;
use quorate_cache_formats::{Stream, Value};
use quorate_resp::double;

use super::connection::Reply;
use super::progress::key_name;
use super::rewrite::{command, stream_id};
use super::target::{KeyRequest, Target};

pub(super) const SAMPLE_KEYS: u64 = 1000;
const SAMPLE_ELEMENTS: usize = 16;
/// Allows for clock skew, and for the time between the source's `TIME` and `PTTL`.
const EXPIRY_TOLERANCE_MS: u64 = 2000;

enum Expected {
    Reply(Reply),
    Score(f64),
    Expiry(u64),
    /// The summary of `XPENDING` starts with this count.
    Pending(usize),
}

impl Expected {
    fn number(number: impl ToString) -> Self {
        Self::string(number.to_string().as_bytes())
    }

    fn string(string: &[u8]) -> Self {
        Self::Reply(Reply::Scalar(string.into()))
    }

    fn matches(&self, reply: &Reply) -> bool {
        match self {
            Self::Reply(expected) => reply == expected,
            Self::Score(score) => double::parse(reply.bytes()) == Some(*score),
            Self::Expiry(at) => reply
                .number()
                .is_ok_and(|it| at.abs_diff(it) <= EXPIRY_TOLERANCE_MS),
            Self::Pending(count) => reply
                .items()
                .first()
                .is_some_and(|it| Self::number(count).matches(it)),
        }
    }
}

#[derive(Default)]
pub(super) struct Sample {
    pub keys: u64,
    requests: Vec<KeyRequest>,
    /// For each request, with the expiry of its key.
    expected: Vec<(Expected, Option<u64>)>,
}

/// Evenly spaced elements, with their indexes.
fn some_of<T>(all: &[T]) -> impl Iterator<Item = (usize, &T)> {
    all.iter()
        .enumerate()
        .rev()
        .step_by(all.len() / SAMPLE_ELEMENTS + 1)
}

impl Sample {
    pub fn add(&mut self, entry: &KeyValue) {
        self.keys += 1;
        let mut expect = |name: &str, rest: &[&[u8]], expected| {
            self.requests.push(KeyRequest::new(
                entry.database,
                command(name, &entry.key, rest),
            ));
            self.expected.push((expected, entry.expires_at_ms));
        };
        expect(
            "PEXPIRETIME",
            &[],
            entry
                .expires_at_ms
                .map_or(Expected::number(-1), Expected::Expiry),
        );
        match &entry.value {
            Value::String(string) => expect("GET", &[], Expected::string(string)),
            Value::List(all) => {
                expect("LLEN", &[], Expected::number(all.len()));
                for (index, element) in some_of(all) {
                    expect(
                        "LINDEX",
                        &[index.to_string().as_bytes()],
                        Expected::string(element),
                    );
                }
            }
            Value::Set(all) => {
                expect("SCARD", &[], Expected::number(all.len()));
                for (_, member) in some_of(all) {
                    expect("SISMEMBER", &[member], Expected::number(1));
                }
            }
            Value::SortedSet(all) => {
                expect("ZCARD", &[], Expected::number(all.len()));
                for (_, (member, score)) in some_of(all) {
                    expect("ZSCORE", &[member], Expected::Score(*score));
                }
            }
            Value::Hash(all) => {
                expect("HLEN", &[], Expected::number(all.len()));
                for (_, (name, value)) in some_of(all) {
                    expect("HGET", &[name], Expected::string(value));
                }
            }
            Value::Stream(stream) => expect_stream(stream, expect),
            Value::Unsupported(_) => unreachable!("unsupported keys are skipped"),
        }
    }

    /// Describes the first difference, if there is one.
    pub async fn compare(&self, target: &mut Target) -> Result<Option<String>> {
        let replies = target.send(&self.requests).await?;
        let now = jiff::Timestamp::now().as_millisecond() as u64;
        for ((reply, it), (expected, expiry)) in
            replies.into_iter().zip(&self.requests).zip(&self.expected)
        {
            let may_have_expired = expiry.is_some_and(|at| at < now + EXPIRY_TOLERANCE_MS);
            if !may_have_expired && !expected.matches(&reply) {
                let name = key_name(it.database, &it.key);
                return Ok(Some(format!(
                    "{} of {name}",
                    it.request.args()[0].escape_ascii()
                )));
            }
        }
        Ok(None)
    }
}

fn expect_stream(stream: &Stream, mut expect: impl FnMut(&str, &[&[u8]], Expected)) {
    expect("XLEN", &[], Expected::number(stream.entries.len()));
    for (_, (id, fields)) in some_of(&stream.entries) {
        let id = stream_id(*id);
        let fields = Reply::Array(fields.iter().cloned().map(Reply::Scalar).collect());
        let entry = Reply::Array(vec![Reply::Scalar(id.clone()), fields]);
        expect(
            "XRANGE",
            &[&id, &id],
            Expected::Reply(Reply::Array(vec![entry])),
        );
    }
    for (_, group) in some_of(&stream.groups) {
        let count = group.consumers.iter().map(|it| it.pending.len()).sum();
        expect("XPENDING", &[&group.name], Expected::Pending(count));
    }
}
