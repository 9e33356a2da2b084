//! CommitLog's cluster metadata and replication invariants: replica assignment, leader election and failover, in-sync replicas
//! (ISR) and eligible leader replicas (ELR).
//!
//! | module | contents |
//! |---|---|
//! | `state` | the raft-replicated metadata: brokers, topics and partition states |
//! | `controller` | tracks heartbeats and proposes broker requests to the metadata group |
//! | `message` | the inter-broker protocol |
//!
//! # Invariants
//! 1. **No acknowledged record is lost** while one disk in the partition's ISR or ELR survives. With `acks=all` a leader
//!    acknowledges only what every possible successor has *flushed*: the ISR, and the replicas that it has proposed to add. It
//!    acknowledges nothing while the ISR is below `min.insync.replicas`, so a replica that leaves during that time misses
//!    nothing.
//! 2. **One offset, one value.** An epoch has one leader process: a restarted leader gets a new epoch. A follower compares leader
//!    epochs and truncates a divergent suffix before it fetches more.
//! 3. **A deposed leader acknowledges nothing** that its successor lacks. The successor was in the ISR and no longer follows it,
//!    and only the metadata group can shrink the ISR.
//! 4. **A replaced disk is never in sync.** Each disk has a random ID (`incarnation`). When a broker registers with a different
//!    disk ID, the same metadata change removes it from every ISR.
//! 5. **A log that may have lost its tail is not trusted.** After a power loss, or if the disk is stale or lacks a log, a
//!    replica's log is compared with those of other replicas before it is relied on. At least two are compared, so one of them
//!    may be corrupt (see `PartitionState`).
//! 6. **Consumers never read records that can be truncated.** A leader reports no high watermark until the whole ISR has reported
//!    in its epoch. The high watermark is then at least its predecessor's.

mod applied_requests;
mod controller;
#[cfg(test)]
mod controller_tests;
mod machine;
mod message;
mod response_cache;
mod state;
mod transaction_message;
pub(crate) mod wire;

pub use applied_requests::AppliedRequests;
pub use machine::MetadataMachine;
pub use message::*;
pub(crate) use state::ReplicationPlanner;
pub use state::{
    AddAssigned, AddPartitions, AllocateProducerIds, AlterIsr, AlterTopic, BrokerRegistration,
    BrokerSession, ClusterMetadata, Command, CreateAssigned, CreateTopic, Delete, Elect,
    FEATURE_LEVEL, LogEnd, Outcome, PRODUCER_ID_BLOCK_SIZE, PartitionId, PartitionLogEnd,
    PartitionState, Reassign, Rebalance, Register, ReplicaFailed, TargetSize, Topic, acls, quotas,
    scram,
};
pub use transaction_message::*;

/// The controller, with its inputs and effects.
pub mod control {
    pub use super::controller::{Controller, Effect, Input};
}
