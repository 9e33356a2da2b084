//! The RaftCluster-specific alert and dashboard panels.

use crate::group;
use crate::slo::{AlertCondition, AlertSpec, KindPanels, Panel, Section, Series, Severity};

/// Followers learn of a commit only with the next message, so their commit latency says little.
const IS_LEADER: &str = "quorate_group_groups_led{$pods} > 0";

pub(super) fn hash_mismatch_alert() -> AlertSpec {
    AlertSpec {
        name: "QuorateHashMismatch",
        severity: Severity::Page,
        series: Series::of("quorate_raft_cluster_alarm").with("alarm", &["corrupt"]),
        by: &[],
        when: AlertCondition::Above(0),
        minutes: 1,
        summary: "the members hold different data, and no majority agrees".to_owned(),
    }
}

fn key_value_panels() -> Vec<Panel> {
    let gauge = |name: &str| format!("quorate_raft_cluster_{name}{{$pods}}");
    vec![
        Panel::chart("History", "short", "Revisions since the last compaction.").query(
            format!("max({} - {})", gauge("revision"), gauge("compact_revision")),
            "revisions",
        ),
        Panel::chart(
            "Leases",
            "short",
            "Leases, including those of keys with a TTL.",
        )
        .query(format!("max({})", gauge("leases")), "leases"),
        Panel::chart("Watchers", "short", "Open watches on each member.")
            .query(format!("max by (pod) ({})", gauge("watchers")), "{{pod}}"),
        Panel::chart("Alarms", "short", "Active etcd alarms.")
            .query(format!("max by (alarm) ({})", gauge("alarm")), "{{alarm}}")
            .alerts(&["QuorateHashMismatch"]),
    ]
}

pub(super) fn panels() -> KindPanels {
    let p99 = |histogram: &str| {
        format!(
            "histogram_quantile(0.99, sum by (le, pod) (rate({histogram}_bucket{{$pods}}[$__rate_interval])))"
        )
    };
    let storage = vec![
        Panel::chart(
            "Commit latency (p99)",
            "s",
            "Time from appending an entry to committing it, on the leader.",
        )
        .query(
            format!(
                "{} and on (pod) {IS_LEADER}",
                p99("quorate_group_commit_seconds")
            ),
            "{{pod}}",
        ),
        Panel::chart(
            "Log fsync latency (p99)",
            "s",
            "Duration of one fsync of the Raft log.",
        )
        .query(p99("quorate_group_fsync_seconds"), "{{pod}}"),
        Panel::chart(
            "Free disk space",
            "bytes",
            "Free space on each member's volume.",
        )
        .query("min by (pod) (quorate_group_free_bytes{$pods})", "{{pod}}")
        .alerts(&["QuorateDiskFull", "QuorateDiskFills"]),
        Panel::chart(
            "Degraded disks",
            "short",
            "Members whose disk is slow, stalled (still) or full. They hand over leadership.",
        )
        .query(
            "sum by (reason) (quorate_group_degraded{$pods})",
            "{{reason}}",
        )
        .alerts(&["QuorateDiskAils"]),
    ];
    KindPanels {
        requests: "HTTP requests and unary etcd calls. Reads are GET and HEAD; writes are PUT, POST and DELETE.",
        errors: "Share of requests with a 5xx response.",
        latency: "Time from the request's headers to the response's headers.",
        health: vec![
            Section::new("Raft", group::raft_panels()),
            Section::new("Storage", storage),
            Section::new("Keys", key_value_panels()),
        ],
    }
}
