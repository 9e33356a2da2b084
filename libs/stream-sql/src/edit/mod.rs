//! Edits of a running script.
//!
//! Whether an edit is compatible depends only on the two scripts, so the operator and the members
//! agree on it. Only the members keep an [`EditHistory`], which fits the plan to their state.

mod compatibility;
mod history;
mod lineage;
mod matching;

pub use compatibility::{Compatibility, compare};
pub use history::EditHistory;
