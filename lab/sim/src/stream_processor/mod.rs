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
//! | `long_polls` | workers that are busy or hang, and their keepalives |
//! | `volumes` | local state and checkpoint files |
//! | `transfers` | the time and the bounds of reading and writing files |
//! | `brokers`, `commit_log` | the two types of brokers |
//! | `producer`, `input`, `changes` | the input |
//! | `operator` | edits, scaling and planned restarts |
//! | `rebuilds` | the loss of the metadata group's quorum, and its rebuild |
//! | `savepoints` | exports and restores |
//! | `faults` | faults of volumes and brokers |
//! | `checkpoint` | reads checkpoint files for the checks |
//! | `oracle` | compares the checkpoints and the committed output with the input |
//! | `audit` | checks the metadata and the files |
//! | `local_copies` | compares the members' local state with the checkpoint |
//! | `promises` | checks after each event that checkpoints, savepoints and metadata stay valid |
//! | `replays` | the state that an old message must not change |
//! | `restarts` | checks the cause of each new attempt |

mod audit;
mod brokers;
mod calls;
mod changes;
mod checkpoint;
mod commit_log;
mod faults;
mod input;
mod kind;
mod local_copies;
mod long_polls;
mod operator;
mod oracle;
mod parameters;
mod process;
mod producer;
mod promises;
mod queries;
mod rebuilds;
mod replays;
mod restarts;
mod savepoints;
mod script;
mod state;
mod transfers;
mod upserts;
mod volumes;

pub use state::StreamProcessor;
