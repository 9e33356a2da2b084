//! The second half of the hot key demo: `maxStalenessMs` spreads the HTTP reads of one key over its shard.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use futures::future::try_join_all;
use quorate_net_client::http::{Client, request};

use super::load::members;
use crate::harness::{Assertion, Harness};

const CLIENTS: usize = 8;
const READS_PER_WRITE: usize = 20;
const BOUND: Duration = Duration::from_millis(250);

struct Load {
    client: Client,
    hosts: Vec<String>,
    /// When each value was acknowledged. A value is its index here.
    written: RefCell<Vec<Instant>>,
    /// The read requests per member, including those that it redirects.
    requests: RefCell<BTreeMap<String, usize>>,
}

pub(super) async fn show(harness: &Harness) -> Result<Vec<Assertion>> {
    let load = Load {
        client: Client::new(None, CLIENTS)?,
        hosts: members(harness)
            .await?
            .iter()
            .map(|it| it.replace(":6379", ":7070"))
            .collect(),
        written: RefCell::default(),
        requests: RefCell::default(),
    };
    load.write().await?;
    harness.say(
        "HTTP clients read one key that keeps changing, through random members as behind a Service",
    );
    let (reads, query) = (
        if harness.brief { 50 } else { 2000 },
        format!("?maxStalenessMs={}", BOUND.as_millis()),
    );
    load.run("", reads).await?;
    let before = load.report(harness, reads);
    harness.say(format!("the clients add {query}"));
    let is_spread = async || {
        load.run(&query, READS_PER_WRITE).await?;
        Ok((load.busiest_percent(READS_PER_WRITE) < 50).then_some(()))
    };
    harness
        .wait("the members have detected the hot key", is_spread)
        .await?;
    let staleness = load.run(&query, reads).await?;
    let after = load.report(harness, reads);
    Ok(vec![
        Assertion::new(
            after * 4 < before * 3,
            format!("the busiest member's requests fell from {before} to {after} per 100 reads"),
        ),
        Assertion::new(
            staleness <= BOUND,
            format!(
                "the stalest value was outdated for {staleness:.1?}, within the {BOUND:?} allowed"
            ),
        ),
    ])
}

impl Load {
    /// Sends a request to a random member, and follows redirects.
    async fn send(&self, method: &str, query: &str, body: String) -> Result<String> {
        let mut url = format!(
            "http://{}/cache/hot{query}",
            fastrand::choice(&self.hosts).context("no member")?
        );
        for _ in 0..4 {
            let request = request(method, &url, &[], body.clone())?;
            let host = request.uri().host().context("no host")?.to_owned();
            *self.requests.borrow_mut().entry(host).or_default() += usize::from(method == "GET");
            let response = self.client.send(request).await?;
            let Some(location) = response.headers().get("location") else {
                let text = String::from_utf8_lossy(response.body());
                ensure!(response.status().is_success(), "{url}: {text}");
                return Ok(text.into_owned());
            };
            url = location.to_str()?.to_owned();
        }
        bail!("{url}: too many redirects")
    }

    async fn write(&self) -> Result<()> {
        let value = self.written.borrow().len().to_string();
        self.send("PUT", "", value).await?;
        self.written.borrow_mut().push(Instant::now());
        Ok(())
    }

    /// Each client reads this often. Returns the longest time for which a value had been outdated when its read began.
    async fn run(&self, query: &str, reads: usize) -> Result<Duration> {
        self.requests.borrow_mut().clear();
        let clients = (0..CLIENTS).map(|client| async move {
            let mut staleness = Duration::ZERO;
            for read in 0..reads {
                if client == 0 && read % READS_PER_WRITE == 0 {
                    self.write().await?;
                }
                let started = Instant::now();
                let value: usize = self.send("GET", query, String::new()).await?.parse()?;
                if let Some(replaced) = self.written.borrow().get(value + 1) {
                    staleness = staleness.max(started.saturating_duration_since(*replaced));
                }
            }
            anyhow::Ok(staleness)
        });
        try_join_all(clients)
            .await?
            .into_iter()
            .max()
            .context("no client")
    }

    fn busiest_percent(&self, reads: usize) -> usize {
        self.requests
            .borrow()
            .values()
            .max()
            .map_or(0, |count| count * 100 / (reads * CLIENTS))
    }

    fn report(&self, harness: &Harness, reads: usize) -> usize {
        for (host, count) in &*self.requests.borrow() {
            harness.say(format!("    {host:<16} {count:>6} requests"));
        }
        self.busiest_percent(reads)
    }
}
