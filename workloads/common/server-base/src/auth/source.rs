//! Reads passwords and tokens from a mounted Secret.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use super::credentials::DEFAULT_USER;

pub(super) const POLL_INTERVAL: Duration =
    Duration::from_millis(if cfg!(test) { 10 } else { 1000 });
const MIN_TOKEN_BYTES: usize = 16;

/// Passwords or tokens by principal. None is empty.
pub(super) type Secrets = BTreeMap<String, Vec<u8>>;

/// The location and layout of a Secret.
pub(super) enum Source {
    /// A file with the default user's password.
    Password(PathBuf),
    /// A directory with a password file per user.
    Users(PathBuf),
    /// A directory with a token file per principal, and a filter for their names.
    Tokens(PathBuf, fn(&str) -> bool),
}

impl Source {
    /// Reads the usable secrets, and describes an unusable one. Blocks.
    pub fn read(&self) -> Result<(Secrets, Option<String>)> {
        match self {
            Self::Password(path) => {
                let file = path.display();
                let password = read_file(path).with_context(|| {
                    format!("password-file: {file} cannot be read; give a file that contains only the password")
                })?;
                ensure!(!password.is_empty(), "password-file: {file} is empty");
                Ok(([(DEFAULT_USER.into(), password)].into(), None))
            }
            Self::Users(dir) => {
                let mut users = read_dir(dir, |_| true)
                    .with_context(|| format!("users-dir: {} cannot be read", dir.display()))?;
                // An empty password disables its user.
                users.retain(|_, password| !password.is_empty());
                Ok((users, None))
            }
            Self::Tokens(dir, is_token) => read_dir(dir, *is_token)
                .map(usable_tokens)
                .with_context(|| format!("cannot read the tokens in {}", dir.display())),
        }
    }
}

/// A token that two files share belongs to neither.
fn usable_tokens(files: Secrets) -> (Secrets, Option<String>) {
    let (mut tokens, mut problem) = (Secrets::new(), None);
    for (name, token) in &files {
        let token = token.trim_ascii();
        let holders = files.values().filter(|other| other.trim_ascii() == token);
        if token.len() >= MIN_TOKEN_BYTES && holders.count() == 1 {
            tokens.insert(name.clone(), token.into());
        } else {
            problem = Some(format!(
                "the token {name} is refused: it must be unique, and have at least {MIN_TOKEN_BYTES} characters"
            ));
        }
    }
    (tokens, problem)
}

fn read_dir(dir: &Path, is_wanted: fn(&str) -> bool) -> io::Result<Secrets> {
    let mut files = Secrets::new();
    for entry in std::fs::read_dir(dir)? {
        let name = entry?.file_name().to_string_lossy().into_owned();
        // The kubelet keeps its own entries in a mounted Secret.
        if !name.starts_with('.') && is_wanted(&name) {
            let secret = read_file(&dir.join(&name))?;
            files.insert(name, secret);
        }
    }
    Ok(files)
}

/// Reads a file without its trailing newlines.
fn read_file(path: &Path) -> io::Result<Vec<u8>> {
    let mut secret = std::fs::read(path)?;
    while secret.pop_if(|last| b"\r\n".contains(last)).is_some() {}
    Ok(secret)
}
