//! The operator's support for CommitLog resources: Kafka-compatible brokers. In a cluster, the first brokers form the metadata
//! Raft group.

mod binding;
mod config;
mod constants;
mod dashboard;
mod declarations;
mod drain;
#[cfg(feature = "testing")]
mod example;
mod impacts;
mod listener;
mod oauth;
#[cfg(test)]
mod salvage_tests;
mod users;
mod validate;

use jiff::Timestamp;
use quorate_api::{CommitLog, CommitLogBroker, CommitLogStatus, MemberSummary, Status};
use quorate_wire::GroupRequest;
use quorate_wire::commit_log::{CommitLogMemberStatus, Resize};
use serde_json::Value;

use crate::common::connect::connect;
use crate::group::{self, GroupSpec, Voters};
use crate::pool::{
    self, BackupSource, Durability, KindNames, Member, Pool, PoolName, Problem, Program, saturating,
};
use crate::reason::Reason;
use crate::slo::{
    AlertCondition, AlertSpec, DiskReserve, Histogram, KindPanels, RequestClass, Series, Severity,
};
use crate::{
    Decision, Desired, Env, Invalid, KindStatus, Observed, ObservedMembers, Rules, StatefulKind,
};

use constants::{CLUSTER_PORT_COUNT, GROUP, NAMES, PORTS, STANDALONE_PORT_COUNT};
pub use constants::{CommitLogs, POOL};
pub use validate::{ValidCommitLog, validate};

/// Crash recovery reads the tail of every log, which is slow on a slow disk.
const STARTUP_TIMEOUT_SECONDS: i32 = 600;

/// Problems that affect only some partitions or clients.
const PROBLEMS: [Problem; 9] = [
    Problem {
        code: Reason::DATA_OFFLINE,
        affects_readiness: true,
    },
    Problem {
        code: Reason::NO_EXTERNAL_ADDRESS,
        affects_readiness: true,
    },
    Problem {
        code: Reason::RETENTION_FAILING,
        affects_readiness: false,
    },
    Problem {
        code: Reason::PRODUCER_MEMORY_FULL,
        affects_readiness: false,
    },
    Problem {
        code: Reason::ISSUER_UNREACHABLE,
        affects_readiness: false,
    },
    Problem {
        code: Reason::DECLARATION_FAILED,
        affects_readiness: false,
    },
    Problem {
        code: Reason::SCHEMAS_SKIPPED,
        affects_readiness: false,
    },
    Problem {
        code: Reason::PARTITIONS_UNREAD,
        affects_readiness: false,
    },
    // It is reported for a day, so it comes last.
    Problem {
        code: Reason::RECORDS_LOST,
        affects_readiness: false,
    },
];

/// The admin requests to its Raft group and to the cluster.
const REQUESTS: [&str; 8] = {
    let [a, b, c, d, e, f, g] = GroupRequest::NAMES;
    [a, b, c, d, e, f, g, Resize::NAME]
};

/// The metadata group. Leaving brokers keep their vote while they exist.
fn group_of(valid: &ValidCommitLog, current_replicas: i32) -> Option<GroupSpec> {
    valid.is_cluster().then_some(GroupSpec {
        number: GROUP,
        voters: Voters::three_or_five(valid.brokers.max(current_replicas)),
        salvage_hint: "the records of each partition are files on the volumes, in topics/",
        rebuild_loss: Ok("the records, offsets and topic changes that only the lost brokers had"),
        other_data: Some("records"),
    })
}

impl StatefulKind for CommitLogs {
    type Resource = CommitLog;
    type Valid = ValidCommitLog;
    type Status = CommitLogStatus;
    const RULES: &'static Rules<CommitLog> = &validate::RULES;
    const NAMES: KindNames = NAMES;
    const BINDING: &'static crate::BindingSpec = &binding::BINDING;
    const BINARY: &'static str = "quorate-commit-log";
    const POOLS: &'static [PoolName] = &[POOL];
    const VOLATILE: &'static [&'static str] = &["partitions", "laggingPartitions"];
    const MEMBER_COUNTERS: &'static [&'static str] = &["clients"];
    const CONSENT_FIELDS: &'static [&'static str] = &["spec.topics.retentionMs"];
    const REQUESTS: &'static [&'static str] = &REQUESTS;
    #[cfg(feature = "testing")]
    const EXAMPLE: &'static crate::testing::Example = &example::EXAMPLE;

    fn validate(resource: &CommitLog, env: &Env) -> Result<ValidCommitLog, Vec<Invalid>> {
        validate(resource, env)
    }

    fn auth(spec: &Value, base: &str) -> Value {
        let auth = serde::Deserialize::deserialize(&spec["auth"]).unwrap_or_default();
        serde_json::json!(users::resolved(&auth, base))
    }

    fn warnings(resource: &CommitLog) -> Vec<String> {
        let topics = &resource.spec.deleted_topics;
        if topics.is_empty() {
            return Vec::new();
        }
        vec![format!(
            "spec.deletedTopics permanently deletes these topics and all their records: {}",
            topics.join(", ")
        )]
    }

    fn impacts(old: &CommitLog, new: &CommitLog) -> Vec<crate::Impact> {
        impacts::of(old, &new.spec)
    }

    fn pools(valid: &ValidCommitLog) -> Vec<Pool> {
        let ports = match valid.is_cluster() {
            true => &PORTS[..CLUSTER_PORT_COUNT],
            false => &PORTS[..STANDALONE_PORT_COUNT],
        };
        let mut program = Program {
            binary: Self::BINARY,
            ports: ports.to_vec(),
            is_zone_aware: valid.is_cluster(),
            environment: vec![
                ("QUORATE_ADVERTISED_HOST", valid.advertised_host.clone()),
                // By default, malloc keeps freed blocks of up to 32 MiB in each thread's arena.
                // Batches of the usual size stay below these thresholds, and cause no page faults.
                ("MALLOC_MMAP_THRESHOLD_", (4 << 20).to_string()),
                ("MALLOC_TRIM_THRESHOLD_", (8 << 20).to_string()),
            ],
            secrets: config::secrets(valid),
            config: config::lines(valid),
            live_file: None,
            startup_timeout_seconds: STARTUP_TIMEOUT_SECONDS,
            problems: &PROBLEMS,
        };
        program.environment.extend(config::secret_variables(valid));
        if !valid.is_cluster() && valid.common.backup.is_enabled() {
            // The admin listener accepts only the broker's own names.
            let address = format!("{}:{}", valid.advertised_host, pool::Port::PEER.number);
            program.environment.push(("QUORATE_PEER_ADDRESS", address));
            program.ports.push(pool::Port::ADMIN);
        }
        let issuer = valid.auth.as_ref().and_then(|it| it.oauth.as_ref());
        if let Some(issuer) = issuer {
            oauth::add_to(&mut program, issuer);
        }
        let mut pool = Pool::new(&valid.common, POOL, valid.brokers, program);
        pool.egress_urls
            .extend(issuer.map(|it| it.jwks_url.clone()));
        if let Some(external) = &valid.external_listener {
            listener::expose(&mut pool, external, &valid.external_addresses);
        }
        if let Some(file) = &valid.declarations {
            file.add_to(&mut pool);
        }
        vec![pool]
    }

    fn voters(valid: &ValidCommitLog) -> Option<Voters> {
        group_of(valid, valid.brokers).map(|group| group.voters)
    }

    fn durability(valid: &ValidCommitLog) -> Durability {
        if valid.is_cluster() {
            return Durability::Group;
        }
        Durability::Copies {
            per_pool: vec![1],
            id: |member| member.id().map(str::to_owned),
        }
    }

    fn shard_reports(_: &ValidCommitLog, members: &ObservedMembers<'_>) -> pool::ShardReports {
        let salvages = members.members.values().filter_map(|member| {
            let time = member.kind_status::<CommitLogMemberStatus>()?.salvaged_at?;
            Some((members.pod_name(member.ordinal), time))
        });
        pool::ShardReports {
            salvages: salvages.collect(),
            ..Default::default()
        }
    }

    fn backup_sources(_: &CommitLog, _: &[&ObservedMembers<'_>]) -> Vec<BackupSource> {
        BackupSource::first_pool()
    }

    fn fake_kind_status(request: Option<(&str, &Value)>) -> Option<Value> {
        match request {
            Some((declarations::file::NAME, body)) => declarations::status::fake(body),
            _ => drain::fake_status(request),
        }
    }

    fn classes() -> Vec<RequestClass> {
        vec![RequestClass {
            name: "produce",
            all: Series::of("quorate_commit_log_produced_total"),
            failed: Series::of("quorate_commit_log_unserved_total"),
            seconds: Histogram {
                series: Series::of("quorate_commit_log_produce_seconds"),
                first_bucket: 1_000_000,
            },
        }]
    }

    fn panels() -> KindPanels {
        dashboard::panels().with_backups()
    }

    fn disk_reserve(_: &ValidCommitLog) -> Option<DiskReserve> {
        Some(DiskReserve {
            metric: "quorate_commit_log_free_bytes",
            bytes: quorate_wire::commit_log::PRODUCER_RESERVE_BYTES,
        })
    }

    fn alerts(valid: &ValidCommitLog) -> Vec<AlertSpec> {
        let alert = |name, series: &str, when, summary: String| AlertSpec {
            name,
            severity: Severity::Page,
            series: Series::of(series),
            by: &["pod"],
            when,
            minutes: 5,
            summary: format!("{{{{ $labels.pod }}}} {summary}"),
        };
        let max_clients = valid.limits.max_clients;
        let no_leader = || {
            group::no_leader("Partition leaders cannot be elected, and topics cannot be created")
        };
        let own = [
            alert(
                "QuorateDataOffline",
                "quorate_commit_log_offline_partitions",
                AlertCondition::Above(0),
                "has offline partitions. They are damaged, unwritable or without a leader"
                    .to_owned(),
            ),
            alert(
                "QuorateClientsRefused",
                "quorate_commit_log_refused_connections_total",
                AlertCondition::Increases,
                format!("is rejecting connections because it has reached limits.maxClients ({max_clients})"),
            ),
            AlertSpec {
                severity: Severity::Ticket,
                ..alert(
                    "QuoratePartitionsUnread",
                    "quorate_commit_log_unread_partitions",
                    AlertCondition::Above(0),
                    "coordinates a consumer group with subscribed partitions that no consumer is assigned to"
                        .to_owned(),
                )
            },
        ];
        own.into_iter()
            .chain(valid.is_cluster().then(no_leader))
            .collect()
    }

    fn decide(
        desired: &Desired<Self>,
        observed: &Observed,
        now: Timestamp,
    ) -> Decision<CommitLogStatus> {
        let set = observed.stateful_sets.get(&desired.pools[0].set);
        let current_replicas = set.and_then(|set| set.spec.as_ref()?.replicas);
        let spec = group_of(&desired.valid, current_replicas.unwrap_or(0));
        let own = group::GroupHooks::<Self> {
            pool: |it, pool, view| drain::pool(&it.resource, pool, view),
            after_phases: |it, group, before| drain::drain(&it.resource, group, before),
            restarts: None,
        };
        let mut decision = group::decide(desired, observed, now, spec, Some(own), |status| {
            &mut status.group
        });
        if decision.stage.is_some() {
            let surplus_services = pool::prune(&desired.pools, observed);
            decision.actions.extend(surplus_services.actions);
            decision.events.extend(surplus_services.events);
        }
        let external = desired.valid.external_listener.as_ref();
        decision.status.external_listener = external.map(|external| {
            listener::status(
                external,
                &desired.pools[0].set,
                observed,
                desired.env.platform,
            )
        });
        let view = pool::View::of(&desired.pools[0], &desired.env, None, observed, now);
        declarations::status::update(
            &desired.resource,
            desired.valid.declarations.as_ref(),
            &view.observed_members,
            observed,
            &mut decision,
        );
        decision
    }

    fn report_status(
        resource: &CommitLog,
        pools: &[&ObservedMembers<'_>],
        status: &mut CommitLogStatus,
    ) {
        let is_tls = crate::tls_transition::clients_use_tls(&resource.spec.tls, &status.common);
        let scheme = if is_tls { "kafka+ssl" } else { "kafka" };
        pool::report_status(pools, scheme, &mut status.common);
        status.brokers = pool::member_entries(pools, broker_status);
    }

    /// A record written and read, by kcat.
    fn example_commands(resource: &CommitLog) -> Vec<String> {
        vec![
            connect(resource, "sh -c 'echo hello | kcat -P -t greetings'"),
            connect(resource, "kcat -C -e -q -t greetings"),
        ]
    }
}

impl KindStatus for CommitLogStatus {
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

fn broker_status(common: MemberSummary, member: &Member<'_>) -> CommitLogBroker {
    let own = member.kind_status::<CommitLogMemberStatus>();
    CommitLogBroker {
        common,
        incarnation: member.id().map(str::to_owned),
        partitions: own.as_ref().map(|own| saturating(own.partitions)),
        offline_partitions: own.as_ref().map(|own| saturating(own.offline_partitions)),
        lagging_partitions: own.as_ref().map(|own| saturating(own.lagging_partitions)),
    }
}
