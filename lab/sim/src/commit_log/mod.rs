//! Deterministic simulation of a CommitLog cluster. It runs the real brokers and controllers (`quorate_commit_log_core`) and the
//! real metadata Raft group, with Kafka clients and faults drawn from a seed.
//!
//! | module | contents |
//! |---|---|
//! | `parameters` | a run's random parameters and enabled faults |
//! | `state` | the state of a run, and its events |
//! | `kind` | the connection to the harness |
//! | `process` | a broker process: its timers, flushes and messages |
//! | `metadata` | its controller, and the committed metadata |
//! | `codec` | the clients' Kafka frames |
//! | `client` | producers, consumers and an offset committer |
//! | `bulk` | an `acks=1` producer that also deletes records |
//! | `offset_queries` | the offsets that a consumer asks a new leader for |
//! | `classic_group` | a consumer group of the classic protocol |
//! | `groups` | a KIP-848 consumer group, and the deletion of topics with committed offsets |
//! | `transactions` | transactional producers, their consumer and their invariants |
//! | `faults` | disk damage and the other faults specific to the CommitLog |
//! | `admin` | scaling, changes of topics, and unclean elections |
//! | `failover` | outages and delayed ISR expansions that aim at leader election |
//! | `files` | inspects the logs on a disk |
//! | `oracle`, `invariants` | safety checks of the records; of the brokers |
//! | `liveness` | the recovery check after faults end |
//! | `maintenance` | changes of the replication factor, and the expiry of transactional IDs |

mod admin;
mod bulk;
mod classic_group;
mod client;
mod codec;
mod failover;
mod faults;
mod files;
mod groups;
mod invariants;
mod kind;
mod liveness;
mod maintenance;
mod metadata;
mod offset_queries;
mod oracle;
mod parameters;
mod plan;
mod process;
mod state;
#[cfg(test)]
mod tests;
mod transactions;

pub use state::CommitLog;
