//! The registry of the kinds' views. Each kind has a folder, and `shared` has their common parts.

mod cache;
mod commit_log;
mod geo_store;
mod job_queue;
mod kv_store;
mod raft_cluster;
mod rate_limiter;
mod shared;
mod stream_processor;
mod web_app;

use crate::view::View;

pub(crate) const VIEWS: &[&View] = &[
    &cache::VIEW,
    &commit_log::VIEW,
    &geo_store::VIEW,
    &job_queue::VIEW,
    &kv_store::VIEW,
    &raft_cluster::VIEW,
    &rate_limiter::VIEW,
    &stream_processor::VIEW,
    &web_app::VIEW,
];

#[cfg(test)]
mod tests {
    #[test]
    fn every_kind_has_a_view() {
        let types = quorate_local::resource_types().iter();
        for resource in types.filter(|it| it.custom.is_some()) {
            let has_view = super::VIEWS.iter().any(|view| view.kind == resource.kind);
            assert!(has_view, "{}", resource.kind);
        }
    }
}
