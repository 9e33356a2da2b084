//! JobQueue tests on real processes: the CLI, the worker's guarantees, and faults under load.

mod faults;
mod queue;
mod usage;
