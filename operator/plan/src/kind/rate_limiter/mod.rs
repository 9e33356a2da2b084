//! The operator's support for RateLimiter resources: servers that enforce rate limits independently or as one cluster.

mod binding;
mod config;
mod constants;
mod conversion;
mod dashboard;
#[cfg(feature = "testing")]
mod example;
mod impacts;
mod validate;
mod warnings;

use jiff::Timestamp;
use quorate_api::rate_limiter::RateLimitOverride;
use quorate_api::{
    MemberSummary, RateLimiter, RateLimiterMember, RateLimiterMode, RateLimiterStatus, Status,
};
use quorate_wire::GroupRequest;
use quorate_wire::rate_limiter::RateLimiterMemberStatus;
use serde_json::{Value, json};

use crate::common::auth::{with_admin_token, with_password};
use crate::common::connect::{curl, data};
use crate::group::{self, Voters};
use crate::pool::{
    self, BackupSource, Durability, KindNames, Member, Pool, PoolName, Problem, Program, Secret,
    View, saturating,
};
use crate::reason::Reason;
use crate::slo::{
    AlertCondition, AlertSpec, DiskReserve, KindPanels, RequestClass, Series, Severity,
};
use crate::{
    Decision, Desired, Env, Invalid, KindStatus, Observed, ObservedMembers, Rules, StatefulKind,
};

use constants::{GROUP, NAMES, PORTS, STANDALONE_PORT_COUNT};
pub use constants::{POOL, RateLimiters};
pub use validate::{ValidRateLimiter, validate};

/// Startup restores the checkpoint of the counters, so each further million of them adds time.
const STARTUP_TIMEOUT_SECONDS: i32 = 60;
const STARTUP_SECONDS_PER_MILLION: i32 = 5;
/// Where the Secret of `spec.policyApi` is mounted.
const POLICY_FOLDER: &str = "/etc/quorate-policy";

impl StatefulKind for RateLimiters {
    type Resource = RateLimiter;
    type Valid = ValidRateLimiter;
    type Status = RateLimiterStatus;
    const RULES: &'static Rules<RateLimiter> = &validate::RULES;
    const NAMES: KindNames = NAMES;
    const BINDING: &'static crate::BindingSpec = &binding::BINDING;
    const BINARY: &'static str = "quorate-rate-limiter";
    const POOLS: &'static [PoolName] = &[POOL];
    const VOLATILE: &'static [&'static str] = &["counters", "refused"];
    const MEMBER_COUNTERS: &'static [&'static str] = &["counters", "allowed", "refused"];
    const CONSENT_FIELDS: &'static [&'static str] = &["spec.rules"];
    const REQUESTS: &'static [&'static str] = &GroupRequest::NAMES;
    #[cfg(feature = "testing")]
    const EXAMPLE: &'static crate::testing::Example = &example::EXAMPLE;

    fn convert_recorded_spec(spec: &mut Value) {
        // A previous revision has no mode, and an undo cannot remove the volumes anyway.
        if spec["mode"] == "Standalone" || spec["mode"] == "PerMember" {
            spec["persistence"] = json!({ "enabled": false });
        }
    }

    fn validate(resource: &RateLimiter, env: &Env) -> Result<ValidRateLimiter, Vec<Invalid>> {
        validate(resource, env)
    }

    fn impacts(old: &RateLimiter, new: &RateLimiter) -> Vec<crate::Impact> {
        impacts::of(&old.spec, &new.spec)
    }

    fn pools(valid: &ValidRateLimiter) -> Vec<Pool> {
        let ports = match valid.mode {
            RateLimiterMode::Cluster => &PORTS,
            RateLimiterMode::Standalone | RateLimiterMode::PerMember => {
                &PORTS[..STANDALONE_PORT_COUNT]
            }
        };
        let further_millions = ((valid.limits.max_counters - 1) / 1_000_000) as i32;
        let program = Program {
            binary: Self::BINARY,
            ports: ports.to_vec(),
            is_zone_aware: false,
            environment: Vec::new(),
            secrets: Vec::new(),
            config: config::lines(valid),
            live_file: Some(config::rules(valid)),
            startup_timeout_seconds: STARTUP_TIMEOUT_SECONDS
                + STARTUP_SECONDS_PER_MILLION * further_millions,
            problems: &[
                Problem {
                    code: Reason::BAD_RULES,
                    affects_readiness: false,
                },
                Problem {
                    code: Reason::CLIENTS_DENIED,
                    affects_readiness: false,
                },
            ],
        };
        let program = with_password(program, valid.auth.as_ref());
        let mut program = with_admin_token(program, &valid.common.owner.base_name());
        if let Some(name) = &valid.policy_secret {
            let file = format!("{POLICY_FOLDER}/password");
            program
                .environment
                .push(("QUORATE_POLICY_PASSWORD_FILE", file));
            program.secrets.push(Secret {
                volume: "quorate-policy",
                name: name.clone(),
                path: POLICY_FOLDER,
            });
        }
        let services = valid.backpressure.services.iter();
        let queries = services.filter_map(|service| service.prometheus.as_ref());
        vec![Pool {
            egress_urls: queries.map(|query| query.url.clone()).collect(),
            ..Pool::new(&valid.common, POOL, valid.replicas, program)
        }]
    }

    fn voters(valid: &ValidRateLimiter) -> Option<Voters> {
        (valid.mode == RateLimiterMode::Cluster).then_some(GROUP.voters)
    }

    fn durability(valid: &ValidRateLimiter) -> Durability {
        match valid.mode {
            RateLimiterMode::Cluster => Durability::Group,
            _ if valid.common.storage.is_none() => Durability::NotOnVolumes,
            _ => Durability::Copies {
                per_pool: vec![1],
                id: |member| member.kind_status::<RateLimiterMemberStatus>()?.data_id,
            },
        }
    }

    fn backup_sources(_: &RateLimiter, _: &[&ObservedMembers<'_>]) -> Vec<BackupSource> {
        Vec::new()
    }

    fn classes() -> Vec<RequestClass> {
        // A request for a permit queues on purpose, which must not spend the latency budget.
        let routes = [
            "/api/v1/check",
            "/api/v1/check:batch",
            "/api/v1/explain",
            "/envoy.service.ratelimit.v3.RateLimitService/ShouldRateLimit",
            "/quorate.ratelimiter.v1.RateLimitBatchService/ShouldRateLimit",
        ];
        let mut seconds = RequestClass::http("check", &["POST"]).seconds;
        seconds.series = seconds.series.with("route", &routes);
        vec![RequestClass {
            name: "check",
            all: Series::of("quorate_rate_limiter_decisions_total"),
            failed: Series::of("quorate_rate_limiter_capacity_rejections_total"),
            seconds,
        }]
    }

    fn panels() -> KindPanels {
        dashboard::panels()
    }

    fn disk_reserve(valid: &ValidRateLimiter) -> Option<DiskReserve> {
        valid.common.storage.is_some().then_some(DiskReserve::GROUP)
    }

    fn alerts(valid: &ValidRateLimiter) -> Vec<AlertSpec> {
        let no_leader = || {
            group::no_leader(
                "Counter owners lose their leases, and each member falls back to the rule's onPartition policy",
            )
        };
        let is_cluster = valid.mode == RateLimiterMode::Cluster;
        let mut alerts = Vec::from_iter(is_cluster.then(no_leader));
        if !valid.backpressure.is_empty() {
            alerts.push(AlertSpec {
                name: dashboard::SHED_ALERT,
                severity: Severity::Ticket,
                series: Series::of("quorate_rate_limiter_admissions_total")
                    .with("outcome", &["shed"]),
                by: &["protected_service", "priority"],
                when: AlertCondition::Increases,
                minutes: 15,
                summary:
                    "{{ $labels.priority }} requests to {{ $labels.protected_service }} are shed"
                        .into(),
            });
        }
        alerts
    }

    fn decide(
        desired: &Desired<Self>,
        observed: &Observed,
        now: Timestamp,
    ) -> Decision<RateLimiterStatus> {
        let resource = &desired.resource;
        let old = resource.status.as_ref().map(|status| &status.common);
        let view = View::of(&desired.pools[0], &desired.env, old, observed, now);
        if resource.metadata.deletion_timestamp.is_none() && view.lacks_volume() {
            return conversion::decide(resource, view);
        }
        let group = match resource.spec.mode {
            RateLimiterMode::Standalone | RateLimiterMode::PerMember => None,
            RateLimiterMode::Cluster => Some(GROUP),
        };
        let mut decision = group::decide(desired, observed, now, group, None, |status| {
            &mut status.group
        });
        decision
            .events
            .extend(warnings::literal_wildcard(&desired.resource));
        decision
    }

    fn report_status(
        resource: &RateLimiter,
        pools: &[&ObservedMembers<'_>],
        status: &mut RateLimiterStatus,
    ) {
        let is_tls = crate::tls_transition::clients_use_tls(&resource.spec.tls, &status.common);
        let scheme = if is_tls { "https" } else { "http" };
        pool::report_status(pools, scheme, &mut status.common);
        status.members = pool::member_entries(pools, member_status);
        report_overrides(pools, status);
    }

    /// A check, an explain request and a permit, by curl.
    fn example_commands(resource: &RateLimiter) -> Vec<String> {
        let body = data(&json!({ "descriptor": { "remote_address": "192.0.2.1" } }));
        let mut lines = vec![
            curl(resource, &format!("-i {body}"), "/api/v1/check"),
            curl(resource, &body, "/api/v1/explain"),
        ];
        let mut services = resource
            .spec
            .backpressure
            .iter()
            .flat_map(|it| &it.services);
        if let Some(service) = services.next() {
            let body = data(&json!({ "service": service.name }));
            lines.push(curl(resource, &body, "/api/v1/permits"));
            lines.push(curl(resource, "", "/api/v1/services"));
        }
        lines
    }
}

impl KindStatus for RateLimiterStatus {
    fn common(&mut self) -> &mut Status {
        &mut self.common
    }

    fn backup(&mut self) -> Option<&mut Option<quorate_api::BackupStatus>> {
        None
    }

    fn has_served(&mut self) -> bool {
        self.common.stable.is_some()
    }
}

/// Copies the newest overrides that any member reports.
fn report_overrides(pools: &[&ObservedMembers<'_>], status: &mut RateLimiterStatus) {
    let members = pools.iter().flat_map(|pool| pool.members.values());
    let reports =
        members.filter_map(|member| member.kind_status::<RateLimiterMemberStatus>()?.overrides);
    let Some(newest) = reports.max_by_key(|report| report.version) else {
        return;
    };
    status.override_count = Some(saturating(newest.count));
    let items = newest.items.into_iter().map(|item| RateLimitOverride {
        rule: item.rule,
        tenant: item.tenant,
        limit: item.limit.into(),
        burst: item.burst.map(i64::from),
        expires_at: item.expires_at,
        active: item.active,
    });
    status.overrides = items.collect();
}

fn member_status(common: MemberSummary, member: &Member<'_>) -> RateLimiterMember {
    let own = member.kind_status::<RateLimiterMemberStatus>();
    RateLimiterMember {
        common,
        rules_version: own.as_ref().map(|own| saturating(own.rules_version)),
        counters: own.as_ref().map(|own| saturating(own.counters)),
        refused: own.as_ref().map(|own| saturating(own.refused)),
    }
}
