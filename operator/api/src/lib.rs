//! The custom resources of quorate.dev.
//!
//! Each kind is a module, such as [`raft_cluster`]; shared types are in [`common`], and [`custom_resource!`] adds the common
//! fields to a kind's spec. Each validation rule is a constant next to its type: a CEL expression and a message. The API server
//! evaluates the rules, and so does quorate-plan, because `quorate up` has no Kubernetes API server. Numeric bounds come from the
//! kind's limit table in quorate-wire.
#![cfg_attr(test, allow(clippy::unwrap_used))]

pub mod cache;
pub mod cases;
pub mod commit_log;
pub mod common;
pub mod geo_store;
pub mod job_queue;
pub mod kv_store;
pub mod quantity;
pub mod raft_cluster;
pub mod rate_limiter;
pub mod rules;
pub mod spec;
pub mod stream_processor;
pub mod web_app;

pub use cache::{
    Acknowledge, Cache, CacheAcl, CacheLimits, CacheMember, CacheMode, CacheOrigin, CacheSpec,
    CacheStatus, CacheTier, Eviction, Replication,
};
pub use commit_log::{
    CommitLog, CommitLogBroker, CommitLogLimits, CommitLogSpec, CommitLogStatus, CommitLogTopics,
};
pub use common::*;
pub use geo_store::{
    GeoStore, GeoStoreMember, GeoStoreRegion, GeoStoreRegionStatus, GeoStoreRemoteRegion,
    GeoStoreSpec, GeoStoreStatus,
};
pub use job_queue::{
    JobQueue, JobQueuePoolStatus, JobQueueScoring, JobQueueSpec, JobQueueStatus, JobQueueTenant,
    JobQueueWorkerPool,
};
pub use kv_store::{
    KvStore, KvStoreDynamoDb, KvStoreLimits, KvStoreMember, KvStoreRanges, KvStoreSpec,
    KvStoreStatus, KvStoreTable, KvStoreWrites,
};
pub use raft_cluster::*;
pub use rate_limiter::{
    RateLimitAlgorithm, RateLimitCondition, RateLimitMode, RateLimitNetwork, RateLimitOnPartition,
    RateLimitRule, RateLimitSharing, RateLimitUnit, RateLimiter, RateLimiterLimits,
    RateLimiterMember, RateLimiterMode, RateLimiterSpec, RateLimiterStatus,
};
pub use stream_processor::{StreamProcessor, StreamProcessorSpec, StreamProcessorStatus};

/// The API group of every kind.
pub const GROUP: &str = "quorate.dev";
