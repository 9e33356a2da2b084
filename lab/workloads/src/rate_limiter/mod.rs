//! The `rate` workload: users ask for more than each rule of the spec allows.

mod rule;

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use anyhow::{Result, ensure};
use async_trait::async_trait;
use bytes::Bytes;
use quorate_check::Checker;
use quorate_lab_plan::{Routing, WorkloadName};
use serde_json::Value;

use self::rule::Rule;
use crate::config::{Config, unique_prefix};
use crate::driver::{Driver, Worker};
use crate::endpoints::{Endpoints, Node};
use crate::http::{Http, problem, unexpected};
use crate::options::allow_only;
use crate::process::Process;
use crate::request::{Failure, Request, Response};
use crate::retry::Retry;
use crate::system::System;

const MAX_DEFAULT_USERS: u64 = 40;
/// By default, each user asks for twice the limit within one window or within this time.
const DEMAND_SECONDS: u64 = 5;
/// The most final requests for one counter on one member.
const MAX_FINAL_TAKES: usize = 100;

pub(crate) const SYSTEM: System = System {
    name: "RateLimiter",
    driver,
    checkers: |_| vec![Checker::Rate],
};

/// One user's counter under one rule.
struct Counter {
    key: String,
    limit: Value,
    body: Bytes,
}

#[derive(Clone)]
struct RateDriver {
    counters: Arc<[Counter]>,
    /// Counters take turns, so that each gets the same demand.
    turn: Arc<AtomicUsize>,
    is_per_member: bool,
    routing: Option<Routing>,
}

fn driver(config: &Config) -> Result<Box<dyn Driver>> {
    let options = &config.workload;
    ensure!(
        options.name == WorkloadName::Rate,
        "RateLimiter has `rate`, not `{}`",
        options.name
    );
    allow_only(config, &["keys", "routing", "tolerance"])?;
    let rules = Rule::all(&config.spec, options.tolerance.unwrap_or(0));
    ensure!(
        !rules.is_empty(),
        "`rate` needs an enforced rule in target.spec.rules"
    );
    let demand = |rule: &Rule| 2.0 * rule.capacity as f64 / rule.seconds.min(DEMAND_SECONDS) as f64;
    let affordable = (config.rate / rules.iter().map(demand).sum::<f64>()) as u64;
    let users = options
        .keys
        .unwrap_or(affordable.clamp(1, MAX_DEFAULT_USERS));
    let (prefix, mut counters) = (unique_prefix(), Vec::new());
    for rule in &rules {
        for user in 0..if rule.user_keys.is_empty() { 1 } else { users } {
            let user = format!("{prefix}-{user}");
            counters.push(Counter {
                key: format!("{}/{user}", rule.name),
                limit: rule.limit.clone(),
                body: rule.check(&user).to_string().into(),
            });
        }
    }
    Ok(Box::new(RateDriver {
        counters: counters.into(),
        turn: Arc::default(),
        is_per_member: config.spec["mode"] == "PerMember",
        routing: options.routing,
    }))
}

/// Returns whether the request is allowed.
async fn post(
    http: &mut Http,
    endpoints: &Endpoints,
    node: &Node,
    path: &str,
    counter: &Counter,
) -> Response {
    let mut request = http::Request::post(format!("/api/v1/{path}"));
    if let Some(credentials) = &endpoints.credentials {
        request = request.header("authorization", format!("Bearer {}", credentials.password));
    }
    let request = request.body(counter.body.clone()).map_err(Failure::fatal)?;
    let response = http.send(endpoints, &node.address, request).await?;
    match response.status().as_u16() {
        200 => Ok(true.into()),
        429 => Ok(false.into()),
        408 | 500.. => Err(Failure::Info(problem(&response))),
        _ => Err(unexpected(&response)),
    }
}

impl RateDriver {
    async fn take(
        &self,
        http: &mut Http,
        process: &Process,
        node: &Node,
        counter: &Counter,
    ) -> Result<Response> {
        let key = if self.is_per_member {
            format!("{}@{}", counter.key, node.name)
        } else {
            counter.key.clone()
        };
        let (request, invoked) = (
            Request::new("take", Some(key), counter.limit.clone()),
            process.now(),
        );
        let response = process
            .within_timeout(post(http, &process.endpoints(), node, "check", counter))
            .await;
        process.record(&node.name, &request, invoked, response.clone())?;
        Ok(response)
    }

    /// Asks every member until it refuses, which exposes a counter that the last fault has reset.
    async fn exhaust(&self, http: &mut Http, process: &Process, counter: &Counter) -> Result<()> {
        for node in &process.endpoints().nodes {
            for _ in 0..MAX_FINAL_TAKES {
                if self.take(http, process, node, counter).await?? == false {
                    break;
                }
            }
        }
        Ok(())
    }
}

#[async_trait]
impl Driver for RateDriver {
    async fn setup(&self, process: &mut Process) -> Result<()> {
        let (mut http, endpoints, node) = (Http::default(), process.endpoints(), process.node());
        process
            .within_timeout(post(
                &mut http,
                &endpoints,
                &node,
                "explain",
                &self.counters[0],
            ))
            .await?;
        Ok(())
    }

    fn worker(&self, _: usize) -> Box<dyn Worker> {
        Box::new(RateClient {
            driver: self.clone(),
            http: Http::default(),
        })
    }

    async fn finish(&self, process: &mut Process) -> Result<()> {
        let (mut http, retry) = (Http::default(), Retry::start());
        for counter in self.counters.iter() {
            while retry
                .attempt(self.exhaust(&mut http, process, counter))
                .await?
                .is_none()
            {}
        }
        Ok(())
    }
}

struct RateClient {
    driver: RateDriver,
    http: Http,
}

#[async_trait]
impl Worker for RateClient {
    async fn step(&mut self, process: &mut Process) -> Result<()> {
        let Self { driver, http } = self;
        let turn = driver.turn.fetch_add(1, Ordering::Relaxed) % driver.counters.len();
        let node = match driver.routing {
            Some(Routing::Random) => process.node(),
            _ => process.pinned_node(),
        };
        driver
            .take(http, process, &node, &driver.counters[turn])
            .await
            .map(drop)
    }
}
