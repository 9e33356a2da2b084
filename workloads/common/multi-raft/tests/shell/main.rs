//! Tests of the multi-Raft runtime, with several members in one process, real sockets on 127.0.0.0/8 and real files.
#![allow(clippy::unwrap_used)]

mod cluster;
mod data_groups;
mod degradation;
mod disk;
mod identities;
mod lifecycle;
mod many_groups;
mod scheduling;
mod traces;
mod versions;
