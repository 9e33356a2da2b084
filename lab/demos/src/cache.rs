//! The list of `quorate demo` scenarios for Cache, the Redis-compatible cache.

mod hot_key;
mod hot_reads;
mod load;
mod origin;
mod origin_outage;
mod ring;
mod stampede;
mod tiers;

use serde_json::{Value, json};

use super::harness::{Demo, Kind, PlanDemo, manifest};

pub(super) const KIND: Kind = Kind {
    name: "cache",
    plans: &[PlanDemo {
        name: "failover",
        about: "primaries are killed, paused and terminated: replicas take over, and no acknowledged write is lost",
        plan: "cache-failover",
        brief_seconds: 8,
        evidence: None,
    }],
    demos: &[
        Demo {
            name: "ring",
            about: "shards are added and removed under load: slots stay balanced, and few of them move",
            resource: cluster,
            show: |harness| Box::pin(ring::show(harness)),
        },
        Demo {
            name: "stampede",
            about: "100 clients miss the same key: without a lease all recompute it, with a lease only one does",
            resource: standalone,
            show: |harness| Box::pin(stampede::show(harness)),
        },
        Demo {
            name: "hot-key",
            about: "one of 10,000 keys suddenly gets hot: HOTKEYS finds it, and replicas take over most HTTP reads",
            resource: hot_key::resource,
            show: |harness| Box::pin(hot_key::show(harness)),
        },
        Demo {
            name: "tiers",
            about: "five times more data than memory: evicted values are served from disk",
            resource: tiers::resource,
            show: |harness| Box::pin(tiers::show(harness)),
        },
        Demo {
            name: "origin-outage",
            about: "misses are read from an origin, which then fails: stale values are served",
            resource: origin_outage::resource,
            show: |harness| Box::pin(origin_outage::show(harness)),
        },
    ],
};

/// Three shards, each with a synchronous replica.
fn cluster() -> Value {
    let spec = json!({
        "mode": "Cluster", "shards": 3, "replicas": 1, "memory": "64Mi",
        "replication": { "acknowledge": "Replica" },
    });
    manifest("Cache", spec)
}

fn standalone() -> Value {
    manifest("Cache", json!({ "memory": "64Mi" }))
}
