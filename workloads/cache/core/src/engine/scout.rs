//! Prefetches the entries of pipelined requests into the CPU cache.
//!
//! With a million entries, each lookup has several cache misses. They add up when a whole request runs between lookups, but
//! overlap when the lookups run back to back.

use std::hint::black_box;

use quorate_resp::Parser;

use super::{Engine, Key};
use crate::Session;

/// The number of requests prefetched together.
const AHEAD: usize = 16;
/// The CPU's cache line size.
const LINE: usize = 64;

/// Parses ahead in a client's input and touches the entries that it names.
#[derive(Debug, Default)]
pub struct Scout(Parser);

impl Scout {
    /// Prefetches the entries of the next requests. Returns the length of those requests in bytes.
    pub fn look(&mut self, engine: &Engine, session: &Session, input: &[u8]) -> usize {
        let mut keys = [None; AHEAD];
        let mut at = 0;
        for key in &mut keys {
            let rest = &input[at..];
            let Ok(Some(taken)) = self.0.read(rest) else {
                if !rest.is_empty() {
                    self.0 = Parser::default();
                }
                break;
            };
            // For nearly all commands this is the first key. Otherwise the lookup just misses.
            let name = self.0.args(rest).get(1);
            *key = name.map(|name| Key {
                name: &[],
                ..engine.space.key(session.database, name)
            });
            at += taken;
        }
        engine.fetch(&keys);
        at
    }
}

impl Engine {
    fn fetch(&self, keys: &[Option<Key<'static>>; AHEAD]) {
        let mut places = [None; AHEAD];
        for (key, place) in keys.iter().zip(&mut places) {
            *place = key.and_then(|key| self.space.index.likely(&key));
        }
        for place in places.into_iter().flatten() {
            let chunk = self.space.pages.chunk(place);
            black_box((chunk.first().copied(), chunk.get(LINE).copied()));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Settings;

    #[test]
    fn whole_requests_are_looked_at_and_nothing_else() {
        let (mut scout, engine) = (Scout::default(), Engine::new(Settings::default()));
        let mut look = |input: &[u8]| scout.look(&engine, &Session::new(1), input);
        let get = b"*2\r\n$3\r\nGET\r\n$1\r\nk\r\n";
        assert_eq!(look(&get.repeat(3)), 3 * get.len());
        assert_eq!(look(&get.repeat(AHEAD + 3)), AHEAD * get.len());
        // A partial or malformed request is left to the real parser, and does not affect the next call.
        assert_eq!(look(&get.repeat(3)[..2 * get.len() + 9]), 2 * get.len());
        assert_eq!(look(&[&get[..], b"*1\r\nfooz\r\n"].concat()), get.len());
        assert_eq!(look(b"get k\r\nping\r\n"), 13);
    }
}
