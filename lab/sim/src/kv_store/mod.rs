//! The KvStore simulation: the shipped node and multi-Raft, with ranges small enough to split, merge and move within seconds.
//!
//! | module | contents |
//! |---|---|
//! | `parameters`, `state`, `kind` | a seed's settings and state, and the connection to the harness |
//! | `process`, `operator`, `faults` | the server's shell, scaling and restarts, and the faults |
//! | `machine` | the ranges' state machine with a seed's limits |
//! | `client`, `calls`, `random_requests` | the load: the lab's workloads, and requests with every option |
//! | `model`, `timeline` | a reference model of all ranges, and what strong reads may return |
//! | `oracle`, `pending_writes`, `observed_store` | check the values and stamps in responses, and on the members' disks |
//! | `dynamodb`, `dynamodb_calls` | the DynamoDB API in each process, its clients, and the checks of items, index and stream |
//! | `commands`, `audit` | check the ranges' logs and stored state |
//! | `availability` | the causes that a failed request may have |
//! | `backup`, `liveness` | backups under load, and convergence |
//! | `restore`, `restore_spread` | runs that begin with a restore, and a test of its spread over the members |
//! | `slow_commits` | tests of progress while every Raft commit is slow |
//! | `plan` | the chaos lab's plans |

mod audit;
mod availability;
mod backup;
mod calls;
mod client;
mod commands;
mod dynamodb;
mod dynamodb_calls;
mod faults;
mod kind;
mod liveness;
mod machine;
mod model;
mod observed_store;
mod operator;
mod oracle;
mod parameters;
mod pending_writes;
mod plan;
mod process;
mod random_requests;
mod restore;
#[cfg(test)]
mod restore_spread;
#[cfg(test)]
mod slow_commits;
mod state;
mod timeline;

pub use state::KvStore;
