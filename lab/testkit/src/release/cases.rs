//! Lists the resources in the upgrade tests' fixtures (data written by earlier releases). Each resource kind adds its own here.

use crate::fixture_case::Case;
use crate::{
    cache, commit_log, geo_store, job_queue, kv_store, raft_cluster, rate_limiter, stream_processor,
};

/// Of every kind, standalone and clustered.
pub(super) fn all() -> Vec<Case> {
    let kinds = [
        raft_cluster::fixture::cases(),
        cache::fixture::cases(),
        rate_limiter::fixture::cases(),
        commit_log::fixture::cases(),
        vec![commit_log::transaction_fixture::case()],
        geo_store::fixture::cases(),
        job_queue::fixture::cases(),
        kv_store::fixture::cases(),
        stream_processor::fixture::cases(),
    ];
    kinds.into_iter().flatten().collect()
}
