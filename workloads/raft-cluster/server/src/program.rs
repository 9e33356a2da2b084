//! The entry point of the RaftCluster server: reads the settings and runs a member.

use std::process::ExitCode;

use quorate_multi_raft::{EXIT_CODE, Fatal};
use quorate_server_base::config::Program;
use quorate_server_base::program;
use quorate_server_base::surface::print_if_requested;

use crate::build_variant::Build;
use crate::member::run;
use crate::surface;

/// Runs a member of this build with the settings from the command line.
pub fn start(build: Build) -> ExitCode {
    if let Some(code) = print_if_requested(surface::describe) {
        return code;
    }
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
