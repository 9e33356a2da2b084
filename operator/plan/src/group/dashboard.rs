//! Grafana panels for a Raft group: leader, term and replication lag.

use crate::slo::{Panel, Section};

/// The leader's series, or one with `pod="none"` while the group has no leader.
const LEADER: &str = "max by (pod) (quorate_group_groups_led{$pods}) > 0 \
    or on () label_replace(max(quorate_group_groups_led{$pods}), \"pod\", \"none\", \"\", \"\")";

/// Leader, term and replication lag.
pub(crate) fn raft_panels() -> Vec<Panel> {
    vec![
        Panel::stat("Leader", "short", "The member that leads the Raft group.")
            .query(LEADER, "{{pod}}")
            .showing_name()
            .alerts(&["QuorateNoLeader"]),
        Panel::stat(
            "Term",
            "none",
            "The highest Raft term. It rises with every election.",
        )
        .query("max(quorate_group_term{$pods})", ""),
        Panel::stat(
            "Leader changes (1h)",
            "none",
            "New leaders seen in the last hour.",
        )
        .query(
            "round(max(increase(quorate_group_leader_changes_total{$pods}[1h])))",
            "",
        )
        .bad_from(4.0, 10.0),
        Panel::chart(
            "Leadership",
            "short",
            "1 while the member leads the Raft group.",
        )
        .query("max by (pod) (quorate_group_groups_led{$pods})", "{{pod}}")
        .alerts(&["QuorateNoLeader"]),
        Panel::chart(
            "Commit lag",
            "short",
            "Log entries that wait for a quorum or for the state machine, on the worst member.",
        )
        .query(
            "max(quorate_group_commit_lag_entries{$pods})",
            "appended, not committed",
        )
        .query(
            "max(quorate_group_apply_lag_entries{$pods})",
            "committed, not applied",
        ),
        Panel::chart(
            "Follower lag",
            "short",
            "Log entries by which each member trails the leader.",
        )
        .query(
            "max by (peer) (quorate_group_peer_lag_entries{$pods})",
            "{{peer}}",
        )
        .alerts(&["QuorateMemberLags"]),
    ]
}

/// The Raft panels of a kind that keeps only its metadata in Raft, and only when it runs as a cluster.
pub(crate) fn metadata_quorum() -> Section {
    let free = Panel::chart(
        "Free space for metadata",
        "bytes",
        "Free space on each member's volume.",
    )
    .query("min by (pod) (quorate_group_free_bytes{$pods})", "{{pod}}")
    .alerts(&["QuorateDiskFull", "QuorateDiskFills"]);
    let panels = raft_panels().into_iter().chain([free]);
    let panels = panels.map(|panel| panel.when_empty("Only in a cluster"));
    Section::new("Metadata quorum", panels.collect())
}
