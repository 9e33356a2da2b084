//! The CommitLog kind: brokers with logs on their volumes. In a cluster, the first brokers form the metadata Raft group.

mod config;
mod dashboard;
mod drain;
#[cfg(feature = "testing")]
mod example;
mod shape;
mod try_next;
mod validate;

use jiff::Timestamp;
use quorate_api::{CommitLog, CommitLogBroker, CommitLogStatus, Status};
use quorate_wire::GroupRequest;
use quorate_wire::commit_log::{CommitLogMemberStatus, DATA_OFFLINE, PARTITIONS_UNREAD, Resize};
use serde_json::Value;

use crate::group::{self, GroupSpec, Voters};
use crate::pool::{self, KindNames, Member, Pool, PoolName, Problem, Program};
use crate::slo::{Alarm, Class, Histogram, KindPanels, Series, Severity, When};
use crate::{Census, Decision, Desired, Env, Invalid, Kind, KindStatus, Observed, Refusal};

pub use shape::{CommitLogs, POOL};
use shape::{GROUP, NAMES, PORTS, PORTS_ALONE};
pub use validate::{ValidCommitLog, unchangeable, validate};

/// Crash recovery reads the tail of every log, which is slow on a slow disk.
const STARTS_WITHIN: i32 = 600;

/// Problems that affect only some partitions.
const PROBLEMS: [Problem; 2] = [
    Problem {
        code: DATA_OFFLINE,
        is_grave: true,
    },
    Problem {
        code: PARTITIONS_UNREAD,
        is_grave: false,
    },
];

/// The admin requests to its Raft group and to the cluster.
const REQUESTS: [&str; 8] = {
    let [a, b, c, d, e, f, g] = GroupRequest::NAMES;
    [a, b, c, d, e, f, g, Resize::NAME]
};

/// The first 3 or 5 brokers vote, so every majority includes one of the first three, which all others contact.
/// Leaving brokers keep their vote while they exist.
fn group_of(valid: &ValidCommitLog, there: i32) -> Option<GroupSpec> {
    let voters = if valid.brokers.max(there) < 5 { 3 } else { 5 };
    valid.has_several().then_some(GroupSpec {
        number: GROUP,
        voters: Voters::First(voters),
        salvage: "the records of each partition are files on the volumes, in topics/",
        beside: Some("records"),
    })
}

impl Kind for CommitLogs {
    type Resource = CommitLog;
    type Valid = ValidCommitLog;
    type Status = CommitLogStatus;
    const NAMES: KindNames = NAMES;
    const BINARY: &'static str = "quorate-commit-log";
    const POOLS: &'static [PoolName] = &[POOL];
    const VOLATILE: &'static [&'static str] = &["partitions", "laggingPartitions"];
    const REFUSALS: &'static [Refusal] = &Refusal::OF_BOTH;
    const REQUESTS: &'static [&'static str] = &REQUESTS;
    #[cfg(feature = "testing")]
    const EXAMPLE: &'static crate::testing::Example = &example::EXAMPLE;

    fn validate(resource: &CommitLog, env: &Env) -> Result<ValidCommitLog, Vec<Invalid>> {
        validate(resource, env)
    }

    fn unchangeable(old: &CommitLog, new: &CommitLog) -> Result<(), Vec<Invalid>> {
        unchangeable(old, new)
    }

    fn pools(valid: &ValidCommitLog) -> Vec<Pool> {
        let ports = match valid.has_several() {
            true => &PORTS,
            false => &PORTS[..PORTS_ALONE],
        };
        let program = Program {
            binary: Self::BINARY,
            ports: ports.to_vec(),
            heeds_zones: valid.has_several(),
            environment: vec![
                ("QUORATE_ADVERTISED_HOST", valid.advertised_host.clone()),
                // A variable, because earlier releases reject unknown keys in the shared file.
                ("QUORATE_ALLOWED_HOSTS", valid.allowed_hosts.join(",")),
            ],
            secrets: Vec::new(),
            config: config::lines(valid),
            live: None,
            starts_within: STARTS_WITHIN,
            problems: &PROBLEMS,
        };
        vec![Pool::new(&valid.basics, POOL, valid.brokers, program)]
    }

    fn voters(valid: &ValidCommitLog) -> Option<Voters> {
        group_of(valid, valid.brokers).map(|group| group.voters)
    }

    fn own(asked: Option<(&str, &Value)>) -> Option<Value> {
        drain::imagined(asked)
    }

    fn classes() -> Vec<Class> {
        vec![Class {
            name: "produce",
            all: Series::of("quorate_commit_log_produced_total"),
            failed: Series::of("quorate_commit_log_unserved_total"),
            seconds: Histogram {
                series: Series::of("quorate_commit_log_produce_seconds"),
                first: 1_000_000,
            },
        }]
    }

    fn panels() -> KindPanels {
        dashboard::panels()
    }

    fn alarms(valid: &ValidCommitLog) -> Vec<Alarm> {
        let alarm = |name, series: &str, when, summary: String| Alarm {
            name,
            severity: Severity::Page,
            series: Series::of(series),
            by: &["pod"],
            when,
            minutes: 5,
            summary: format!("{{{{ $labels.pod }}}} {summary}"),
        };
        let most = valid.limits.max_clients;
        let no_leader = || {
            group::no_leader("Partition leaders cannot be elected, and topics cannot be created")
        };
        let own = [
            alarm(
                "QuorateDataOffline",
                "quorate_commit_log_offline_partitions",
                When::Above(0),
                "has offline partitions. They are damaged, unwritable or without a leader"
                    .to_owned(),
            ),
            alarm(
                "QuorateClientsRefused",
                "quorate_commit_log_refused_connections_total",
                When::Counts,
                format!("is rejecting connections because it has reached limits.maxClients ({most})"),
            ),
            Alarm {
                severity: Severity::Ticket,
                ..alarm(
                    "QuoratePartitionsUnread",
                    "quorate_commit_log_unread_partitions",
                    When::Above(0),
                    "coordinates a consumer group with subscribed partitions that no consumer is assigned to"
                        .to_owned(),
                )
            },
            group::disk_fills(Series::of("quorate_commit_log_free_bytes"), 0),
        ];
        own.into_iter()
            .chain(valid.has_several().then(no_leader))
            .collect()
    }

    fn decide(
        desired: &Desired<Self>,
        observed: &Observed,
        now: Timestamp,
    ) -> Decision<CommitLogStatus> {
        let set = observed.stateful_sets.get(&desired.pools[0].set);
        let there = set.and_then(|set| set.spec.as_ref()?.replicas);
        let spec = group_of(&desired.valid, there.unwrap_or(0));
        let own = group::Own {
            pool: drain::pool,
            then: drain::drain,
            restarts: None,
        };
        group::decide(desired, observed, now, spec, Some(own), |status| {
            &mut status.group
        })
    }

    fn report(resource: &CommitLog, pools: &[&Census<'_>], status: &mut CommitLogStatus) {
        let scheme = match resource.spec.tls {
            Some(_) => "kafka+ssl",
            None => "kafka",
        };
        pool::report(pools, scheme, &mut status.common);
        let brokers = pools.iter().flat_map(|pool| {
            let there = pool.members.values().filter(|member| member.pod.is_some());
            there.map(|member| of_broker(pool, member))
        });
        status.brokers = brokers.collect();
    }

    fn try_next(resource: &CommitLog, endpoint: &str) -> Vec<String> {
        try_next::try_next(resource, endpoint)
    }

    fn certificates(resource: &CommitLog) -> Option<&str> {
        let tls = resource.spec.tls.as_ref();
        tls.map(|tls| tls.secret_name.as_str())
    }
}

impl KindStatus for CommitLogStatus {
    fn common(&mut self) -> &mut Status {
        &mut self.common
    }

    fn unlearn(&mut self) {}
}

fn of_broker(census: &Census<'_>, member: &Member<'_>) -> CommitLogBroker {
    let own = member.status.and_then(|status| status.own.clone());
    let own = own.and_then(|own| serde_json::from_value::<CommitLogMemberStatus>(own).ok());
    let signed = |number: u64| i64::try_from(number).unwrap_or(i64::MAX);
    CommitLogBroker {
        name: census.pod_name(member.ordinal),
        incarnation: member.id().map(str::to_owned),
        partitions: own.as_ref().map(|own| signed(own.partitions)),
        offline_partitions: own.as_ref().map(|own| signed(own.offline_partitions)),
        lagging_partitions: own.as_ref().map(|own| signed(own.lagging_partitions)),
        version: member.status.map(|status| status.version.clone()),
        ready: member.status.is_some_and(|status| status.ready),
    }
}
