//! Tests of the embedded host with fake members: supervision, adoption, addresses and the commands.
//! The `processes` tests use real members.
#![allow(clippy::unwrap_used)]

mod commands;
mod failures;
mod fixture;
mod folders;
mod keys;
mod kubectl;
mod manifests;
mod supervision;
