//! The request classes, alerts and dashboard panels of a KvStore.

use super::constants::DYNAMODB_PORT;
use crate::group;
use crate::slo::{
    AlertCondition, AlertSpec, KindPanels, Panel, RequestClass, Section, Series, Severity,
};

const CONTROLLER: &str = "quorate_kv_store_controller";
const UNAVAILABLE: &str = "quorate_kv_store_unavailable_ranges";
const UNDER_REPLICATED: &str = "quorate_kv_store_under_replicated_ranges";

pub(super) fn classes() -> Vec<RequestClass> {
    vec![
        RequestClass::http("read", &["GET", "HEAD"]),
        RequestClass::http("write", &["PUT", "POST", "DELETE"]),
        RequestClass::of_listener("dynamodb", DYNAMODB_PORT.name, &["POST"]),
    ]
}

pub(super) fn alerts() -> Vec<AlertSpec> {
    let above_zero = |name, severity, gauge, minutes, summary: &str| AlertSpec {
        name,
        severity,
        series: Series::of(gauge),
        by: &[],
        when: AlertCondition::Above(0),
        minutes,
        summary: summary.to_owned(),
    };
    vec![
        AlertSpec {
            // The common series also counts the ranges that a member leads.
            series: Series::of(CONTROLLER),
            ..group::no_leader(
                "Ranges with a quorum keep serving, but none is split, moved or replicated again",
            )
        },
        above_zero(
            "QuorateRangesUnavailable",
            Severity::Page,
            UNAVAILABLE,
            1,
            "some ranges have no quorum. Strong requests for their keys fail",
        ),
        above_zero(
            "QuorateRangesUnderReplicated",
            Severity::Ticket,
            UNDER_REPLICATED,
            15,
            "some ranges have had too few reachable replicas for 15 minutes",
        ),
    ]
}

pub(super) fn panels() -> KindPanels {
    let cluster = |gauge: &str| format!("max({gauge}{{$pods}})");
    let by_pod = |gauge: &str| format!("max by (pod) ({gauge}{{$pods}})");
    let ranges = vec![
        Panel::stat("Ranges", "short", "Ranges in the directory.")
            .query(cluster("quorate_kv_store_ranges"), ""),
        Panel::stat("Unavailable ranges", "short", "Ranges without a quorum.")
            .query(cluster(UNAVAILABLE), "")
            .bad_from(1.0, 1.0)
            .alerts(&["QuorateRangesUnavailable"]),
        Panel::stat(
            "Under-replicated ranges",
            "short",
            "Ranges with fewer reachable voters than the replication factor.",
        )
        .query(cluster(UNDER_REPLICATED), "")
        .bad_from(1.0, 1.0)
        .alerts(&["QuorateRangesUnderReplicated"]),
        Panel::chart("Replica moves", "short", "Ranges with a move in progress.")
            .query(cluster("quorate_kv_store_moving_ranges"), "moving"),
        Panel::chart(
            "Placement controller",
            "short",
            "1 while the member leads the metadata group.",
        )
        .query(by_pod(CONTROLLER), "{{pod}}")
        .alerts(&["QuorateNoLeader"]),
    ];
    let members = vec![
        Panel::chart("Replicas", "short", "Ranges stored by each member.")
            .query(by_pod("quorate_kv_store_replicas"), "{{pod}}"),
        Panel::chart("Range leaders", "short", "Ranges led by each member.")
            .query(by_pod("quorate_kv_store_leader_replicas"), "{{pod}}"),
        Panel::chart("Free disk space", "bytes", "Free space on each volume.")
            .query("min by (pod) (quorate_group_free_bytes{$pods})", "{{pod}}")
            .alerts(&["QuorateDiskFull", "QuorateDiskFills"]),
    ];
    let panels = KindPanels {
        requests: "HTTP and DynamoDB requests on all members.",
        errors: "Share of requests that got a 5xx response.",
        latency: "Time from a request to its response, including routing and replication.",
        health: vec![
            Section::new("Ranges", ranges),
            Section::new("Balance", members),
        ],
    };
    panels.with_backups()
}
