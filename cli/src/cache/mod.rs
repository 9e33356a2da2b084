//! `quorate cache import`: copies an RDB file or a running Redis into a Cache or a GeoStore.
//! `quorate cache compare` runs only its last phase.
//!
//! The import is an ordinary client of the target, so the target's memory limit, replication and
//! durability apply to it.

mod args;
mod command_keys;
mod compare;
mod comparison;
mod connection;
mod cutover;
mod digest;
mod fingerprint;
mod follower;
mod geo_store_reads;
mod import;
mod key_list;
mod libraries;
mod progress;
mod replay;
mod replication;
mod retry;
mod rewrite;
mod scan_copy;
mod sizing;
mod slots;
mod snapshot;
mod source;
mod source_guard;
mod source_reads;
mod source_safety;
mod stale_keys;
mod support;
mod target;
mod write_counts;

use quorate_resource_client::ResourceClient;

pub(crate) use args::RedisArgs;

pub(crate) async fn cache(client: &ResourceClient, args: RedisArgs) -> anyhow::Result<()> {
    match args.command {
        args::CacheCommand::Import(args) => import::import(client, &args).await,
        args::CacheCommand::Compare(args) => compare::compare(client, &args).await,
    }
}
