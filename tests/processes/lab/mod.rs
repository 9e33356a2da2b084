//! Tests of `quorate lab`, and [`run`], with which other tests run a plan.

mod check;
mod faults;
mod key_value;
mod lab_run;
mod logs;
mod other_systems;
mod runs;
mod simulator;

pub use lab_run::run;
