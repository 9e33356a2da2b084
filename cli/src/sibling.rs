//! Finds the other shipped binaries, for the subcommands that execute them.

use std::process::Command;
use std::time::Duration;

use anyhow::{Result, bail};
use quorate_local::{ImageError, Images};

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// A command that runs this binary. It blocks while `make up` is still building it.
pub(crate) fn command(binary: &str) -> Result<Command> {
    let images = Images::beside_current_exe(Vec::new())?;
    let mut has_announced = false;
    loop {
        match images.resolve(binary, binary) {
            Ok(path) => return Ok(Command::new(path)),
            Err(error @ ImageError::Building { .. }) => {
                if !std::mem::replace(&mut has_announced, true) {
                    eprintln!("waiting: {error}");
                }
                std::thread::sleep(POLL_INTERVAL);
            }
            Err(_) => {
                bail!("there is no `{binary}` next to `quorate` or on PATH; build or install it")
            }
        }
    }
}
