//! Load generator for the resharding demo: clients write increasing numbers to their own keys, and record what was acknowledged.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use quorate_net_client::redis::ClusterClient;
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::harness::{Assertion, Harness};

const CLIENTS: usize = 8;
/// Keys per client.
const KEYS: usize = 50;
/// The backoff after an error.
const RETRY_BACKOFF: Duration = Duration::from_millis(5);

pub(super) struct Load {
    seen: Arc<Mutex<History>>,
    members: Vec<String>,
    /// Dropping this aborts the clients.
    clients: JoinSet<()>,
}

#[derive(Default)]
struct History {
    writes: u64,
    keys: BTreeMap<String, KeyHistory>,
    lost: Vec<String>,
    never_written: Vec<String>,
}

impl History {
    /// Checks a value that was read against the key's write history.
    fn check(&mut self, name: &str, found: i64) {
        let Some(key) = self.keys.get(name) else {
            return;
        };
        if found < key.acknowledged {
            self.lost
                .push(format!("{name} has {found}, not {}", key.acknowledged));
        }
        if found > key.sent {
            self.never_written
                .push(format!("{name} has {found}, not {}", key.sent));
        }
    }
}

struct KeyHistory {
    sent: i64,
    acknowledged: i64,
    /// The time of the last acknowledgement, and the longest gap between two since [`Load::take_longest_gap`].
    at: Instant,
    longest: Duration,
}

impl Load {
    /// Starts the clients, and waits until every key has been written.
    pub async fn start(harness: &Harness) -> anyhow::Result<Self> {
        let members = members(harness).await?;
        let seen = Arc::<Mutex<History>>::default();
        let mut clients = JoinSet::new();
        for number in 0..CLIENTS {
            let client = ClusterClient::new(members.clone());
            clients.spawn(write(number, client, Arc::clone(&seen)));
        }
        let load = Self {
            seen,
            members,
            clients,
        };
        let every = CLIENTS * KEYS;
        let written = async || {
            let seen = load.seen();
            let written = seen.keys.values().filter(|key| key.acknowledged > 0);
            let written = written.count();
            Ok((written == every).then_some(()))
        };
        harness.wait("every key is written", written).await?;
        Ok(load)
    }

    fn seen(&self) -> MutexGuard<'_, History> {
        lock(&self.seen)
    }

    /// How many writes were acknowledged.
    pub fn writes(&self) -> u64 {
        self.seen().writes
    }

    /// The longest gap between two acknowledged writes of a key since the last call.
    pub fn take_longest_gap(&self) -> Duration {
        let mut seen = self.seen();
        let gaps = seen
            .keys
            .values_mut()
            .map(|key| std::mem::take(&mut key.longest));
        gaps.fold(Duration::ZERO, Duration::max)
    }

    /// Stops the clients, then reads and checks every key.
    pub async fn verify(mut self, harness: &Harness) -> anyhow::Result<[Assertion; 2]> {
        self.clients.shutdown().await;
        let mut reader = ClusterClient::new(std::mem::take(&mut self.members));
        let mut seen = std::mem::take(&mut *self.seen());
        let names: Vec<String> = seen.keys.keys().cloned().collect();
        for name in &names {
            let read = async || {
                let response = reader.call(&["GET", name]).await?;
                Ok(Some(response.integer().unwrap_or_default()))
            };
            let found = harness.wait("every key is read", read).await?;
            seen.check(name, found);
        }
        let (writes, keys) = (seen.writes, seen.keys.len());
        let none_lost = format!("none of {writes} acknowledged writes to {keys} keys is lost");
        Ok([
            Assertion::unless(none_lost, &seen.lost),
            Assertion::unless("every value read was written", &seen.never_written),
        ])
    }
}

/// The client addresses, as `host:port`.
pub(super) async fn members(harness: &Harness) -> anyhow::Result<Vec<String>> {
    let endpoints = harness.endpoints().await?.into_iter();
    let addresses =
        endpoints.map(|url| url.replace("redis://", "").trim_end_matches('/').to_owned());
    Ok(addresses.collect())
}

fn lock(seen: &Mutex<History>) -> MutexGuard<'_, History> {
    seen.lock().unwrap_or_else(PoisonError::into_inner)
}

async fn write(client_number: usize, mut client: ClusterClient, seen: Arc<Mutex<History>>) {
    for number in 1i64.. {
        // The hash tag pins a client to one shard, so an unavailable shard does not block writes to the others.
        let key = format!("{{client-{client_number}}}-{}", number as usize % KEYS);
        lock(&seen)
            .keys
            .entry(key.clone())
            .or_insert_with(KeyHistory::new)
            .sent = number;
        // `GET` returns the old value. Otherwise this write would hide the loss of the previous one.
        let Ok(replaced) = client
            .call(&["SET", &key, &number.to_string(), "GET"])
            .await
        else {
            sleep(RETRY_BACKOFF).await;
            continue;
        };
        let mut seen = lock(&seen);
        seen.check(&key, replaced.integer().unwrap_or_default());
        seen.writes += 1;
        if let Some(key) = seen.keys.get_mut(&key) {
            key.acknowledge(number);
        }
    }
}

impl KeyHistory {
    fn new() -> Self {
        Self {
            sent: 0,
            acknowledged: 0,
            at: Instant::now(),
            longest: Duration::ZERO,
        }
    }

    fn acknowledge(&mut self, number: i64) {
        self.acknowledged = number;
        self.longest = self.longest.max(self.at.elapsed());
        self.at = Instant::now();
    }
}
