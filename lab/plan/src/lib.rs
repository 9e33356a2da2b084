//! Plans of the chaos lab: their format, their faults and the schedule that a seed gives.
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod args;
mod check_args;
pub mod duration;
mod expect;
mod external;
mod fault;
mod nemesis;
mod parameters;
mod partition;
mod plan;
mod schedule;
mod selector;
pub mod size;
mod target;
mod workload;
mod yaml;

pub use args::{
    CompareArgs, DEMO_SUBCOMMAND, DemoArgs, EXIT_ERROR, ExampleArgs, LabArgs, LabCommand, RunArgs,
    image_entry,
};
pub use check_args::*;
pub use expect::Expect;
pub use external::ExternalNode;
pub use fault::{Fault, FaultAction, Link};
pub use nemesis::{FaultSpec, Nemesis};
pub use partition::Shape;
pub use plan::Plan;
pub use schedule::{Nodes, Step, schedule};
pub use selector::Selector;
pub use target::{Protocol, Target};
pub use workload::*;
pub use yaml::Outline;
