//! End-to-end tests of the operator on the real Kubernetes cluster that `cargo xtask cluster` creates.
//!
//! They need root and a machine on which no such cluster runs, or an external cluster (docs/cluster.md).
#![allow(clippy::unwrap_used, missing_docs)]

mod analyses;
mod api_client;
mod audit;
mod cache;
mod certificates;
mod charts;
mod cluster;
mod clusters_claims;
mod clusters_operator;
mod clusters_pods;
mod commit_log;
mod commit_log_listener;
mod drain;
mod drift;
mod experiments;
mod failover_bench;
mod fast;
mod geo_store;
mod images;
mod install;
mod interrupted;
mod job_queue;
mod kind_fixture;
mod kinds;
mod machine;
mod many;
mod misconfiguration;
mod monitoring;
mod node_faults;
mod pods;
mod raft_cluster;
mod raft_fixture;
mod rate_limiter;
mod releases;
mod resource;
mod simulated;
mod soak;
mod stages;
mod traces;
mod upgrades;
mod validation;
mod volumes;
mod web;
