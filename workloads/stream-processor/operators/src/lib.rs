//! Expressions, record formats and stateful operators of a StreamProcessor.
//!
//! An [`Operator`] runs one node of a plan. It keeps all state and timers in a [`State`], so it
//! takes no part in checkpoints or moves.
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod change;
pub mod codec;
mod deletion_time;
pub mod formats;
mod json_writer;
mod keyed;
mod log_position;
mod lookup_state;
mod operator;
mod reopening;
mod scalar;
mod state;
mod stateless;
mod store;
#[cfg(test)]
mod tests;
mod timers;
mod windows;

pub use change::{Change, ChangeKind, Output, Rejected, Rejection};
pub use operator::{Operator, key_group_of};
pub use scalar::{EvalError, cast, eval, eval_millis};
pub use state::{Entry, MemoryState, State, StateError};
pub use store::Context;
pub use timers::Timers;
