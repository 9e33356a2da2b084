//! Runs a command of `cargo xtask soak` with a timeout that also kills its descendants.

use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_cluster::{kill_all, with_folder_in_env};

/// How a command ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Termination {
    /// It exited successfully.
    Exited,
    /// It timed out.
    Killed,
}

/// Runs a command until it exits or times out. It stays in the terminal's process group, so Ctrl-C reaches it.
pub fn run(mut command: Command, is_over: impl Fn() -> bool) -> Result<Termination> {
    // Descendants are identified by this folder in their environment. Members do not inherit the environment, but theirs has
    // paths into the folder.
    let folder = tempfile::Builder::new().prefix("soak-").tempdir()?;
    let path = folder.path().display().to_string();
    let mut child = command
        .env("TMPDIR", &path)
        .spawn()
        .with_context(|| format!("cannot run {}", command.get_program().display()))?;
    loop {
        if let Some(ended) = child.try_wait()? {
            ensure!(ended.success(), "{command:?}: {ended}");
            return Ok(Termination::Exited);
        }
        if is_over() {
            kill_all(|| with_folder_in_env(&path))?;
            child.wait()?;
            return Ok(Termination::Killed);
        }
        std::thread::sleep(Duration::from_millis(200));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_timeout_kills_the_command_and_its_descendants() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let read_output = || std::fs::read_to_string(file.path()).unwrap();
        let mut command = Command::new("sh");
        let orphan = "env -i FILE=$TMPDIR/x setsid sleep 1000 & echo $TMPDIR > $0; wait";
        command.args(["-c", orphan]).arg(file.path());
        assert_eq!(
            run(command, || !read_output().is_empty()).unwrap(),
            Termination::Killed
        );
        assert!(with_folder_in_env(read_output().trim()).unwrap().is_empty());
        let never = || false;
        assert_eq!(
            run(Command::new("true"), never).unwrap(),
            Termination::Exited
        );
        assert!(run(Command::new("false"), never).is_err());
    }
}
