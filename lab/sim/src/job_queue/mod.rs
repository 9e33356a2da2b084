//! Simulates a JobQueue: real controllers on a real Raft group, and real agents with simulated processes.
//!
//! | module | contents |
//! |---|---|
//! | `state` | the state of a run, and its events |
//! | `kind` | the parameters of a seed, and the connection to the harness |
//! | `worker` | an agent's driver, and the checks on what really runs |
//! | `pods` | a model of Kubernetes and its backend, and the checks on the Pods that run |
//! | `leases` | the checks on what a leader grants, and on how an agent obeys |
//! | `client` | tenants that submit, retry, cancel, suspend and rerun |
//! | `spec_changes` | edits of the policy, and rollouts of workers |
//! | `cron` | a cron job, and the webhook calls of its runs |
//! | `files` | uploads, the copies on the schedulers' volumes, and scale-in |
//! | `promises` | the checks that leases, results and cancellations stay true |
//! | `oracle` | the checks on every committed batch |
//! | `limits` | its checks on cordons, drains, lost attempts and parallelism |
//! | `retention` | its checks on the logs and records that limits delete |
//! | `committed` | its view of the rows |
//! | `lifecycle` | its checks on starts, stops and retries |
//! | `dependencies` | its checks on workflows and `after` |
//! | `guarantees` | the checks that jobs within a quota start in time |
//! | `removals` | the removal of a tenant and a pool, and the pruning of history |

mod archive;
mod client;
mod committed;
mod cron;
mod dependencies;
mod files;
mod guarantees;
mod kind;
mod leases;
mod lifecycle;
mod limits;
mod oracle;
mod plan;
mod pods;
mod promises;
mod removals;
mod retention;
mod spec_changes;
mod state;
mod worker;

pub use state::JobQueue;
