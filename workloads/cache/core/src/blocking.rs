//! The clients that wait in `BLPOP` and similar commands. Each key serves its clients in the order in which they blocked.

use std::collections::{BTreeMap, VecDeque};

use crate::Millis;
use crate::keyspace::Keyspace;
use crate::memory::Kind;

/// What a blocking command waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Block {
    /// The timeout; 0 for none.
    pub millis: Millis,
    pub(crate) kind: Kind,
    pub(crate) first_key: u32,
    /// The number of keys.
    pub keys: u32,
}

/// A database and a key.
type Name = (u8, Vec<u8>);
/// The awaited type, and the order of arrival.
type Ticket = (u8, u64);

#[derive(Debug, Default)]
pub(crate) struct BlockedClients {
    by_key: BTreeMap<Name, BTreeMap<Ticket, u64>>,
    by_client: BTreeMap<u64, (Ticket, Vec<Name>)>,
    /// The awaited keys that were written.
    ready: VecDeque<Name>,
    arrivals: u64,
}

impl BlockedClients {
    pub fn len(&self) -> usize {
        self.by_client.len()
    }

    pub fn has_ready_keys(&self) -> bool {
        !self.ready.is_empty()
    }

    /// A client that waits already keeps its place.
    pub fn add(&mut self, client: u64, kind: Kind, names: Vec<Name>) {
        self.by_client.entry(client).or_insert_with(|| {
            self.arrivals += 1;
            let ticket = (kind.bits(), self.arrivals);
            for name in &names {
                self.by_key
                    .entry(name.clone())
                    .or_default()
                    .insert(ticket, client);
            }
            (ticket, names)
        });
    }

    pub fn remove(&mut self, client: u64) {
        let (ticket, names) = self.by_client.remove(&client).unwrap_or_default();
        for name in names {
            if let Some(queue) = self.by_key.get_mut(&name) {
                queue.remove(&ticket);
                if queue.is_empty() {
                    self.by_key.remove(&name);
                }
            }
        }
    }

    pub fn on_write(&mut self, name: Name) {
        if self.by_key.contains_key(&name) && self.ready.back() != Some(&name) {
            self.ready.push_back(name);
        }
    }

    /// Removes and returns the next client for which there is an element.
    pub fn pop_ready(&mut self, keyspace: &Keyspace) -> Option<u64> {
        loop {
            let name = self.ready.front()?;
            let kind = keyspace
                .peek(&keyspace.key(name.0, &name.1))
                .map(|entry| entry.kind().bits());
            let first = self
                .by_key
                .get(name)
                .zip(kind)
                .and_then(|(queue, kind)| queue.range((kind, 0)..(kind + 1, 0)).next());
            if let Some((_, &client)) = first {
                self.remove(client);
                return Some(client);
            }
            self.ready.pop_front();
        }
    }
}
