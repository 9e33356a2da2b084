//! The history of a fault test, its file formats, and the verdict on it.
//!
//! Times are microseconds on one clock. `docs/lab/checkers.md` lists each workload's operations.

#![cfg_attr(test, allow(clippy::unwrap_used))]

mod checker;
mod format;
mod history;
mod operation;
mod recorder;
mod verdict;

pub use checker::Checker;
pub use format::normalize_numbers;
pub use history::{FaultRecord, History};
pub use operation::{Operation, Outcome, abbreviate};
pub use recorder::Recorder;
pub use serde_json::{Value, json};
pub use verdict::{Anomaly, CheckResult, Edge, Verdict};
