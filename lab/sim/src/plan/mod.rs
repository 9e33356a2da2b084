//! Runs a plan of the chaos lab on the harness. Each kind implements [`Target`] in its `plan.rs`.

mod admission;
mod clients;
mod generator;
mod run;
mod spec;
mod target;
#[cfg(test)]
mod tests;

pub(crate) use admission::admit;
pub(crate) use generator::Generator;
pub use run::Simulated;
pub(crate) use run::run;
pub(crate) use spec::Spec;
pub(crate) use target::{Features, Setup, Target, largest_size, numbered};
