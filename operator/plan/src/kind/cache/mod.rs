//! The Cache kind: in-memory members that run standalone or as one cluster.

mod config;
mod dashboard;
mod decide;
#[cfg(feature = "testing")]
mod example;
mod restarts;
mod scale;
mod shape;
mod shares;
mod try_next;
mod validate;

use jiff::Timestamp;
use quorate_api::{Cache, CacheMode, CacheStatus, Status};
use quorate_wire::cache::ShareOut;
use quorate_wire::{GiveWay, GroupRequest};
use serde_json::Value;

use crate::common::auth::with_password;
use crate::group::{self, Voters};
use crate::pool::{KindNames, Pool, PoolName, Program};
use crate::slo::{Alarm, Class, Histogram, KindPanels, Series, Severity, When};
use crate::{Census, Decision, Desired, Env, Invalid, Kind, KindStatus, Observed, Refusal};

pub use shape::{Caches, POOL};
use shape::{GROUP, NAMES, PORTS, PORTS_ALONE};
pub use validate::{ValidCache, unchangeable, validate};

/// The admin requests to its Raft group and to the cluster.
const REQUESTS: [&str; 9] = {
    let [a, b, c, d, e, f, g] = GroupRequest::NAMES;
    [a, b, c, d, e, f, g, ShareOut::NAME, GiveWay::NAME]
};

/// Startup is quick, because keys are not persisted.
const STARTS_WITHIN: i32 = 60;

impl Kind for Caches {
    type Resource = Cache;
    type Valid = ValidCache;
    type Status = CacheStatus;
    const NAMES: KindNames = NAMES;
    const BINARY: &'static str = "quorate-cache";
    const POOLS: &'static [PoolName] = &[POOL];
    const VOLATILE: &'static [&'static str] = &["keys", "usedPercent", "hitPercent"];
    const REFUSALS: &'static [Refusal] = &Refusal::OF_BOTH;
    const REQUESTS: &'static [&'static str] = &REQUESTS;
    #[cfg(feature = "testing")]
    const EXAMPLE: &'static crate::testing::Example = &example::EXAMPLE;

    fn validate(resource: &Cache, env: &Env) -> Result<ValidCache, Vec<Invalid>> {
        validate(resource, env)
    }

    fn unchangeable(old: &Cache, new: &Cache) -> Result<(), Vec<Invalid>> {
        unchangeable(old, new)
    }

    fn pools(valid: &ValidCache) -> Vec<Pool> {
        let environment = vec![
            // malloc returns mmapped blocks at once. Memory freed by large values would otherwise stay in the process.
            ("MALLOC_MMAP_THRESHOLD_", "65536".to_owned()),
        ];
        let ports = match valid.mode {
            CacheMode::Standalone => &PORTS[..PORTS_ALONE],
            CacheMode::Cluster => &PORTS,
        };
        let program = Program {
            binary: Self::BINARY,
            ports: ports.to_vec(),
            heeds_zones: valid.mode == CacheMode::Cluster,
            environment,
            secrets: Vec::new(),
            config: config::lines(valid),
            live: Some(config::hot_keys(valid)),
            starts_within: STARTS_WITHIN,
            problems: &[],
        };
        let program = with_password(program, valid.auth.as_ref());
        vec![Pool::new(&valid.basics, POOL, valid.members(), program)]
    }

    fn voters(valid: &ValidCache) -> Option<Voters> {
        (valid.mode == CacheMode::Cluster).then_some(GROUP.voters)
    }

    fn own(asked: Option<(&str, &Value)>) -> Option<Value> {
        shares::imagined(asked)
    }

    fn classes() -> Vec<Class> {
        vec![Class {
            name: "command",
            all: Series::of("quorate_cache_requests_total"),
            failed: Series::of("quorate_cache_unserved_total"),
            seconds: Histogram {
                series: Series::of("quorate_cache_batch_seconds"),
                first: 2_000,
            },
        }]
    }

    fn panels() -> KindPanels {
        dashboard::panels()
    }

    fn alarms(valid: &ValidCache) -> Vec<Alarm> {
        let refused = Alarm {
            name: "QuorateClientsRefused",
            severity: Severity::Page,
            series: Series::of("quorate_cache_refused_connections_total"),
            by: &["pod"],
            when: When::Counts,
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

    fn report(resource: &Cache, pools: &[&Census<'_>], status: &mut CacheStatus) {
        decide::report(resource, pools, status);
    }

    fn try_next(resource: &Cache, endpoint: &str) -> Vec<String> {
        try_next::try_next(resource, endpoint)
    }

    fn certificates(resource: &Cache) -> Option<&str> {
        let tls = resource.spec.tls.as_ref();
        tls.map(|tls| tls.secret_name.as_str())
    }
}

impl KindStatus for CacheStatus {
    fn common(&mut self) -> &mut Status {
        &mut self.common
    }

    fn unlearn(&mut self) {}
}
