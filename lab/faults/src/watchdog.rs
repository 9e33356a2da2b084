//! Cleanup that also happens after `kill -9`.

use std::ffi::OsStr;
use std::io;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};

/// A shell that runs a script if this process dies. Dropping it cancels the script.
#[derive(Debug)]
pub struct Watchdog(Child);

impl Watchdog {
    /// Starts the shell. The script gets `args` as `$1`, `$2` and so on.
    ///
    /// # Errors
    /// `/bin/sh` cannot be started.
    pub fn spawn(script: &str, args: impl IntoIterator<Item: AsRef<OsStr>>) -> io::Result<Self> {
        // `read` returns when the kernel closes our end of the pipe.
        let script = format!("trap '' HUP INT TERM; read -r _; {script}");
        let child = Command::new("/bin/sh")
            .args(["-c", &script, "watchdog"])
            .args(args)
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            // A signal to our process group must not reach it.
            .process_group(0)
            .spawn()?;
        Ok(Self(child))
    }
}

impl Drop for Watchdog {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_script_runs_only_if_the_owner_dies() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("a b; $c");
        let spawn = || Watchdog::spawn(r#": > "$1""#, [&file]).unwrap();
        drop(spawn());
        assert!(!file.exists());
        // `wait` closes the pipe, as the owner's death does.
        spawn().0.wait().unwrap();
        assert!(file.exists());
    }
}
