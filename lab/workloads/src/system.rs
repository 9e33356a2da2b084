//! An entry of the registry of systems.

use anyhow::Result;
use quorate_check::Checker;

use crate::config::Config;
use crate::driver::Driver;

/// A kind or a protocol that the lab has clients for.
pub(crate) struct System {
    pub name: &'static str,
    /// Refuses the workloads and options that the system cannot express. Does no I/O.
    pub driver: fn(&Config) -> Result<Box<dyn Driver>>,
    /// The checkers of a plan that names none.
    pub checkers: fn(&Config) -> Vec<Checker>,
}
