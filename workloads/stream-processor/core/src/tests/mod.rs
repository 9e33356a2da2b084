//! Scripted tests of the runtime. The simulator covers random faults.

mod jobs;
mod properties;
