//! Keeps a cached value from outliving a write to its origin, if the primary fails or the slot migrates during that write.
//!
//! Before the write is sent, the value's TTL is cut to its stale time, and that is replicated. Another owner therefore asks the
//! origin again. This primary remembers the full TTL, so its readers still hit, and a refused write changes nothing.

use super::Engine;
use crate::Millis;

/// The expiry of a value whose key is being written to its origin.
#[derive(Clone, Copy, Debug)]
pub(super) struct ShortenedExpiry {
    stored: Millis,
    full: Option<Millis>,
}

impl Engine {
    /// Starts a write to a key's origin. The caller replicates the change first, and runs one write per key at a time.
    pub fn begin_write_through(&mut self, origin: usize, name: &[u8], now: Millis) {
        self.keyspace.now = now;
        let stored = self.origins[origin].expiry_during_write(now);
        let shortened = self
            .keyspace
            .peek(&self.keyspace.key(0, name))
            .map(|entry| ShortenedExpiry {
                stored,
                full: entry.expires(),
            })
            .filter(|expiry| expiry.full.is_none_or(|full| full > stored));
        if shortened.is_some() {
            self.set_expiry_silently(name, Some(stored));
        }
        self.origin_writes.insert(name.to_vec(), shortened);
    }

    /// Ends the write. If it had no effect on the origin, the value gets its TTL back.
    pub fn end_write_through(&mut self, name: &[u8], had_no_effect: bool) {
        if let Some(ShortenedExpiry { stored, full }) = self.origin_writes.remove(name).flatten()
            && had_no_effect
            && let Some(entry) = self.keyspace.peek(&self.keyspace.key(0, name))
            && entry.expires() == Some(stored)
        {
            self.set_expiry_silently(name, full);
        }
    }

    /// The expiry that decides whether a value is fresh on this primary.
    pub(super) fn full_expiry(&self, name: &[u8], stored: Option<Millis>) -> Option<Millis> {
        match self.origin_writes.get(name) {
            Some(Some(expiry)) if stored == Some(expiry.stored) => expiry.full,
            _ => stored,
        }
    }

    fn set_expiry_silently(&mut self, name: &[u8], at: Option<Millis>) {
        let key = self.keyspace.key(0, name);
        if self.keyspace.is_replica || !self.served.contains(key.slot) {
            return;
        }
        self.keyspace.without_events(|keyspace| {
            if let Some(addr) = keyspace.lookup(&key)
                && keyspace.expire(&key, addr, at).is_err()
                && let Some(addr) = keyspace.lookup_metadata(&key)
            {
                keyspace.delete(addr);
            }
        });
        self.keyspace.finish_request();
    }
}

#[cfg(test)]
mod tests {
    use crate::engine::collection_tests::replicate;
    use crate::engine::tests::Client;
    use crate::{Origin, Settings};

    #[test]
    fn during_a_write_the_value_is_stale_for_any_other_owner() {
        let origin = Origin {
            prefix: "k".into(),
            url: String::new(),
            ttl_seconds: 60,
            stale_seconds: 300,
            timeout_ms: 2000,
            write_through: true,
        };
        let [mut primary, mut replica] = [(); 2].map(|()| {
            Client::new(Settings {
                journal: true,
                origins: vec![origin.clone()],
                ..Settings::default()
            })
        });
        let mut is_stale = |primary: &mut Client| {
            replicate(primary, &mut replica);
            [&*primary, &replica].map(|it| it.engine.needs_fetch(0, b"k"))
        };
        let now = primary.now;
        primary.engine.fill(0, b"k", Some(b"old"), now).unwrap();
        primary.engine.begin_write_through(0, b"k", now);
        assert_eq!(is_stale(&mut primary), [false, true]);
        // A read that overlaps the write may fetch the old value.
        primary.engine.fill(0, b"k", Some(b"old"), now).unwrap();
        assert_eq!(is_stale(&mut primary), [false, true]);
        primary.engine.end_write_through(b"k", true);
        assert_eq!(is_stale(&mut primary), [false, false]);
    }
}
