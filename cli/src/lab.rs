//! `quorate lab`: executes `quorate-lab`. That binary holds the simulator and the protocol clients,
//! so that `quorate` stays quick to build.

use std::ffi::OsString;
use std::os::unix::process::CommandExt;

use crate::host::HostArgs;
use crate::parse::subcommand_position;

pub(crate) const BINARY: &str = "quorate-lab";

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
