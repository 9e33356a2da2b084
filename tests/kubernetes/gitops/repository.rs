//! Test fixture: a local git repository.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Result, ensure};

use crate::cluster::run;

/// A git repository with a copy of an example.
pub struct Repository(pub PathBuf);

impl Repository {
    pub fn create(example: &str, folder: PathBuf) -> Result<Self> {
        let mut copy = Command::new("cp");
        copy.args(["-r", example]).arg(&folder);
        run(copy)?;
        let repository = Self(folder);
        repository.git(&["init", "--initial-branch=main"])?;
        repository.git(&["config", "user.name", "Test"])?;
        repository.git(&["config", "user.email", "test@example.com"])?;
        repository.commit("Add the shop")?;
        Ok(repository)
    }

    pub fn git(&self, arguments: &[&str]) -> Result<String> {
        let mut git = Command::new("git");
        git.current_dir(&self.0)
            .env("GIT_CONFIG_GLOBAL", "/dev/null")
            .args(arguments);
        run(git)
    }

    pub fn head(&self) -> Result<String> {
        Ok(self.git(&["rev-parse", "HEAD"])?.trim().to_owned())
    }

    pub fn replace(&self, file: &str, old: &str, new: &str) -> Result<()> {
        let text = fs::read_to_string(self.0.join(file))?;
        ensure!(text.contains(old), "{file} lacks {old}");
        Ok(fs::write(self.0.join(file), text.replace(old, new))?)
    }

    pub fn commit(&self, message: &str) -> Result<()> {
        self.git(&["add", "."])?;
        self.git(&["commit", "-m", message]).map(drop)
    }
}
