//! Checkers for the histories that fault tests record. `docs/lab/checkers.md` defines each model.
//!
//! `invalid` always comes with a proof. A checker that runs out of budget answers `unknown`.

#![cfg_attr(test, allow(clippy::unwrap_used))]

mod bank;
mod budget;
mod command;
pub mod commit_log;
mod convergence;
mod counter;
mod dispatch;
pub mod geo_store;
mod graph;
mod initial_value;
mod jobs;
mod linearizable;
mod lock;
mod log;
mod minimize;
mod mixed_levels;
mod model;
mod ordering;
mod pipeline;
mod queue;
mod rate;
mod select;
mod set;
mod synthetic;
#[cfg(test)]
mod test_history;
mod transactions;
mod watch;

pub use budget::{Budget, Exhausted};
pub use dispatch::{infer, run};
pub use initial_value::run_from;
pub use quorate_history::Checker;
pub use synthetic::{Registers, make_one_read_stale};
