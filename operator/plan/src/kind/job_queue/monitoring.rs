//! The SLIs, alerts and dashboard panels of a JobQueue.

use crate::group;
use crate::slo::{
    AlertCondition, AlertSpec, KindPanels, Panel, RequestClass, Section, Series, Severity,
};

const STALLED_ALERT: &str = "QuorateQueueStalled";
const UNHEALTHY_ALERT: &str = "QuorateWorkerUnhealthy";
const MAX_HEAD_WAIT_SECONDS: i64 = 3600;

pub(super) fn classes() -> Vec<RequestClass> {
    vec![
        RequestClass::http("read", &["GET"]),
        RequestClass::http("write", &["POST", "PUT", "DELETE"]),
    ]
}

pub(super) fn alerts() -> Vec<AlertSpec> {
    vec![
        group::no_leader("Requests fail, and workers kill their jobs when their leases expire"),
        AlertSpec {
            name: STALLED_ALERT,
            severity: Severity::Ticket,
            series: Series::of("quorate_job_queue_head_wait_seconds"),
            by: &["tenant", "queue"],
            when: AlertCondition::Above(MAX_HEAD_WAIT_SECONDS),
            minutes: 5,
            summary: "the same job has been the oldest in queue {{ $labels.tenant }}/{{ $labels.queue }} for an hour".into(),
        },
        AlertSpec {
            name: UNHEALTHY_ALERT,
            severity: Severity::Ticket,
            series: Series::of("quorate_job_queue_unhealthy_workers"),
            by: &["pool"],
            when: AlertCondition::Above(0),
            minutes: 5,
            summary: "a worker of pool {{ $labels.pool }} cannot run jobs and is out of service".into(),
        },
    ]
}

pub(super) fn panels() -> KindPanels {
    let gauge = |by: &str, name: &str| format!("max by ({by}) (quorate_job_queue_{name}{{$pods}})");
    let by_queue = |panel: Panel, name: &str| {
        panel.query(gauge("tenant, queue", name), "{{tenant}}/{{queue}}")
    };
    let queues = vec![
        by_queue(
            Panel::chart(
                "Pending jobs",
                "short",
                "Jobs that wait for resources. `quorate jobs explain` says why.",
            ),
            "pending_jobs",
        ),
        by_queue(
            Panel::chart("Running jobs", "short", "Jobs that hold resources."),
            "running_jobs",
        ),
        by_queue(
            Panel::chart(
                "Dominant share",
                "percentunit",
                "The largest fraction of any resource that each queue uses.",
            ),
            "dominant_share",
        ),
        by_queue(
            Panel::chart(
                "Wait at the head",
                "s",
                "How long the same job has been the oldest in its queue.",
            ),
            "head_wait_seconds",
        )
        .limit(
            format!("vector({MAX_HEAD_WAIT_SECONDS})"),
            "alert threshold",
        )
        .alerts(&[STALLED_ALERT]),
    ];
    let capacity = vec![
        Panel::chart("Allocation", "percentunit", "The fraction of each resource that jobs hold.")
            .query(format!("{} / {}", gauge("resource", "allocated"), gauge("resource", "capacity")), "{{resource}}"),
        Panel::chart("Workers", "short", "Workers with a lease, those out of service, and the number that demand calls for.")
            .query(gauge("pool", "workers"), "{{pool}}")
            .query(gauge("pool", "needed_workers"), "{{pool}} needed")
            .query(gauge("pool", "unhealthy_workers"), "{{pool}} unhealthy")
            .query(gauge("pool", "cordoned_workers"), "{{pool}} cordoned")
            .alerts(&[UNHEALTHY_ALERT]),
        Panel::chart("Attempts", "ops", "Finished attempts by outcome.")
            .query("sum by (outcome) (rate(quorate_job_queue_attempts_total{$pods}[$__rate_interval]))", "{{outcome}}")
            .when_empty("No attempts"),
        Panel::chart("Free disk space", "bytes", "Free space on each scheduler's volume.")
            .query("min by (pod) (quorate_group_free_bytes{$pods})", "{{pod}}")
            .alerts(&["QuorateDiskFull", "QuorateDiskFills"]),
    ];
    KindPanels {
        requests: "Requests to the HTTP API.",
        errors: "Share of requests that found no leader or timed out. Failed jobs do not count.",
        latency: "Time to serve a request, including the Raft commit.",
        health: vec![
            Section::new("Queues", queues),
            Section::new("Capacity", capacity),
            Section::new("Schedulers", group::raft_panels()),
        ],
    }
}
