//! Deterministic simulation of a StreamProcessor under injected faults. It runs the production
//! workers, operators, connectors and coordinator with a real Raft group, against CommitLog or a
//! model of Kafka.
//!
//! | module | contents |
//! |---|---|
//! | `parameters`, `script` | the random configuration of a run |
//! | `queries` | each query's SQL and expected results |
//! | `state` | the state of a run, and its events |
//! | `kind` | the connection to the harness |
//! | `process`, `calls` | a member's inputs, effects, tasks and calls to the brokers |
//! | `volumes` | local state and checkpoint files |
//! | `brokers`, `commit_log` | the two types of brokers |
//! | `producer`, `input` | the input |
//! | `operator` | edits, scaling and planned restarts |
//! | `savepoints` | exports and restores |
//! | `faults` | faults of volumes and brokers |
//! | `checkpoint` | reads checkpoint files for the checks |
//! | `oracle` | compares the checkpoints and the committed output with the input |
//! | `audit` | checks the metadata and the files |
//! | `local_copies` | compares the members' local state with the checkpoint |
//! | `restarts` | checks the cause of each new attempt |

mod audit;
mod brokers;
mod calls;
mod checkpoint;
mod commit_log;
mod faults;
mod input;
mod kind;
mod local_copies;
mod operator;
mod oracle;
mod parameters;
mod process;
mod producer;
mod queries;
mod restarts;
mod savepoints;
mod script;
mod state;
mod upserts;
mod volumes;

pub use state::StreamProcessor;
