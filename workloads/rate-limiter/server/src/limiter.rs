//! The RateLimiter's protocol-independent entry point: matches a request against the rules, and decides whether it is over limit.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use quorate_rate_limiter_core::{CounterOp, Decision, DecisionMode, Descriptor, Overdraft};
use quorate_server_base::health::Heartbeat;
use quorate_wire::rate_limiter::RateLimiterMemberStatus;
use tokio::time::interval;

use crate::admission::Services;
use crate::counter_store::CounterStore;
use crate::limited_keys::{LimitedKey, LimitedKeys};
use crate::metrics::Metrics;
use crate::peers::Peers;
use crate::policy::http::PolicyApi;
use crate::rule_store::RuleStore;
use crate::verdict::Verdict;

/// Requests of one batch or pipeline that are decided concurrently, so that their forwarded requests are sent in one write.
pub const MAX_CONCURRENT_CHECKS: usize = 256;
/// How often counters are swept. Each sweep also proves that their lock is not stuck.
const TICK: Duration = Duration::from_millis(100);

/// Matches descriptors against the rules, and decides locally or through the cluster.
pub struct Limiter {
    /// The protected services.
    pub services: Arc<Services>,
    /// The counters that refused the most requests.
    pub limited_keys: LimitedKeys,
    rule_store: Arc<RuleStore>,
    store: Arc<CounterStore>,
    max_counters: usize,
    /// `None` in standalone mode.
    peers: Option<Arc<Peers>>,
    metrics: Metrics,
    allowed: AtomicU64,
    refused: AtomicU64,
}

impl Limiter {
    pub fn new(
        rule_store: Arc<RuleStore>,
        (store, max_counters): (Arc<CounterStore>, usize),
        peers: Option<Arc<Peers>>,
        services: Arc<Services>,
        metrics: Metrics,
    ) -> Self {
        Self {
            services,
            limited_keys: LimitedKeys::new(Instant::now()),
            rule_store,
            store,
            max_counters,
            peers,
            metrics,
            allowed: AtomicU64::new(0),
            refused: AtomicU64::new(0),
        }
    }

    /// Decides all descriptors of a request atomically.
    pub async fn evaluate(&self, descriptors: &[Descriptor<'_>], mode: DecisionMode) -> Verdict {
        let snapshot = self.rule_store.snapshot();
        let mut request = snapshot.rules.counter_ops(descriptors);
        for op in &mut request.ops {
            let service = op
                .rule
                .and_then(|rule| snapshot.scale_with[rule].as_deref());
            if let Some(factor) = service.and_then(|name| self.services.rate_scale(name)) {
                op.quota = op.quota.scaled(factor);
            }
        }
        let ops = &request.ops;
        let mut decision = self.decide(ops, mode).await;
        if mode == DecisionMode::Decide {
            if let Some(overdraft) = Overdraft::of(&snapshot.rules, ops, &decision) {
                let forced = self.decide(overdraft.forced_ops(), mode).await;
                overdraft.update(&mut decision, &forced);
            }
            let counter = match decision.is_allowed {
                true => &self.allowed,
                false => &self.refused,
            };
            counter.fetch_add(1, Ordering::Relaxed);
            if !decision.is_allowed {
                crate::refusals::record_denial(ops, &decision);
            }
            for (op, op_result) in ops.iter().zip(&decision.results) {
                self.metrics.count(&snapshot.metrics, op, op_result);
                if !op_result.is_within_limit {
                    self.limited_keys.record(op.key, || {
                        let rule = op.rule.and_then(|rule| snapshot.rules.get(rule));
                        LimitedKey::new(rule, &descriptors[op.descriptor])
                    });
                }
            }
        }
        Verdict::new(snapshot, request, decision)
    }

    async fn decide(&self, ops: &[CounterOp], mode: DecisionMode) -> Decision {
        match &self.peers {
            Some(peers) => peers.decide(ops, mode).await,
            None => self.store.decide(ops, mode),
        }
    }

    /// The owner of an operation's counter. `None` in standalone mode.
    pub fn owner(&self, op: &CounterOp) -> Option<String> {
        self.peers.as_ref()?.owner(op.shard_key)
    }

    /// The policy API's state. `None` in standalone mode.
    pub fn policy_api(&self) -> Option<PolicyApi> {
        Some(PolicyApi {
            rules: Arc::clone(&self.rule_store),
            peers: self.peers.clone()?,
        })
    }

    /// Sweeps expired counters and overrides, and updates the counter gauge.
    pub fn tick(&self) {
        self.store.sweep();
        self.rule_store.expire_overrides();
        self.limited_keys.rotate(Instant::now());
        self.metrics.counters.set(self.store.len() as i64);
    }

    /// The RateLimiter section of the status document.
    pub fn status(&self) -> RateLimiterMemberStatus {
        let snapshot = self.rule_store.snapshot();
        RateLimiterMemberStatus {
            rules: snapshot.rules.len() as u64,
            rules_version: snapshot.version,
            counters: self.store.len() as u64,
            max_counters: self.max_counters as u64,
            allowed: self.allowed.load(Ordering::Relaxed),
            refused: self.refused.load(Ordering::Relaxed),
            overrides: snapshot.overrides.status(),
            data_id: None,
        }
    }

    /// Why the latest rules could not be loaded, if so.
    pub fn problem(&self) -> Option<String> {
        self.rule_store.problem()
    }
}

/// Sweeps the counters forever.
pub async fn tick(limiter: Arc<Limiter>, heartbeat: Heartbeat) {
    let mut ticks = interval(TICK);
    loop {
        ticks.tick().await;
        limiter.tick();
        heartbeat.touch();
    }
}
