//! Coordinates strong requests, with two-phase commit for those that span ranges.
//!
//! A transaction locks its keys in ascending order and keeps the locks until it is decided (strict
//! two-phase locking). It is therefore strictly serializable, and waiters cannot deadlock. The
//! coordinator stores nothing: range leaders finish the transactions of one that has died.
//!
//! An atomic read first tries without locks. Versions never repeat, so two consecutive rounds with
//! equal results show the state between them (a double collect).

mod config;
mod coordinator;
mod maintenance;
mod paged_scan;
mod parallel_get;
mod resolver;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;
mod two_phase_commit;

pub use config::Config;
pub use coordinator::Coordinator;
