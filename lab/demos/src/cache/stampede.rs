//! Cache demo: a cache stampede. 100 clients read one expiring value that is slow to recompute.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use anyhow::Context;
use quorate_net_client::redis::{Connection, Reply};
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::load::members;
use crate::harness::{Assertion, Harness};

const CLIENTS: usize = 100;
/// The time to recompute the value, and its TTL, in milliseconds.
const COMPUTE_MS: u64 = 300;
const TTL_MS: &str = "2000";
/// Longer than a recomputation takes, even on a busy machine.
const LEASE: &str = "20000";
/// Between two requests of a client.
const PAUSE: Duration = Duration::from_millis(10);

/// How clients handle a miss.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Strategy {
    /// Every client that misses recomputes.
    Plain,
    /// Only the lease holder recomputes, and the others wait.
    Lease,
    /// The lease holder recomputes before expiry, and the others keep reading the old value.
    Early,
}

pub(super) async fn show(harness: &Harness) -> anyhow::Result<Vec<Assertion>> {
    harness.say(
        "100 clients read one value continuously; it has a TTL of 2 s and takes 0.3 s to recompute",
    );
    let address = members(harness).await?.first().context("a member")?.clone();
    let mut assertions = Vec::new();
    for (strategy, description) in [
        (
            Strategy::Plain,
            "GET and SET: every client that misses recomputes it",
        ),
        (
            Strategy::Lease,
            "LEASE and FILL: only one of the clients that miss recomputes it",
        ),
        (
            Strategy::Early,
            "LEASE ... EARLY: one client recomputes it before it expires",
        ),
    ] {
        harness.say(description);
        let source = Arc::<Backend>::default();
        let mut clients = JoinSet::new();
        for _ in 0..CLIENTS {
            let connection = Connection::open(&address).await?;
            clients.spawn(run_client(strategy, connection, Arc::clone(&source)));
        }
        harness.pause(15).await;
        // Clients exit only on an error, which fails the demo.
        if let Some(ended) = clients.try_join_next() {
            ended??;
        }
        clients.shutdown().await;
        let Backend {
            made, max_at_once, ..
        } = &*source;
        let [made, max, served, waited] =
            [made, max_at_once, &source.served, &source.waited].map(|count| count.load(Relaxed));
        harness.say(format!(
            "    {served} requests: {made} recomputations, up to {max} at once; the slowest request took {waited} ms"
        ));
        let description = match strategy {
            Strategy::Plain => "without a lease, many clients recompute at once",
            Strategy::Lease => "with a lease, only one client recomputes at a time",
            Strategy::Early => "with early refresh, only one client recomputes at a time",
        };
        let is_alone = made > 0 && max == 1;
        assertions.push(Assertion::new(
            is_alone == (strategy != Strategy::Plain),
            description,
        ));
        Connection::open(&address)
            .await?
            .call(&["DEL", "value"])
            .await?;
    }
    Ok(assertions)
}

/// The backend that computes the value, with counters of its load.
#[derive(Default)]
struct Backend {
    made: AtomicU64,
    at_once: AtomicU64,
    max_at_once: AtomicU64,
    served: AtomicU64,
    /// The slowest request, in milliseconds.
    waited: AtomicU64,
}

impl Backend {
    async fn compute(&self) -> String {
        let at_once = self.at_once.fetch_add(1, Relaxed) + 1;
        self.max_at_once.fetch_max(at_once, Relaxed);
        sleep(Duration::from_millis(COMPUTE_MS)).await;
        self.at_once.fetch_sub(1, Relaxed);
        self.made.fetch_add(1, Relaxed).to_string()
    }
}

async fn run_client(
    strategy: Strategy,
    mut cache: Connection,
    source: Arc<Backend>,
) -> anyhow::Result<()> {
    loop {
        let started = Instant::now();
        while !get(strategy, &mut cache, &source).await? {
            sleep(PAUSE).await;
        }
        source.served.fetch_add(1, Relaxed);
        source
            .waited
            .fetch_max(started.elapsed().as_millis() as u64, Relaxed);
        sleep(PAUSE).await;
    }
}

/// Whether the client got the value. `false` means that another client is computing it.
async fn get(strategy: Strategy, cache: &mut Connection, source: &Backend) -> anyhow::Result<bool> {
    let lease = ["LEASE", "value", LEASE, "EARLY", "1000"];
    let (found, token) = match strategy {
        Strategy::Plain => (cache.call(&["GET", "value"]).await?, None),
        Strategy::Lease | Strategy::Early => {
            let description = if strategy == Strategy::Early {
                &lease[..]
            } else {
                &lease[..3]
            };
            let response = cache.call(description).await?;
            let [found, turn] = response.items() else {
                anyhow::bail!("LEASE returned {response:?}");
            };
            // A negative number is the time left on another client's lease.
            let turn = turn.integer().context("a number")?;
            (found.clone(), (turn > 0).then(|| turn.to_string()))
        }
    };
    let is_missing = found == Reply::Null;
    match token {
        Some(token) => {
            let made = source.compute().await;
            cache
                .call(&["FILL", "value", &token, &made, "PX", TTL_MS])
                .await?;
        }
        None if is_missing && strategy == Strategy::Plain => {
            let made = source.compute().await;
            cache.call(&["SET", "value", &made, "PX", TTL_MS]).await?;
        }
        None => return Ok(!is_missing),
    }
    Ok(true)
}
