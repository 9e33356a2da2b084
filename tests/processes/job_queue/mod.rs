//! JobQueue tests on real processes: the CLI, the worker's guarantees, and faults under load.

mod drain;
mod faults;
mod files;
mod nightly;
mod pipelines;
mod programs;
mod queue;
mod usage;
