//! Seeded, structure-aware inputs for the tests of parsers.
//!
//! A test passes a generator and a check to [`run`]. Text comes from a [`Grammar`], and
//! [`mutate`] damages a share of all inputs.

mod grammar;
pub mod mutate;
mod runner;
mod usage;

pub use fastrand::Rng;
pub use grammar::{Derivation, Grammar};
pub use runner::run;

/// A parser's result, unless it refused the input.
///
/// # Panics
/// The parser panicked, and its guard made that an error.
pub fn accepted<T>(result: Result<T, impl std::fmt::Display>) -> Option<T> {
    let check = |error: String| assert!(!error.contains("internal error in the parser"), "{error}");
    result.map_err(|error| check(error.to_string())).ok()
}

/// One element of a list that is not empty.
pub fn pick<T: Clone>(rng: &mut Rng, choices: &[T]) -> T {
    choices[rng.usize(..choices.len())].clone()
}

/// A number that is usually small, and otherwise next to a power of two.
pub fn integer(rng: &mut Rng) -> i64 {
    if rng.u8(..4) != 0 {
        return rng.i64(0..5);
    }
    let exponent = pick(rng, &[0, 6, 7, 8, 14, 15, 16, 24, 31, 32, 53, 62, 63]);
    let number = (1_i64 << exponent).wrapping_add(rng.i64(-1..=1));
    number.wrapping_mul(pick(rng, &[1, 1, -1]))
}
