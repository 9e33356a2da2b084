//! The soak steps that have passed for a commit, one `PART/STEP SECONDS` line each.

use std::collections::BTreeMap;
use std::path::PathBuf;

use anyhow::{Context, Result};

/// The steps that have passed, and how many seconds each took.
#[derive(Debug, Default)]
pub struct Passed {
    /// `None` with uncommitted changes, for which nothing is recorded.
    file: Option<PathBuf>,
    steps: BTreeMap<String, u64>,
}

impl Passed {
    /// Reads what has passed for a commit.
    pub fn read(commit: Option<&str>) -> Result<Self> {
        let Some(commit) = commit else {
            return Ok(Self::default());
        };
        let file = folder()?.join(commit);
        let text = std::fs::read_to_string(&file).unwrap_or_default();
        let steps = parse(&text);
        Ok(Self {
            file: Some(file),
            steps,
        })
    }

    /// The duration in seconds of a step that has passed.
    pub fn seconds(&self, step: &str) -> Option<u64> {
        self.steps.get(step).copied()
    }

    /// Records that a step has passed.
    pub fn add(&mut self, step: &str, seconds: u64) -> Result<()> {
        self.steps.insert(step.to_owned(), seconds);
        let Some(file) = &self.file else {
            return Ok(());
        };
        let lines = self
            .steps
            .iter()
            .map(|(step, took)| format!("{step} {took}\n"));
        std::fs::create_dir_all(file.parent().context("no parent folder")?)?;
        std::fs::write(file, lines.collect::<String>())
            .with_context(|| format!("cannot write {}", file.display()))
    }
}

fn parse(text: &str) -> BTreeMap<String, u64> {
    let line = |line: &str| {
        let (step, seconds) = line.split_once(' ')?;
        Some((step.to_owned(), seconds.parse().ok()?))
    };
    text.lines().filter_map(line).collect()
}

fn folder() -> Result<PathBuf> {
    let cache = match std::env::var_os("XDG_CACHE_HOME") {
        Some(cache) => PathBuf::from(cache),
        None => PathBuf::from(std::env::var_os("HOME").context("HOME is not set")?).join(".cache"),
    };
    Ok(cache.join("quorate/soak"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passed_steps_are_saved_for_the_next_run() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("soak/commit");
        let mut passed = Passed {
            file: Some(file.clone()),
            ..Passed::default()
        };
        passed.add("lab/plans", 7).unwrap();
        passed.add("lab/demos", 300).unwrap();
        let read = parse(&std::fs::read_to_string(file).unwrap());
        assert_eq!(read, passed.steps);
        assert_eq!(passed.seconds("lab/plans"), Some(7));
    }
}
