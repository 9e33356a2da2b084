//! Tests of the shipped `quorate-raft-cluster` binary without an operator: one and three members, each on its own loopback
//! address.
#![allow(clippy::unwrap_used)]

mod admin;
mod api;
mod callers;
mod certificates;
mod client;
mod cluster;
mod fairness;
mod faults;
mod group;
mod sessions;
mod start;
mod stop;
