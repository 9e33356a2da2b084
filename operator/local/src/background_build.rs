//! The build that `make up` continues in the background while the first resource serves.
//!
//! The build holds a lock on a file beside `quorate`, and appends its progress to it (`.ci/up`).
//! The lock ends with the build's processes, so a killed build leaves no pod waiting.

use std::fs::{File, TryLockError};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// How often a running build is checked.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(500);
pub(crate) const PROGRESS_FILE: &str = "quorate.progress";

/// A build that adds binaries to a folder.
#[derive(Debug)]
pub(crate) struct BackgroundBuild(PathBuf);

impl BackgroundBuild {
    /// The build that is running for this folder, if any.
    pub fn running_in(folder: &Path) -> Option<Self> {
        Some(Self(folder.join(PROGRESS_FILE))).filter(Self::is_running)
    }

    fn is_running(&self) -> bool {
        File::open(&self.0)
            .is_ok_and(|file| matches!(file.try_lock_shared(), Err(TryLockError::WouldBlock)))
    }

    /// Reports each line of progress until the build ends.
    pub async fn follow(self, mut report: impl FnMut(&str)) {
        let mut reported = 0;
        loop {
            // Checked before the read, so that the build's last line is not missed.
            let running = self.is_running();
            let Ok(progress) = tokio::fs::read_to_string(&self.0).await else {
                return;
            };
            for line in progress.lines().skip(reported) {
                report(line);
                reported += 1;
            }
            if !running {
                return;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write;

    #[tokio::test]
    async fn every_line_is_reported_once_until_the_lock_is_released() {
        let folder = tempfile::tempdir().unwrap();
        let mut file = File::create(folder.path().join(PROGRESS_FILE)).unwrap();
        assert!(BackgroundBuild::running_in(folder.path()).is_none());
        file.lock().unwrap();
        writeln!(file, "first").unwrap();
        let mut lines = Vec::new();
        let build = BackgroundBuild::running_in(folder.path()).unwrap();
        let report = |line: &str| {
            if lines.is_empty() {
                writeln!(file, "last").unwrap();
                file.unlock().unwrap();
            }
            lines.push(line.to_owned());
        };
        build.follow(report).await;
        assert_eq!(lines, ["first", "last"]);
    }
}
