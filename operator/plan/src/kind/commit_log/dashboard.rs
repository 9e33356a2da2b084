//! The CommitLog-specific panels of its Grafana dashboard.

use crate::group;
use crate::slo::{KindPanels, Panel, Section};

/// The leader exports the high watermark and the coordinator the committed offset. They are scraped at different times, so
/// the difference can be negative.
const CONSUMER_LAG: &str = "sum by (group, topic) (clamp_min(\
    max by (topic, partition) (quorate_commit_log_high_watermark{$pods}) - on (topic, partition) group_right () \
    max by (group, topic, partition) (quorate_commit_log_committed_offset{$pods}), 0))";
const RECORDS_IN: &str = "sum by (topic) (max by (topic, partition) \
    (rate(quorate_commit_log_high_watermark{$pods}[$__rate_interval])))";

pub(super) fn panels() -> KindPanels {
    let total = |gauge: &str| format!("sum({gauge}{{$pods}})");
    let under_replicated = total("quorate_commit_log_under_replicated_partitions");
    let under_min_isr = total("quorate_commit_log_under_min_isr_partitions");
    let offline = total("quorate_commit_log_offline_partitions");
    let partitions = vec![
        Panel::stat("Under-replicated partitions", "short", "Partitions with a replica outside the ISR.")
            .query(&under_replicated, "")
            .bad_from(1.0, 1.0),
        Panel::stat("Under min ISR", "short", "Partitions whose ISR is smaller than min.insync.replicas. They reject acks=all.")
            .query(&under_min_isr, "")
            .bad_from(1.0, 1.0),
        Panel::stat("Offline replicas", "short", "Replicas that are damaged, unwritable or without a leader.")
            .query(&offline, "")
            .bad_from(1.0, 1.0)
            .alerts(&["QuorateDataOffline"]),
        Panel::stat("Unassigned partitions", "short", "Partitions that a consumer group subscribes to but has not assigned for a minute.")
            .query(total("quorate_commit_log_unread_partitions"), "")
            .bad_from(1.0, 1.0)
            .alerts(&["QuoratePartitionsUnread"]),
        Panel::stat("Offsets not exported", "short", "Offsets beyond a broker's series limit. Above 0, consumer lag and records in are incomplete.")
            .query(total("quorate_commit_log_omitted_offset_series"), "")
            .bad_from(1.0, 1.0),
        Panel::chart("ISR health", "short", "Partitions and replicas that are not fully available.")
            .query(under_replicated, "under-replicated")
            .query(under_min_isr, "under min ISR")
            .query(offline, "offline"),
        Panel::chart("Consumer lag", "short", "Records between each group's committed offsets and the high watermarks.")
            .query(CONSUMER_LAG, "{{group}} on {{topic}}")
            .when_empty("No committed offsets"),
        Panel::chart("Records in", "ops", "Records committed per second, by topic.")
            .query(RECORDS_IN, "{{topic}}"),
    ];
    let brokers = vec![
        Panel::chart("Partition leaders", "short", "Partitions led by each broker.")
            .query("max by (pod) (quorate_commit_log_leader_partitions{$pods})", "{{pod}}"),
        Panel::chart("Log flush latency (p99)", "s", "Duration of one round of fsyncs.")
            .query("histogram_quantile(0.99, sum by (le, pod) (rate(quorate_commit_log_flush_seconds_bucket{$pods}[$__rate_interval])))", "{{pod}}"),
        Panel::chart("Free disk space", "bytes", "Free space on each broker's volume.")
            .query("min by (pod) (quorate_commit_log_free_bytes{$pods})", "{{pod}}")
            .alerts(&["QuorateDiskFull", "QuorateDiskFills"]),
        Panel::chart("Connected clients", "short", "Client connections to each broker.")
            .query("max by (pod) (quorate_commit_log_clients{$pods})", "{{pod}}"),
        Panel::chart("Rejected connections", "ops", "Connections refused at limits.maxClients.")
            .query("sum by (pod) (rate(quorate_commit_log_refused_connections_total{$pods}[$__rate_interval]))", "{{pod}}")
            .alerts(&["QuorateClientsRefused"]),
    ];
    KindPanels {
        requests: "Produce requests on all brokers.",
        errors: "Share of produce requests that failed through no fault of the client, such as a disk error or a timeout.",
        latency: "Time from a produce request to its response, including replication.",
        health: vec![
            Section::new("Partitions and consumers", partitions),
            Section::new("Brokers", brokers),
            group::metadata_quorum(),
        ],
    }
}
