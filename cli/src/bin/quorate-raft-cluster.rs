//! `quorate-raft-cluster`: the member binary of a RaftCluster.

use std::process::ExitCode;

fn main() -> ExitCode {
    quorate_raft_cluster::start(quorate_raft_cluster::Build::default())
}
