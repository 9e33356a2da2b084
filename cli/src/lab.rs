//! `quorate lab` and `quorate demo`: both execute `quorate-lab`. That binary holds the simulator,
//! the demos and the protocol clients, so that `quorate` stays quick to build.

use std::ffi::OsString;
use std::os::unix::process::CommandExt;

use anyhow::Context;
use quorate_lab_plan::{DEMO_SUBCOMMAND, DemoArgs};

use crate::host::HostArgs;
use crate::parse::subcommand_position;

const BINARY: &str = "quorate-lab";

/// Replaces this process with the lab, and returns only on failure.
pub(crate) fn exec(host: &HostArgs, mut arguments: Vec<OsString>) -> anyhow::Error {
    let mut command = match crate::sibling::command(BINARY) {
        Ok(command) => command,
        Err(error) => return error,
    };
    arguments.remove(subcommand_position(&arguments).expect("the subcommand was parsed"));
    let flag = host.is_plugin.then_some("--kubernetes");
    let error = command.args(flag).args(&arguments[1..]).exec();
    anyhow::Error::new(error).context(format!("cannot run {BINARY}"))
}

/// Replaces this process with a demo, and returns only on failure.
pub(crate) fn exec_demo(args: DemoArgs) -> anyhow::Result<()> {
    let error = crate::sibling::command(BINARY)?
        .arg(DEMO_SUBCOMMAND)
        .args(args.brief.then_some("--brief"))
        .arg("--")
        .args(args.kind)
        .args(args.name)
        .exec();
    Err(error).with_context(|| format!("cannot run {BINARY}"))
}
