//! The operator's support for Cache resources: Redis-compatible servers that run standalone, as a
//! primary with replicas, or as one Redis Cluster.

mod binding;
mod config;
mod constants;
mod conversion;
mod dashboard;
#[cfg(test)]
mod default_tests;
#[cfg(feature = "testing")]
mod example;
mod impacts;
#[cfg(test)]
mod loss_tests;
mod lossy_failovers;
mod primaries;
mod resharding;
mod restarts;
mod scale;
mod staging;
mod upgrade;
mod validate;

#[cfg(test)]
mod exhaustive_tests;

use jiff::Timestamp;
use quorate_api::{Cache, CacheMember, CacheMode, CacheStatus, MemberSummary, Status};
use quorate_wire::cache::{CacheMemberStatus, Reshard};
use quorate_wire::{FailoverRequest, GroupRequest};
use serde_json::Value;

use crate::common::auth::with_password;
use crate::common::connect::connect;
use crate::common::names::CLIENT;
use crate::group::{self, Voters};
use crate::pool::{
    self, BackupSource, Durability, Independent, KindNames, Member, MemberSet, PhaseResult, Pool,
    PoolName, Problem, Program, View, saturating,
};
use crate::reason::Reason;
use crate::slo::{
    AlertCondition, AlertSpec, DiskReserve, Histogram, KindPanels, RequestClass, Series, Severity,
};
use crate::{
    Decision, Desired, Env, Invalid, KindStatus, Object, Objects, Observed, ObservedMembers,
    Prepared, Rules, Stage, StatefulKind,
};

pub use binding::parse_acl_user;
use constants::{
    BACKUP_PORT_COUNT, CLUSTER_PORT_COUNT, GROUP, NAMES, PORTS, STANDALONE_PORT_COUNT,
};
pub use constants::{Caches, POOL};
pub use validate::{ValidCache, validate};

/// The admin requests to its Raft group and to the cluster.
const REQUESTS: [&str; 9] = {
    let [a, b, c, d, e, f, g] = GroupRequest::NAMES;
    [a, b, c, d, e, f, g, Reshard::NAME, FailoverRequest::NAME]
};

/// A member is live while it loads a snapshot.
const STARTUP_TIMEOUT_SECONDS: i32 = 60;

impl StatefulKind for Caches {
    type Resource = Cache;
    type Valid = ValidCache;
    type Status = CacheStatus;
    const RULES: &'static Rules<Cache> = &validate::RULES;
    const NAMES: KindNames = NAMES;
    const BINDING: &'static crate::BindingSpec = &binding::BINDING;
    const FULL_RESTART_LOSS: &'static str =
        "a Cache without persistence loses its keys, so export them first";
    const BINARY: &'static str = "quorate-cache";
    const POOLS: &'static [PoolName] = &[POOL];
    const VOLATILE: &'static [&'static str] = &["keys", "usedPercent", "hitPercent"];
    const MEMBER_COUNTERS: &'static [&'static str] =
        &["keys", "usedBytes", "hits", "misses", "evicted", "clients"];
    const CONSENT_FIELDS: &'static [&'static str] =
        &["spec.memory", "spec.shards", "spec.eviction"];
    const REQUESTS: &'static [&'static str] = &REQUESTS;
    #[cfg(feature = "testing")]
    const EXAMPLE: &'static crate::testing::Example = &example::EXAMPLE;

    fn convert_recorded_spec(spec: &mut Value) {
        upgrade::convert_recorded_spec(spec);
    }

    fn validate(resource: &Cache, env: &Env) -> Result<ValidCache, Vec<Invalid>> {
        validate(resource, env)
    }

    fn impacts(old: &Cache, new: &Cache) -> Vec<crate::Impact> {
        impacts::of(&old.spec, &new.spec)
    }

    fn pools(valid: &ValidCache) -> Vec<Pool> {
        let environment = vec![
            // malloc returns mmapped blocks at once. Memory freed by large values would otherwise stay in the process.
            ("MALLOC_MMAP_THRESHOLD_", "65536".to_owned()),
        ];
        let ports = match valid.mode {
            CacheMode::Standalone if valid.common.backup.is_enabled() => {
                &PORTS[..BACKUP_PORT_COUNT]
            }
            CacheMode::Standalone => &PORTS[..STANDALONE_PORT_COUNT],
            CacheMode::Cluster => &PORTS[..CLUSTER_PORT_COUNT],
            CacheMode::Replicated => &PORTS,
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
            problems: &[
                Problem {
                    code: Reason::KEYS_DAMAGED,
                    affects_readiness: true,
                },
                Problem {
                    code: Reason::RECOVERY_BLOCKED,
                    affects_readiness: true,
                },
                Problem {
                    code: Reason::SNAPSHOT_FAILED,
                    affects_readiness: false,
                },
                Problem {
                    code: Reason::LOG_FAILED,
                    affects_readiness: false,
                },
            ],
        };
        let program = config::with_acl(with_password(program, valid.auth.as_ref()), valid);
        vec![Pool {
            optional_files: Vec::from_iter(config::consent_file(valid)),
            has_shared_address: !valid.is_sharded_by_clients,
            needs_service_proxy: valid.mode == CacheMode::Replicated,
            egress_urls: valid.origins.iter().map(|it| it.url.clone()).collect(),
            ..Pool::new(&valid.common, POOL, valid.members(), program)
        }]
    }

    fn voters(valid: &ValidCache) -> Option<Voters> {
        valid.mode.has_controller().then_some(GROUP.voters)
    }

    fn durability(valid: &ValidCache) -> Durability {
        let copies = match (valid.mode, &valid.persistence) {
            (CacheMode::Standalone, None) => return Durability::NotOnVolumes,
            (CacheMode::Standalone, Some(_)) => 1,
            // A shard can lose all its volumes while the group keeps its own.
            (CacheMode::Cluster, Some(_)) if valid.shards > 1 => 1 + valid.replicas as usize,
            (CacheMode::Replicated | CacheMode::Cluster, _) => return Durability::Group,
        };
        Durability::Copies {
            per_pool: vec![copies],
            id: |member| member.kind_status::<CacheMemberStatus>()?.data_id,
        }
    }

    fn shard_reports(valid: &ValidCache, members: &ObservedMembers<'_>) -> pool::ShardReports {
        let members = members.members.values();
        let reports = members.filter_map(Member::kind_status::<CacheMemberStatus>);
        pool::ShardReports {
            losses: reports.flat_map(|own| own.shard_losses).collect(),
            is_persistent: valid.persistence.is_some(),
            ..Default::default()
        }
    }

    fn backup_sources(resource: &Cache, pools: &[&ObservedMembers<'_>]) -> Vec<BackupSource> {
        if resource.spec.mode.has_controller() {
            return Vec::from_iter(primaries::backup_source(pools[0], resource.spec.shards));
        }
        BackupSource::first_pool()
    }

    fn fake_kind_status(request: Option<(&str, &Value)>) -> Option<Value> {
        resharding::fake_status(request).or_else(|| staging::fake_status(request))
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
        dashboard::panels().with_backups()
    }

    fn disk_reserve(valid: &ValidCache) -> Option<DiskReserve> {
        (valid.mode.has_controller() || valid.append_fsync.is_some()).then_some(DiskReserve::GROUP)
    }

    fn alerts(valid: &ValidCache) -> Vec<AlertSpec> {
        let refused = AlertSpec {
            name: "QuorateClientsRefused",
            severity: Severity::Page,
            series: Series::of("quorate_cache_refused_connections_total"),
            by: &["pod"],
            when: AlertCondition::Increases,
            minutes: 5,
            summary: format!(
                "{{{{ $labels.pod }}}} is rejecting connections because it has reached limits.maxClients ({})",
                valid.limits.max_clients
            ),
        };
        let no_leader = || group::no_leader("Primaries lose their leases and stop serving keys");
        [refused]
            .into_iter()
            .chain(valid.mode.has_controller().then(no_leader))
            .collect()
    }

    fn decide(
        desired: &Desired<Self>,
        observed: &Observed,
        now: Timestamp,
    ) -> Decision<CacheStatus> {
        let is_deleting = desired.resource.metadata.deletion_timestamp.is_some();
        let old = desired
            .resource
            .status
            .as_ref()
            .map(|status| &status.common);
        let view = View::of(&desired.pools[0], &desired.env, old, observed, now);
        let staging_pool = staging::pool_for(view.pool);
        let staging = View::of(&staging_pool, &desired.env, old, observed, now);
        if !is_deleting && conversion::is_needed(&view, observed) {
            return decide_conversion(&desired.resource, view, &staging, observed);
        }
        let group = desired.resource.spec.mode.has_controller().then_some(GROUP);
        let own = group::GroupHooks::<Self> {
            pool: |it, pool, view| resharding::pool(&it.resource, pool, view),
            after_phases: |it, group, before| resharding::reshard(&it.resource, group, before),
            restarts: Some(|it, view| restarts::rules(&it.resource, view)),
        };
        let mut decision = group::decide(desired, observed, now, group, Some(own), |status| {
            &mut status.group
        });
        let failovers = lossy_failovers::record(&view, &mut decision.status, now);
        decision.events.extend(failovers);
        if decision.stage.is_some() {
            let step = staging::clean_up(&view, &staging, observed);
            decision.actions.extend(step.actions);
            decision.events.extend(step.events);
            let objects = observed.objects.iter();
            let unwanted = objects.filter(|it| is_unwanted_service(view.pool, it));
            decision.actions.extend(unwanted.map(Object::deletion));
        }
        decision
    }

    fn build(desired: &Desired<Self>, stage: &Stage, observed: &Observed) -> Objects<Prepared> {
        let pool = &desired.pools[0];
        staging::build(desired.build(stage), pool, stage, &desired.env, observed)
    }

    fn report_status(resource: &Cache, pools: &[&ObservedMembers<'_>], status: &mut CacheStatus) {
        let is_tls = crate::tls_transition::clients_use_tls(&resource.spec.tls, &status.common);
        let scheme = if is_tls { "rediss" } else { "redis" };
        pool::report_status(pools, scheme, &mut status.common);
        status.members = pool::member_entries(pools, member_status);
        status.memory = Some(resource.spec.memory.0.clone());
        status.primary = None;
        if let (CacheMode::Replicated, [members]) = (resource.spec.mode, pools) {
            status.primary = primaries::primary(members, 0).map(|it| members.pod_name(it.ordinal));
        }
        let assignments = pool::member_entries(pools, |_, member| {
            member
                .kind_status::<CacheMemberStatus>()?
                .shard_assignment()
        });
        scale::report(resource.spec.mode, &assignments, status);
    }

    /// A write and a read, by redis-cli.
    fn example_commands(resource: &Cache) -> Vec<String> {
        vec![
            connect(resource, "redis-cli set greeting hello"),
            connect(resource, "redis-cli get greeting"),
        ]
    }
}

/// Whether it is the client Service from before `sharding` was stated.
fn is_unwanted_service(pool: &Pool, object: &Object) -> bool {
    !pool.has_shared_address
        && matches!(object, Object::Service(_))
        && object.name().strip_prefix(&pool.set) == Some(CLIENT)
        && object.metadata().deletion_timestamp.is_none()
}

/// The decision while the old pods of a [`conversion`] exist. They are standalone members.
fn decide_conversion(
    resource: &Cache,
    view: View<'_>,
    staging: &View<'_>,
    observed: &Observed,
) -> Decision<CacheStatus> {
    let (step, stage) = conversion::advance(&view, staging, observed);
    let result = PhaseResult {
        step,
        applies: false,
    };
    let members = Independent::new(view, None);
    let member_sets: &[&dyn MemberSet<'_>] = &[&members];
    let mut status = resource.status.clone().unwrap_or_default();
    Caches::report_status(resource, &[members.observed_members()], &mut status);
    let generation = resource.metadata.generation;
    let health = pool::update_status(member_sets, &result.step, generation, &mut status.common);
    Decision {
        stage,
        ..pool::build_decision(member_sets, result, status, health)
    }
}

impl KindStatus for CacheStatus {
    fn common(&mut self) -> &mut Status {
        &mut self.common
    }

    fn backup(&mut self) -> Option<&mut Option<quorate_api::BackupStatus>> {
        Some(&mut self.backup)
    }

    fn has_served(&mut self) -> bool {
        self.common.stable.is_some()
    }
}

fn member_status(common: MemberSummary, member: &Member<'_>) -> CacheMember {
    let own = member.kind_status::<CacheMemberStatus>();
    let used = |own: &CacheMemberStatus| (own.used_bytes * 100).checked_div(own.budget_bytes);
    CacheMember {
        common,
        role: own.as_ref().and_then(|own| own.role.clone()),
        keys: own.as_ref().map(|own| saturating(own.keys)),
        used_percent: own.as_ref().and_then(used).map(saturating),
        hit_percent: own
            .as_ref()
            .and_then(CacheMemberStatus::hit_percent)
            .map(saturating),
    }
}
