//! Prefetches the keys and values of pipelined Redis requests into the CPU cache.
//!
//! With a million entries, each lookup has several cache misses. They add up when a whole request runs between lookups, but
//! overlap when the lookups run back to back.

use quorate_resp::{Args, Limits, Parser};

use super::Engine;
use crate::Session;
use crate::keyspace::Key;

/// The number of requests prefetched together.
const BATCH: usize = 16;
/// The common commands whose last argument is a member.
const MEMBER_COMMANDS: [&str; 7] = [
    "sadd",
    "srem",
    "sismember",
    "zadd",
    "zincrby",
    "zrem",
    "zscore",
];

/// The parser of a longer request is not kept, because it may have grown.
const RETAINED_BYTES: usize = 4 << 10;

/// Parses ahead in a client's input and touches the entries that it names.
#[derive(Debug, Default)]
pub struct Prefetcher {
    parsers: Vec<Parser>,
    /// The lengths of the requests in the batch.
    lengths: Vec<usize>,
}

impl Prefetcher {
    /// A request of the batch and its length, so that it need not be parsed again. `input` starts with that request.
    #[inline]
    pub fn request<'a>(&'a self, index: usize, input: &'a [u8]) -> Option<(Args<'a>, usize)> {
        let length = *self.lengths.get(index)?;
        Some((self.parsers[index].args(input), length))
    }

    /// Forgets the batch.
    #[inline]
    pub fn clear(&mut self) {
        for (parser, length) in self.parsers.iter_mut().zip(self.lengths.drain(..)) {
            if length > RETAINED_BYTES {
                *parser = Parser::default();
            }
        }
    }

    /// Parses the next complete requests as a new batch, and prefetches their entries.
    pub fn prefetch(&mut self, engine: &Engine, session: &Session, limits: Limits, input: &[u8]) {
        self.clear();
        self.parsers.resize_with(BATCH, Parser::default);
        let (mut keys, mut members) = ([None; BATCH], [None; BATCH]);
        let mut at = 0;
        for ((key, member), parser) in keys.iter_mut().zip(&mut members).zip(&mut self.parsers) {
            let rest = &input[at..];
            parser.set_limits(limits);
            let Ok(Some(taken)) = parser.read(rest) else {
                if !rest.is_empty() {
                    *parser = Parser::default();
                }
                break;
            };
            let args = parser.args(rest);
            let command = args.get(0).unwrap_or_default();
            let is = |name: &str| command.eq_ignore_ascii_case(name.as_bytes());
            if MEMBER_COMMANDS.into_iter().any(is) {
                *member = Some(engine.keyspace.hashing().hash(&args[args.len() - 1]));
            }
            // For nearly all commands this is the first key. Otherwise the lookup just misses.
            let name = args.get(if is("evalsha") { 3 } else { 1 });
            *key = name.map(|name| Key {
                name: &[],
                ..engine.keyspace.key(session.database, name)
            });
            key.iter()
                .for_each(|key| engine.keyspace.prefetch_table(key));
            self.lengths.push(taken);
            at += taken;
        }
        engine.keyspace.prefetch(&keys, &members);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Settings;

    #[test]
    fn only_complete_requests_are_prefetched() {
        let (mut prefetcher, engine) = (Prefetcher::default(), Engine::new(Settings::default()));
        let mut prefetch = |input: &[u8]| {
            prefetcher.prefetch(&engine, &Session::new(1), Limits::default(), input);
            prefetcher.lengths.iter().sum::<usize>()
        };
        let get = b"*2\r\n$3\r\nGET\r\n$1\r\nk\r\n";
        assert_eq!(prefetch(&get.repeat(3)), 3 * get.len());
        assert_eq!(prefetch(&get.repeat(BATCH + 3)), BATCH * get.len());
        // A partial or malformed request is left to the real parser, and does not affect the next call.
        assert_eq!(prefetch(&get.repeat(3)[..2 * get.len() + 9]), 2 * get.len());
        assert_eq!(prefetch(&[&get[..], b"*1\r\nfooz\r\n"].concat()), get.len());
        assert_eq!(prefetch(b"get k\r\nping\r\n"), 13);
    }
}
