//! `quorate lab`: executes `quorate-lab`. That binary holds the simulator and the protocol clients,
//! so that `quorate` stays quick to build.

use std::ffi::OsString;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::time::Duration;

use anyhow::{Result, bail};
use quorate_local::{ImageError, Images};

use crate::host::HostArgs;
use crate::parse::subcommand_position;

const BINARY: &str = "quorate-lab";
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The lab's binary. It blocks while `make up` is still building it.
pub(crate) fn command() -> Result<Command> {
    let images = Images::beside_current_exe(Vec::new())?;
    let mut has_announced = false;
    loop {
        match images.resolve(BINARY, BINARY) {
            Ok(path) => return Ok(Command::new(path)),
            Err(error @ ImageError::Building { .. }) => {
                if !std::mem::replace(&mut has_announced, true) {
                    eprintln!("waiting: {error}");
                }
                std::thread::sleep(POLL_INTERVAL);
            }
            Err(_) => {
                bail!("there is no `{BINARY}` next to `quorate` or on PATH; build or install it")
            }
        }
    }
}

/// Replaces this process with the lab, and returns only on failure.
pub(crate) fn exec(host: &HostArgs, mut arguments: Vec<OsString>) -> anyhow::Error {
    let mut command = match command() {
        Ok(command) => command,
        Err(error) => return error,
    };
    arguments.remove(subcommand_position(&arguments).expect("the subcommand was parsed"));
    let flag = host.is_plugin.then_some("--kubernetes");
    let error = command.args(flag).args(&arguments[1..]).exec();
    anyhow::Error::new(error).context(format!("cannot run {BINARY}"))
}
