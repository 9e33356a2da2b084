//! Tests of whole multi-Raft members (groups, WAL and disk tasks) on simulated disks.
#![allow(clippy::unwrap_used)]

mod catch_up;
mod chaos;
mod data_groups;
mod degradation;
mod harness;
mod install;
mod levels;
mod lifecycle;
mod membership;
mod observed_status;
mod rebuild;
mod requests;
mod snapshots;
