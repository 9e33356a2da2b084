//! The entry point of the RaftCluster server: reads the settings and runs a member.

use std::process::ExitCode;

use quorate_multi_raft::{EXIT_CODE, Fatal};
use quorate_server_base::config::Program;
use quorate_server_base::program;

use crate::build_variant::Build;
use crate::member::run;

/// Runs a member of this build with the settings from the command line.
pub fn start(build: Build) -> ExitCode {
    let program = Program {
        name: "quorate-raft-cluster",
        version: build.version,
        about: "A member of a RaftCluster",
    };
    program::main(
        program,
        |settings| run(settings, build),
        |error| error.is::<Fatal>().then_some(EXIT_CODE),
    )
}
