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
//! | `queries` | requests whose response follows from the committed log |
//! | `backup` | backups during faults, and their restore |
//! | `classic_group` | a consumer group of the classic protocol |
//! | `groups` | a KIP-848 consumer group, and the deletion of topics with committed offsets |
//! | `classic_consumer` | the classic members of that group, when it is mixed |
//! | `offset_deletion` | `DeleteGroups` and `OffsetDelete` |
//! | `transactions` | transactional producers, their consumer and their invariants |
//! | `users` | stored SCRAM users and their logins |
//! | `declarations` | edits of a declared replication factor |
//! | `faults` | disk damage and the other faults specific to the CommitLog |
//! | `volumes` | lost, stale and incomplete volumes |
//! | `admin` | scaling, changes of topics, and unclean elections |
//! | `failover` | outages and delayed ISR expansions that aim at leader election |
//! | `files` | inspects the logs on a disk |
//! | `committed_log` | the model of each partition |
//! | `oracle` | checks of what the clients observe |
//! | `replicas` | checks of the replicas after every step |
//! | `promises` | checks of stopped brokers' disks, producer ids and open logins after every event |
//! | `replays` | the old replies that are delivered again |
//! | `transitions`, `fencing` | checks of every metadata change, and of the session timeout |
//! | `clock_skew` | the records that may expire early or late |
//! | `liveness` | the recovery check after faults end |
//! | `maintenance` | changes of the replication factor, and the expiry of transactional IDs |

mod admin;
mod backup;
mod bulk;
mod classic_consumer;
mod classic_group;
mod client;
mod clock_skew;
mod codec;
mod committed_log;
mod declarations;
mod failover;
mod faults;
mod fencing;
mod files;
mod groups;
mod kind;
mod liveness;
mod maintenance;
mod metadata;
mod offset_deletion;
mod oracle;
mod parameters;
mod plan;
mod process;
mod promises;
mod queries;
mod replays;
mod replicas;
mod state;
#[cfg(test)]
mod tests;
mod transactions;
mod transitions;
mod users;
mod volumes;

pub use state::CommitLog;
