//! The registry of the kinds that `connect` serves.

mod cache;
mod commit_log;
mod geo_store;
mod job_queue;
mod kv_store;
mod raft_cluster;
mod rate_limiter;
mod stream_processor;

use anyhow::{Context, Result};

use super::profile::Profile;

const PROFILES: [&Profile; 8] = [
    &cache::PROFILE,
    &commit_log::PROFILE,
    &geo_store::PROFILE,
    &job_queue::PROFILE,
    &kv_store::PROFILE,
    &raft_cluster::PROFILE,
    &rate_limiter::PROFILE,
    &stream_processor::PROFILE,
];

pub(super) fn profile(kind: &str) -> Result<&'static Profile> {
    PROFILES
        .into_iter()
        .find(|profile| profile.kind == kind)
        .with_context(|| {
            let kinds = PROFILES.map(|profile| profile.kind).join(", ");
            format!("cannot connect to a {kind}; the kinds are {kinds}")
        })
}

#[cfg(test)]
mod tests {
    #[test]
    fn every_kind_has_a_profile() {
        for kind in quorate_plan::stateful_kinds() {
            super::profile(&kind.names().kind).unwrap();
        }
    }
}
