//! Client-side caching (`CLIENT TRACKING`): remembers which clients have read a key, and tells them when it changes.

use std::collections::{BTreeMap, BTreeSet};

use crate::Millis;
use crate::push::{self, Outbox, Push};

/// The memory of a tracked key besides its name, and of each of its readers.
const KEY_BYTES: usize = 200;
const READER_BYTES: usize = 16;

/// Which keys a client hears about.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Mode {
    /// Those that it has read.
    #[default]
    Reads,
    OptIn,
    OptOut,
    /// All that have one of its prefixes.
    Broadcast,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Options {
    pub mode: Mode,
    pub redirect: Option<u64>,
    /// Whether the client's own writes are left out.
    pub no_loop: bool,
    pub prefixes: BTreeSet<Vec<u8>>,
}

#[derive(Debug, Default)]
pub(crate) struct Tracking {
    /// All connected clients: the possible targets of a redirect.
    pub connected: BTreeSet<u64>,
    clients: BTreeMap<u64, Options>,
    readers: BTreeMap<Vec<u8>, BTreeSet<u64>>,
    prefixes: BTreeMap<Vec<u8>, BTreeSet<u64>>,
    /// The keys to broadcast at the end of the request, each with its only writer.
    changed: BTreeMap<Vec<u8>, Option<u64>>,
    /// When keys are invalidated even if they do not change, by key and by time.
    deadlines: BTreeMap<Vec<u8>, Millis>,
    deadline_queue: BTreeSet<(Millis, Vec<u8>)>,
    /// Where the next eviction starts, so that all keys take turns.
    hand: Vec<u8>,
    items: usize,
    key_bytes: usize,
}

impl Tracking {
    pub fn options(&self, client: u64) -> Option<&Options> {
        self.clients.get(&client)
    }

    pub fn count_clients(&self) -> usize {
        self.clients.len()
    }

    /// The numbers of keys, of their readers and of prefixes.
    pub fn totals(&self) -> [usize; 3] {
        [self.readers.len(), self.items, self.prefixes.len()]
    }

    pub fn bytes(&self) -> usize {
        self.key_bytes + self.items * READER_BYTES
    }

    pub fn enable(&mut self, client: u64, options: Options) {
        for prefix in &options.prefixes {
            self.prefixes
                .entry(prefix.clone())
                .or_default()
                .insert(client);
        }
        self.clients.insert(client, options);
    }

    /// The client's reads stay in the table until their keys change, or no client tracks any more.
    pub fn disable(&mut self, client: u64) {
        if self
            .clients
            .remove(&client)
            .is_some_and(|options| options.mode == Mode::Broadcast)
        {
            self.prefixes.retain(|_, clients| {
                clients.remove(&client);
                !clients.is_empty()
            });
        }
        if self.clients.is_empty() {
            self.forget_reads();
        }
    }

    fn forget_reads(&mut self) {
        (self.readers, self.items, self.key_bytes) = (BTreeMap::new(), 0, 0);
        self.deadlines.clear();
        self.deadline_queue.clear();
    }

    /// Records a read. `has_opted` says whether `CLIENT CACHING` came before it.
    pub fn on_read<'k>(
        &mut self,
        client: u64,
        has_opted: bool,
        keys: impl Iterator<Item = &'k [u8]>,
    ) {
        let mode = self.options(client).map(|options| options.mode);
        if let (Some(Mode::Reads), _) | (Some(Mode::OptIn), true) | (Some(Mode::OptOut), false) =
            (mode, has_opted)
        {
            for key in keys {
                let readers = self.readers.entry(key.to_vec()).or_default();
                if readers.is_empty() {
                    self.key_bytes += KEY_BYTES + key.len();
                }
                self.items += usize::from(readers.insert(client));
            }
        }
    }

    /// Schedules a tracked key's invalidation, unless it has one. A change of the key cancels it.
    pub fn invalidate_at(&mut self, key: &[u8], at: Millis) {
        if !self.deadlines.contains_key(key)
            && (self.readers.contains_key(key)
                || self.prefixes.keys().any(|it| key.starts_with(it)))
        {
            self.deadlines.insert(key.to_vec(), at);
            self.deadline_queue.insert((at, key.to_vec()));
            self.key_bytes += KEY_BYTES + 2 * key.len();
        }
    }

    /// Sends up to `limit` scheduled invalidations. Returns whether there were fewer.
    pub fn invalidate_due(&mut self, now: Millis, limit: usize, outbox: &mut Outbox) -> bool {
        for _ in 0..limit {
            let Some((_, key)) = self
                .deadline_queue
                .first()
                .filter(|(at, _)| *at <= now)
                .cloned()
            else {
                return true;
            };
            self.invalidate(&key, None, outbox);
        }
        false
    }

    /// Invalidates keys that have not changed, until the table is within its limits.
    pub fn shrink(&mut self, max_keys: usize, max_bytes: usize, outbox: &mut Outbox) {
        while self.readers.len() > max_keys || self.bytes() > max_bytes {
            // Broadcast keys have deadlines but no readers.
            if self.deadlines.len() > self.readers.len() {
                self.invalidate_due(Millis::MAX, 1, outbox);
                continue;
            }
            let next = self
                .readers
                .range(self.hand.clone()..)
                .chain(&self.readers)
                .next();
            let Some(key) = next.map(|(key, _)| key.clone()) else {
                return;
            };
            self.invalidate_readers(&key, None, outbox);
            self.hand = key;
        }
    }

    /// Announces a key that a client, or with `None` the member itself, has changed.
    pub fn invalidate(&mut self, key: &[u8], writer: Option<u64>, outbox: &mut Outbox) {
        if let Some((key, at)) = self.deadlines.remove_entry(key) {
            self.key_bytes -= KEY_BYTES + 2 * key.len();
            self.deadline_queue.remove(&(at, key));
        }
        self.invalidate_readers(key, writer, outbox);
        if !self.prefixes.is_empty() {
            self.changed
                .entry(key.to_vec())
                .or_insert(writer)
                .take_if(|earlier| Some(*earlier) != writer);
        }
    }

    pub fn has_broadcasts(&self) -> bool {
        !self.changed.is_empty()
    }

    /// Sends the changed keys of each prefix together.
    pub fn broadcast(&mut self, outbox: &mut Outbox) {
        let changed = std::mem::take(&mut self.changed);
        for (prefix, clients) in self.prefixes.iter().take_while(|_| !changed.is_empty()) {
            let mut by_writer = BTreeMap::<_, Vec<&[u8]>>::new();
            for (key, writer) in changed
                .range::<Vec<u8>, _>(prefix..)
                .take_while(|(key, _)| key.starts_with(prefix))
            {
                by_writer.entry(*writer).or_default().push(key);
            }
            for (writer, keys) in by_writer {
                self.send(clients.iter(), &invalidation(&keys), writer, outbox);
            }
        }
    }

    fn invalidate_readers(&mut self, key: &[u8], writer: Option<u64>, outbox: &mut Outbox) {
        let Some(readers) = self.readers.remove(key) else {
            return;
        };
        self.key_bytes -= KEY_BYTES + key.len();
        self.items -= readers.len();
        let tracks_reads = |client: &&u64| {
            self.options(**client)
                .is_some_and(|options| options.mode != Mode::Broadcast)
        };
        self.send(
            readers.iter().filter(tracks_reads),
            &invalidation(&[key]),
            writer,
            outbox,
        );
    }

    pub fn invalidate_all(&mut self, outbox: &mut Outbox) {
        self.send(self.clients.keys(), &Push::Invalidate(None), None, outbox);
        self.forget_reads();
    }

    fn send<'c>(
        &self,
        clients: impl Iterator<Item = &'c u64>,
        push: &Push,
        writer: Option<u64>,
        outbox: &mut Outbox,
    ) {
        for &client in clients {
            let options = self
                .options(client)
                .filter(|options| !options.no_loop || writer != Some(client));
            outbox
                .pushes
                .extend(options.map(|options| match options.redirect {
                    Some(target) if !self.connected.contains(&target) => {
                        (client, Push::RedirectBroken(target))
                    }
                    target => (target.unwrap_or(client), push.clone()),
                }));
        }
    }
}

fn invalidation(keys: &[&[u8]]) -> Push {
    Push::Invalidate(Some(push::encode(|reply| {
        reply.array(keys.len());
        keys.iter().for_each(|key| reply.bulk(key));
    })))
}
