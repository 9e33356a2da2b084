//! File operations that leave no partial result when the process is killed.

use std::io::{self, ErrorKind};
use std::path::Path;

use anyhow::{Context, Result};

/// Replaces `path` atomically with the file that `write` creates at a temporary path.
pub fn replace(path: &Path, write: impl FnOnce(&Path) -> io::Result<()>) -> Result<()> {
    // Container runtimes ignore this extension in the CNI configuration folder.
    let temporary = path.with_added_extension("tmp");
    write(&temporary)
        .and_then(|()| std::fs::rename(&temporary, path))
        .with_context(|| format!("cannot write {}", path.display()))
}

/// The file's content, or `None` if it does not exist.
pub fn read(path: &Path) -> Result<Option<Vec<u8>>> {
    match std::fs::read(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        result => (result.map(Some)).with_context(|| format!("cannot read {}", path.display())),
    }
}

/// Removes a file if it exists.
pub fn remove(path: &Path) -> Result<()> {
    match std::fs::remove_file(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        result => result.with_context(|| format!("cannot remove {}", path.display())),
    }
}
