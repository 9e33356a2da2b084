//! Prefetches the keys and values of pipelined Redis requests into the CPU cache.
//!
//! With a million entries, each lookup has several cache misses. They add up when a whole request runs between lookups, but
//! overlap when the lookups run back to back.

use quorate_resp::Parser;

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

/// Parses ahead in a client's input and touches the entries that it names.
#[derive(Debug, Default)]
pub struct Prefetcher(Parser);

impl Prefetcher {
    /// Prefetches the entries of the next requests. Returns the length of those requests in bytes.
    pub fn prefetch(&mut self, engine: &Engine, session: &Session, input: &[u8]) -> usize {
        let (mut keys, mut members) = ([None; BATCH], [None; BATCH]);
        let mut at = 0;
        for (key, member) in keys.iter_mut().zip(&mut members) {
            let rest = &input[at..];
            let Ok(Some(taken)) = self.0.read(rest) else {
                if !rest.is_empty() {
                    self.0 = Parser::default();
                }
                break;
            };
            // For nearly all commands this is the first key. Otherwise the lookup just misses.
            let args = self.0.args(rest);
            let command = args.get(0).unwrap_or_default();
            let is = |name: &str| command.eq_ignore_ascii_case(name.as_bytes());
            if MEMBER_COMMANDS.into_iter().any(is) {
                *member = Some(engine.keyspace.hashing().hash(&args[args.len() - 1]));
            }
            let name = args.get(if is("evalsha") { 3 } else { 1 });
            *key = name.map(|name| Key {
                name: &[],
                ..engine.keyspace.key(session.database, name)
            });
            at += taken;
        }
        engine.keyspace.prefetch(&keys, &members);
        at
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Settings;

    #[test]
    fn only_complete_requests_are_prefetched() {
        let (mut prefetcher, engine) = (Prefetcher::default(), Engine::new(Settings::default()));
        let mut prefetch = |input: &[u8]| prefetcher.prefetch(&engine, &Session::new(1), input);
        let get = b"*2\r\n$3\r\nGET\r\n$1\r\nk\r\n";
        assert_eq!(prefetch(&get.repeat(3)), 3 * get.len());
        assert_eq!(prefetch(&get.repeat(BATCH + 3)), BATCH * get.len());
        // A partial or malformed request is left to the real parser, and does not affect the next call.
        assert_eq!(prefetch(&get.repeat(3)[..2 * get.len() + 9]), 2 * get.len());
        assert_eq!(prefetch(&[&get[..], b"*1\r\nfooz\r\n"].concat()), get.len());
        assert_eq!(prefetch(b"get k\r\nping\r\n"), 13);
    }
}
