//! `quorate-raft-cluster`: the Raft key-value server that each pod of a RaftCluster runs.

use std::process::ExitCode;

/// A request's buffers are freed on other threads than the one that allocated them, which is slow in glibc.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    quorate_raft_cluster::start(quorate_raft_cluster::Build::default())
}
