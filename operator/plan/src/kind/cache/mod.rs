//! The Cache kind: in-memory members that run standalone or as one cluster.

mod config;
mod constants;
mod dashboard;
mod decide;
#[cfg(feature = "testing")]
mod example;
mod example_commands;
mod resharding;
mod restarts;
mod scale;
mod validate;

use jiff::Timestamp;
use quorate_api::{Cache, CacheMode, CacheStatus, Status};
use quorate_wire::cache::Reshard;
use quorate_wire::{FailoverRequest, GroupRequest};
use serde_json::Value;

use crate::common::auth::with_password;
use crate::group::{self, Voters};
use crate::pool::{KindNames, Pool, PoolName, Program};
use crate::slo::{AlertSpec, Histogram, KindPanels, RequestClass, Series, Severity, When};
use crate::{Decision, Desired, Env, Invalid, Kind, KindStatus, Observed, ObservedMembers, Rules};

pub use constants::{Caches, POOL};
use constants::{GROUP, NAMES, PORTS, STANDALONE_PORT_COUNT};
pub use validate::{ValidCache, validate};

/// The admin requests to its Raft group and to the cluster.
const REQUESTS: [&str; 9] = {
    let [a, b, c, d, e, f, g] = GroupRequest::NAMES;
    [a, b, c, d, e, f, g, Reshard::NAME, FailoverRequest::NAME]
};

/// Startup is quick, because keys are not persisted.
const STARTUP_TIMEOUT_SECONDS: i32 = 60;

impl Kind for Caches {
    type Resource = Cache;
    type Valid = ValidCache;
    type Status = CacheStatus;
    const RULES: &'static Rules<Cache> = &validate::RULES;
    const NAMES: KindNames = NAMES;
    const BINARY: &'static str = "quorate-cache";
    const POOLS: &'static [PoolName] = &[POOL];
    const VOLATILE: &'static [&'static str] = &["keys", "usedPercent", "hitPercent"];
    const REQUESTS: &'static [&'static str] = &REQUESTS;
    #[cfg(feature = "testing")]
    const EXAMPLE: &'static crate::testing::Example = &example::EXAMPLE;

    fn validate(resource: &Cache, env: &Env) -> Result<ValidCache, Vec<Invalid>> {
        validate(resource, env)
    }

    fn pools(valid: &ValidCache) -> Vec<Pool> {
        let environment = vec![
            // malloc returns mmapped blocks at once. Memory freed by large values would otherwise stay in the process.
            ("MALLOC_MMAP_THRESHOLD_", "65536".to_owned()),
        ];
        let ports = match valid.mode {
            CacheMode::Standalone => &PORTS[..STANDALONE_PORT_COUNT],
            CacheMode::Cluster => &PORTS,
        };
        let program = Program {
            binary: Self::BINARY,
            ports: ports.to_vec(),
            is_zone_aware: valid.mode == CacheMode::Cluster,
            environment,
            secrets: Vec::new(),
            config: config::lines(valid),
            live_file: Some(config::hot_keys(valid)),
            startup_timeout_seconds: STARTUP_TIMEOUT_SECONDS,
            problems: &[],
        };
        let program = with_password(program, valid.auth.as_ref());
        vec![Pool::new(&valid.common, POOL, valid.members(), program)]
    }

    fn voters(valid: &ValidCache) -> Option<Voters> {
        (valid.mode == CacheMode::Cluster).then_some(GROUP.voters)
    }

    fn fake_kind_status(request: Option<(&str, &Value)>) -> Option<Value> {
        resharding::fake_status(request)
    }

    fn classes() -> Vec<RequestClass> {
        vec![RequestClass {
            name: "command",
            all: Series::of("quorate_cache_requests_total"),
            failed: Series::of("quorate_cache_unserved_total"),
            seconds: Histogram {
                series: Series::of("quorate_cache_batch_seconds"),
                first_bucket: 2_000,
            },
        }]
    }

    fn panels() -> KindPanels {
        dashboard::panels()
    }

    fn alerts(valid: &ValidCache) -> Vec<AlertSpec> {
        let refused = AlertSpec {
            name: "QuorateClientsRefused",
            severity: Severity::Page,
            series: Series::of("quorate_cache_refused_connections_total"),
            by: &["pod"],
            when: When::Increases,
            minutes: 5,
            summary: format!(
                "{{{{ $labels.pod }}}} is rejecting connections because it has reached limits.maxClients ({})",
                valid.limits.max_clients
            ),
        };
        let no_leader = || group::no_leader("Primaries lose their leases and stop serving keys");
        let is_cluster = valid.mode == CacheMode::Cluster;
        [refused]
            .into_iter()
            .chain(is_cluster.then(no_leader))
            .collect()
    }

    fn decide(
        desired: &Desired<Self>,
        observed: &Observed,
        now: Timestamp,
    ) -> Decision<CacheStatus> {
        decide::decide(desired, observed, now)
    }

    fn report_status(resource: &Cache, pools: &[&ObservedMembers<'_>], status: &mut CacheStatus) {
        decide::report(resource, pools, status);
    }

    fn example_commands(resource: &Cache, endpoint: &str) -> Vec<String> {
        example_commands::example_commands(resource, endpoint)
    }
}

impl KindStatus for CacheStatus {
    fn common(&mut self) -> &mut Status {
        &mut self.common
    }
}
