//! Tests of whole members (groups, WAL and tasks) on simulated disks.
#![allow(clippy::unwrap_used)]

mod chaos;
mod fitness;
mod harness;
mod install;
mod levels;
mod lifecycle;
mod membership;
mod requests;
mod shown;
mod snapshots;
