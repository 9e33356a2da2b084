//! The Prometheus alerts that the operator generates for a Raft group.

use crate::slo::{AlertCondition, AlertSpec, Series, Severity};

/// Fires when the group has no leader. `impact` describes the effect on clients.
pub(crate) fn no_leader(impact: &str) -> AlertSpec {
    AlertSpec {
        name: "QuorateNoLeader",
        severity: Severity::Page,
        series: Series::of("quorate_group_groups_led"),
        by: &[],
        when: AlertCondition::Below(1),
        minutes: 1,
        summary: format!("the Raft group has no leader. {impact}"),
    }
}

/// The alerts of a group with this lag bound (entries).
pub(crate) fn alerts(lag_bound: i64) -> Vec<AlertSpec> {
    vec![
        no_leader("Writes fail, and only stale reads are served"),
        AlertSpec {
            // A Raft follower lags far behind the leader.
            name: "QuorateMemberLags",
            severity: Severity::Ticket,
            series: Series::of("quorate_group_peer_lag_entries"),
            by: &["peer"],
            when: AlertCondition::Above(lag_bound),
            minutes: 10,
            summary: format!("{{{{ $labels.peer }}}} has been more than {lag_bound} entries behind the leader for 10 minutes"),
        },
        AlertSpec {
            // A member's disk is slow or stalled.
            name: "QuorateDiskAils",
            severity: Severity::Ticket,
            // `still` means stalled.
            series: Series::of("quorate_group_degraded").with("reason", &["slow", "still"]),
            by: &["pod", "reason"],
            when: AlertCondition::Above(0),
            minutes: 5,
            summary: "the disk of {{ $labels.pod }} is degraded ({{ $labels.reason }}). Leadership moves to a healthy member if there is one".into(),
        },
    ]
}
