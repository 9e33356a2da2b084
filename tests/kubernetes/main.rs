//! End-to-end tests of the operator on the real Kubernetes cluster that `cargo xtask cluster` creates.
//!
//! They need root and a machine on which no such cluster runs, or an external cluster (docs/internals/cluster.md).
#![allow(clippy::unwrap_used)]

mod analyses;
mod api_client;
mod audit;
mod cache;
mod cache_migration;
mod cache_replicated;
mod certificates;
mod charts;
mod client_listener;
mod cluster;
mod clusters_claims;
mod clusters_namespaces;
mod clusters_operator;
mod clusters_pods;
mod clusters_waits;
mod command_table;
#[path = "../commands/mod.rs"]
mod commands;
mod commit_log;
mod commit_log_listener;
mod console;
#[path = "../contract/mod.rs"]
mod contract;
mod contract_table;
mod crashes;
mod credentials;
mod dead_members;
mod deleting_edits;
mod diagnostics;
mod drain;
mod drift;
mod experiments;
mod failover_bench;
mod fast;
mod geo_store;
mod gitops;
mod guides;
mod images;
mod install;
mod interrupted;
mod job_queue;
mod kind_fixture;
mod kinds;
mod kv_store;
mod lab;
mod machine;
mod misconfiguration;
mod monitoring;
mod network;
mod network_policy;
mod node_faults;
mod paging;
mod platform;
mod pods;
mod policies;
mod port_forwards;
mod raft_cluster;
mod raft_fixture;
mod rate_limiter;
mod recovery;
mod releases;
mod resource;
mod scenarios;
#[path = "../processes/selection.rs"]
mod selection;
mod service_load;
mod shop;
mod simulated;
mod soak;
mod stages;
mod stream_processor;
mod traces;
mod upgrades;
mod validation;
mod volumes;
mod web;
mod web_app;
mod webhook;
