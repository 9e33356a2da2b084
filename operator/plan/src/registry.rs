//! The list of all custom resource kinds that the operator supports.

use crate::kind::{
    AnyKind, Erased, cache, commit_log, geo_store, job_queue, kv_store, raft_cluster, rate_limiter,
    stream_processor, web_app,
};

/// A list of kinds, as passed to a host or a test.
pub type Registry = &'static [&'static dyn AnyKind];

/// All kinds. Those with members come first.
pub fn kinds() -> Registry {
    static RAFT_CLUSTERS: Erased<raft_cluster::RaftClusters> = Erased::new();
    static CACHES: Erased<cache::Caches> = Erased::new();
    static RATE_LIMITERS: Erased<rate_limiter::RateLimiters> = Erased::new();
    static COMMIT_LOGS: Erased<commit_log::CommitLogs> = Erased::new();
    static GEO_STORES: Erased<geo_store::GeoStores> = Erased::new();
    static JOB_QUEUES: Erased<job_queue::JobQueues> = Erased::new();
    static KV_STORES: Erased<kv_store::KvStores> = Erased::new();
    static STREAM_PROCESSORS: Erased<stream_processor::StreamProcessors> = Erased::new();
    static ALL: [&dyn AnyKind; 9] = [
        &RAFT_CLUSTERS,
        &CACHES,
        &RATE_LIMITERS,
        &COMMIT_LOGS,
        &GEO_STORES,
        &JOB_QUEUES,
        &KV_STORES,
        &STREAM_PROCESSORS,
        &web_app::WebApps,
    ];
    &ALL
}

/// The kinds whose pods are Quorate's own members.
pub fn stateful_kinds() -> Registry {
    let all = kinds();
    &all[..all.partition_point(|kind| kind.has_members())]
}
