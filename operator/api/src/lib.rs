//! The custom resources of quorate.dev.
//!
//! A kind is a folder ([`raft_cluster`]); what kinds share (pods, storage, TLS, monitoring, objectives, the service,
//! conditions) are types of their own in [`common`]. Each rule of the CRD is a constant beside the type that it guards, a
//! pair of CEL expression and message; the API server runs it, and so does quorate-plan, for the embedded host has none. The
//! bounds of numbers are made of a kind's table in quorate-wire.
#![cfg_attr(test, allow(clippy::unwrap_used))]

pub mod cache;
pub mod cases;
pub mod commit_log;
pub mod common;
pub mod quantity;
pub mod raft_cluster;
pub mod rate_limiter;
pub mod rules;

pub use cache::{
    Acknowledge, Cache, CacheLimits, CacheMember, CacheMode, CacheSpec, CacheStatus, Eviction,
    Replication,
};
pub use commit_log::{
    CommitLog, CommitLogBroker, CommitLogLimits, CommitLogSpec, CommitLogStatus, CommitLogTopics,
};
pub use common::*;
pub use raft_cluster::*;
pub use rate_limiter::{
    RateLimitAlgorithm, RateLimitCondition, RateLimitMode, RateLimitNetwork, RateLimitOnPartition,
    RateLimitRule, RateLimitSharing, RateLimitUnit, RateLimiter, RateLimiterLimits,
    RateLimiterMember, RateLimiterMode, RateLimiterSpec, RateLimiterStatus,
};

/// The API group of every kind.
pub const GROUP: &str = "quorate.dev";
