//! RateLimiter accuracy benchmark: measures how often a cluster's decisions agree with a single ideal token bucket.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use bytes::Bytes;
use http::StatusCode;
use quorate_net_client::http::{Connection, request};
use serde_json::json;
use tokio::runtime::Runtime;

/// Each user's burst. One token is refilled per second.
const BURST: u32 = 5;
const USERS: u32 = 100;
/// Each user's request interval: three times the allowed rate, and out of phase with the refill.
const STEP: Duration = Duration::from_millis(323);
const TIME: Duration = Duration::from_secs(20);

/// The rule with this limit.
pub fn rule() -> serde_json::Value {
    json!({
        "name": "steady", "by": ["user"], "limit": 60, "unit": "Minute", "burst": BURST,
        "when": [{ "key": "path", "value": "/steady" }],
    })
}

/// How the cluster's decisions compare with the reference.
#[derive(Clone, Copy, Debug, Default)]
pub struct Agreement {
    pub requests: u32,
    pub allowed: u32,
    pub agreed: u32,
    /// The highest latency. The reference decides at send time and members at arrival, so from 13 ms, the closest that a request
    /// comes to a refill, both can be right and still differ.
    pub slowest: Duration,
}

/// A reference token bucket.
struct Reference {
    left: f64,
    at: Instant,
}

impl Reference {
    fn admits(&mut self, now: Instant) -> bool {
        let back = now.duration_since(self.at).as_secs_f64();
        (self.left, self.at) = ((self.left + back).min(BURST.into()), now);
        let admits = self.left >= 1.0;
        self.left -= f64::from(u8::from(admits));
        admits
    }
}

/// Runs the users, round-robin over the members.
pub fn measure(members: &[String]) -> Result<Agreement> {
    Runtime::new()?.block_on(all(members))
}

async fn all(members: &[String]) -> Result<Agreement> {
    let start = Instant::now() + Duration::from_secs(1);
    let users = (0..USERS).map(|user| tokio::spawn(run_user(user, members.to_vec(), start)));
    let (users, mut all) = (users.collect::<Vec<_>>(), Agreement::default());
    for user in users {
        let one = user.await??;
        all.requests += one.requests;
        all.allowed += one.allowed;
        all.agreed += one.agreed;
        all.slowest = all.slowest.max(one.slowest);
    }
    Ok(all)
}

async fn run_user(user: u32, members: Vec<String>, start: Instant) -> Result<Agreement> {
    let mut connections = Vec::new();
    for member in &members {
        connections.push(Connection::open(member, false).await?);
    }
    let body = json!({ "descriptor": { "path": "/steady", "user": user.to_string() } });
    let (body, mut all) = (Bytes::from(body.to_string()), Agreement::default());
    let (mut due, mut reference) = (
        start + STEP * user / USERS,
        Reference {
            left: BURST.into(),
            at: start,
        },
    );
    while due < start + TIME {
        tokio::time::sleep_until(due.into()).await;
        due += STEP;
        let at = (user + all.requests) as usize % members.len();
        let headers = [("host", members[at].as_str())];
        let request = request("POST", "/api/v1/check", &headers, body.clone())?;
        let left = Instant::now();
        let expected = reference.admits(left);
        let response = connections[at].send(request).await?;
        all.slowest = all.slowest.max(left.elapsed());
        let status = response.status();
        let is_allowed = status == StatusCode::OK;
        ensure!(
            is_allowed || status == StatusCode::TOO_MANY_REQUESTS,
            "{} answers {status}",
            members[at]
        );
        all.requests += 1;
        all.allowed += u32::from(is_allowed);
        all.agreed += u32::from(is_allowed == expected);
    }
    Ok(all)
}
