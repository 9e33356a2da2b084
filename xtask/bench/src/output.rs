//! A benchmark report, printed line by line and optionally saved to a file.

use std::path::Path;

use anyhow::{Context, Result};
use quorate_devtools::say::say;

/// The report so far.
#[derive(Debug, Default)]
pub struct Output(String);

impl Output {
    /// Prints and records a line.
    pub fn line(&mut self, line: &str) -> Result<()> {
        self.0 += line;
        self.0.push('\n');
        say(line)
    }

    /// Writes all of it to a file, if one is given.
    pub fn save(&self, path: Option<&Path>) -> Result<()> {
        path.map_or(Ok(()), |path| {
            std::fs::write(path, &self.0)
                .with_context(|| format!("cannot write {}", path.display()))
        })
    }
}
