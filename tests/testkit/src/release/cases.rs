//! Lists the resources in the upgrade tests' fixtures (data written by earlier releases). Each resource kind adds its own here.

use crate::fixture_case::Case;
use crate::{
    cache, commit_log, geo_store, job_queue, kv_store, raft_cluster, rate_limiter, stream_processor,
};

/// Of every kind, standalone and clustered. A resource follows those that it uses.
pub(super) fn all() -> Vec<Case> {
    let kinds = [
        raft_cluster::fixture::cases(),
        vec![raft_cluster::etcd_fixture::case()],
        cache::fixture::cases(),
        vec![cache::snapshot_fixture::case()],
        cache::log_fixture::cases(),
        vec![cache::function_fixture::case()],
        rate_limiter::fixture::cases(),
        commit_log::fixture::cases(),
        vec![commit_log::transaction_fixture::case()],
        vec![commit_log::open_transaction_fixture::case()],
        vec![commit_log::declaration_fixture::case()],
        vec![commit_log::scram_fixture::case()],
        geo_store::fixture::cases(),
        vec![geo_store::redis_fixture::case()],
        vec![geo_store::redo_log_fixture::case()],
        job_queue::fixture::cases(),
        vec![job_queue::running_fixture::case()],
        vec![job_queue::archive_fixture::case()],
        kv_store::fixture::cases(),
        vec![kv_store::stream_fixture::case()],
        vec![kv_store::transaction_fixture::case()],
        stream_processor::fixture::cases(),
        stream_processor::running_fixture::cases(),
    ];
    kinds.into_iter().flatten().collect()
}
