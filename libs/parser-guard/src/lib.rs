//! Confines the panic of a parser to the request that caused it.
//!
//! Any other panic ends the process, because it may leave shared state half changed. A client would
//! send the same input to the next member, so a parser's bug would end them all.

use std::cell::Cell;
use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};

thread_local! {
    static IS_GUARDED: Cell<bool> = const { Cell::new(false) };
}

/// A parser panicked. The panic hook has logged where.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ParserPanic;

impl fmt::Display for ParserPanic {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("internal error in the parser; please report it with the input")
    }
}

impl std::error::Error for ParserPanic {}

/// Runs a parser, and returns its panic as an error. `parse` must not change state that is used
/// after a failure. A stack overflow still ends the process, so each recursion needs a bound.
///
/// # Errors
/// `parse` panicked.
pub fn guard<T>(parse: impl FnOnce() -> T) -> Result<T, ParserPanic> {
    let was_guarded = IS_GUARDED.replace(true);
    let result = catch_unwind(AssertUnwindSafe(parse));
    IS_GUARDED.set(was_guarded);
    result.map_err(|_| ParserPanic)
}

/// Whether this thread is inside [`guard`], where the panic hook must let a panic unwind.
pub fn is_guarded() -> bool {
    IS_GUARDED.get()
}
