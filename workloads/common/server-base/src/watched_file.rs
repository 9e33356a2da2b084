//! Polls a file that may change at run time, such as a mounted ConfigMap.

use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::time::sleep;

/// How often the file is read.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// A file that is polled for changes.
#[derive(Debug)]
pub struct WatchedFile {
    path: PathBuf,
    last: Option<Result<String, String>>,
}

impl WatchedFile {
    /// Creates a watcher. The file is first read by `next`.
    #[must_use]
    pub fn new(path: PathBuf) -> Self {
        Self { path, last: None }
    }

    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Waits until the contents differ from the last result, and returns them.
    ///
    /// # Errors
    /// The file cannot be read. The same error is returned only once in a row.
    pub async fn next(&mut self) -> Result<String, String> {
        loop {
            if self.last.is_some() {
                sleep(POLL_INTERVAL).await;
            }
            let contents = tokio::fs::read_to_string(&self.path).await;
            let contents = contents.map_err(|error| error.to_string());
            if self.last.as_ref() != Some(&contents) {
                self.last = Some(contents.clone());
                return contents;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn each_change_and_removal_is_reported_once() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("f");
        std::fs::write(&path, "a").unwrap();
        let mut file = WatchedFile::new(path.clone());
        assert_eq!(file.next().await.unwrap(), "a");
        std::fs::write(&path, "b").unwrap();
        assert_eq!(file.next().await.unwrap(), "b");
        std::fs::remove_file(&path).unwrap();
        assert!(file.next().await.is_err());
        std::fs::write(&path, "b").unwrap();
        assert_eq!(file.next().await.unwrap(), "b");
    }
}
