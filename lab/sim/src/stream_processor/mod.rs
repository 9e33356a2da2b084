//! Deterministic simulation of a StreamProcessor under injected faults. It runs the production
//! workers, operators, connectors and coordinator with a real Raft group, against in-memory brokers.
//!
//! | module | contents |
//! |---|---|
//! | `parameters` | the random configuration of a run, and its script |
//! | `state` | the state of a run, and its events |
//! | `kind` | the connection to the harness |
//! | `process` | a member's inputs, effects and tasks |
//! | `volumes` | local state and checkpoint files |
//! | `brokers` | the producer of the input, and the members' calls |
//! | `operator` | edits, scaling and planned restarts |
//! | `faults` | faults of volumes and brokers |
//! | `oracle` | compares the committed output with the input |
//! | `audit` | checks the metadata, the files and the local copies |

mod audit;
mod brokers;
mod faults;
mod kind;
mod operator;
mod oracle;
mod parameters;
mod process;
mod state;
mod volumes;

pub use state::StreamProcessor;
