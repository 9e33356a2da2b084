//! The Cache-specific panels of its Grafana dashboard.

use crate::group;
use crate::slo::{KindPanels, Panel, Section};

const HIT_RATIO: &str = "sum(rate(quorate_cache_lookups_total{$pods,found=\"yes\"}[$__rate_interval])) \
    / (sum(rate(quorate_cache_lookups_total{$pods}[$__rate_interval])) > 0)";

pub(super) fn panels() -> KindPanels {
    let health = vec![
        Panel::chart(
            "Hit ratio",
            "percentunit",
            "Share of key lookups that found the key.",
        )
        .full_scale()
        .query(HIT_RATIO, "hits")
        .when_empty("No lookups"),
        Panel::chart(
            "Memory",
            "bytes",
            "Memory in use on each member. Keys are evicted at the limit.",
        )
        .query("sum by (pod) (quorate_cache_used_bytes{$pods})", "{{pod}}")
        .limit("min(quorate_cache_budget_bytes{$pods})", "limit"),
        Panel::chart(
            "Evictions and expirations",
            "ops",
            "Keys removed per second, to free memory or because their TTL ended.",
        )
        .query(
            "sum(rate(quorate_cache_evicted_keys_total{$pods}[$__rate_interval]))",
            "evicted",
        )
        .query(
            "sum(rate(quorate_cache_expired_keys_total{$pods}[$__rate_interval]))",
            "expired",
        ),
        Panel::chart("Keys", "short", "Keys on each member, including replicas.")
            .query("max by (pod) (quorate_cache_keys{$pods})", "{{pod}}"),
        Panel::chart(
            "Connected clients",
            "short",
            "Client connections to each member.",
        )
        .query("max by (pod) (quorate_cache_clients{$pods})", "{{pod}}"),
        Panel::chart(
            "Rejected connections",
            "ops",
            "Connections refused at limits.maxClients, or closed for a full output buffer.",
        )
        .query(
            "sum(rate(quorate_cache_refused_connections_total{$pods}[$__rate_interval]))",
            "maxClients reached",
        )
        .query(
            "sum(rate(quorate_cache_overflowed_connections_total{$pods}[$__rate_interval]))",
            "output buffer full",
        )
        .alerts(&["QuorateClientsRefused"]),
    ];
    KindPanels {
        requests: "Commands on all members.",
        errors: "Share of commands that failed with OOM, CLUSTERDOWN, NOREPLICAS, TRYAGAIN, LOADING or ORIGINDOWN.",
        latency: "Time to serve one batch of pipelined commands.",
        health: vec![Section::new("Cache", health), group::metadata_quorum()],
    }
}
