//! What clients must give.

use std::path::Path;

use anyhow::Context;

/// Reads it from its file; a line's end is none of it. Blocks.
///
/// # Errors
/// When the file cannot be read, or has none.
pub fn read(file: &Path) -> anyhow::Result<Vec<u8>> {
    let (read, file) = (std::fs::read(file), file.display());
    let mut password = read.with_context(|| {
        format!("password-file: {file} cannot be read; give a file with the password alone")
    })?;
    while password.ends_with(b"\n") || password.ends_with(b"\r") {
        password.pop();
    }
    anyhow::ensure!(!password.is_empty(), "password-file: {file} is empty");
    Ok(password)
}
