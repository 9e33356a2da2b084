//! The RateLimiter kind: members that enforce limits independently or as one cluster.

mod config;
mod constants;
mod dashboard;
mod decide;
#[cfg(feature = "testing")]
mod example;
mod example_commands;
mod validate;
mod warnings;

use jiff::Timestamp;
use quorate_api::{RateLimiter, RateLimiterMode, RateLimiterStatus, Status};
use quorate_wire::GroupRequest;

use crate::common::auth::with_password;
use crate::group::{self, Voters};
use crate::pool::{KindNames, Pool, PoolName, Program};
use crate::slo::{AlertSpec, KindPanels, RequestClass, Series};
use crate::{Decision, Desired, Env, Invalid, Kind, KindStatus, Observed, ObservedMembers, Rules};

use constants::{GROUP, NAMES, PORTS, STANDALONE_PORT_COUNT};
pub use constants::{POOL, RateLimiters};
pub use validate::{ValidRateLimiter, validate};

/// Startup is quick, because counters are not persisted.
const STARTUP_TIMEOUT_SECONDS: i32 = 60;

impl Kind for RateLimiters {
    type Resource = RateLimiter;
    type Valid = ValidRateLimiter;
    type Status = RateLimiterStatus;
    const RULES: &'static Rules<RateLimiter> = &validate::RULES;
    const NAMES: KindNames = NAMES;
    const BINARY: &'static str = "quorate-rate-limiter";
    const POOLS: &'static [PoolName] = &[POOL];
    const VOLATILE: &'static [&'static str] = &["counters", "refused"];
    const REQUESTS: &'static [&'static str] = &GroupRequest::NAMES;
    #[cfg(feature = "testing")]
    const EXAMPLE: &'static crate::testing::Example = &example::EXAMPLE;

    fn validate(resource: &RateLimiter, env: &Env) -> Result<ValidRateLimiter, Vec<Invalid>> {
        validate(resource, env)
    }

    fn pools(valid: &ValidRateLimiter) -> Vec<Pool> {
        let ports = match valid.mode {
            RateLimiterMode::Cluster => &PORTS,
            RateLimiterMode::Standalone | RateLimiterMode::PerMember => {
                &PORTS[..STANDALONE_PORT_COUNT]
            }
        };
        let program = Program {
            binary: Self::BINARY,
            ports: ports.to_vec(),
            is_zone_aware: false,
            environment: Vec::new(),
            secrets: Vec::new(),
            config: config::lines(valid),
            live_file: Some(config::rules(valid)),
            startup_timeout_seconds: STARTUP_TIMEOUT_SECONDS,
            problems: &[],
        };
        let program = with_password(program, valid.auth.as_ref());
        vec![Pool::new(&valid.common, POOL, valid.replicas, program)]
    }

    fn voters(valid: &ValidRateLimiter) -> Option<Voters> {
        (valid.mode == RateLimiterMode::Cluster).then_some(GROUP.voters)
    }

    fn classes() -> Vec<RequestClass> {
        vec![RequestClass {
            name: "check",
            all: Series::of("quorate_rate_limiter_decisions_total"),
            failed: Series::of("quorate_rate_limiter_crowded_out_total"),
            seconds: RequestClass::http("check", &["POST"]).seconds,
        }]
    }

    fn panels() -> KindPanels {
        dashboard::panels()
    }

    fn alerts(valid: &ValidRateLimiter) -> Vec<AlertSpec> {
        let no_leader = || {
            group::no_leader(
                "Counter owners lose their leases, and each member falls back to the rule's onPartition policy",
            )
        };
        let is_cluster = valid.mode == RateLimiterMode::Cluster;
        is_cluster.then(no_leader).into_iter().collect()
    }

    fn decide(
        desired: &Desired<Self>,
        observed: &Observed,
        now: Timestamp,
    ) -> Decision<RateLimiterStatus> {
        decide::decide(desired, observed, now)
    }

    fn report_status(
        resource: &RateLimiter,
        pools: &[&ObservedMembers<'_>],
        status: &mut RateLimiterStatus,
    ) {
        decide::report(resource, pools, status);
    }

    fn example_commands(resource: &RateLimiter, endpoint: &str) -> Vec<String> {
        example_commands::example_commands(resource, endpoint)
    }
}

impl KindStatus for RateLimiterStatus {
    fn common(&mut self) -> &mut Status {
        &mut self.common
    }
}
