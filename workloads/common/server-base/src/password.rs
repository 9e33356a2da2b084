//! Reads the password that clients must present from a file.

use std::path::Path;

use anyhow::Context;

/// Reads the password, without trailing newlines. Blocks.
///
/// # Errors
/// The file is unreadable or empty.
pub fn read(file: &Path) -> anyhow::Result<Vec<u8>> {
    let (read, file) = (std::fs::read(file), file.display());
    let mut password = read.with_context(|| {
        format!("password-file: {file} cannot be read; give a file that contains only the password")
    })?;
    while password.ends_with(b"\n") || password.ends_with(b"\r") {
        password.pop();
    }
    anyhow::ensure!(!password.is_empty(), "password-file: {file} is empty");
    Ok(password)
}
