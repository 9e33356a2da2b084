//! The output folder of a run.

use std::fs::{self, File};
use std::io::{BufWriter, ErrorKind, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use quorate_history::History;

const DEFAULT_PARENT: &str = "lab-runs";
const LOGS: &str = "logs";

/// It is created before the run, so that a wrong path wastes no time.
pub(super) struct OutputFolder {
    pub path: PathBuf,
    is_new: bool,
}

impl OutputFolder {
    /// A given folder must not hold another run, whose report could be taken for this one's.
    pub fn create(given: Option<&Path>, plan: &str) -> Result<Self> {
        let is_new = given.is_none_or(|path| !path.exists());
        let path = match given {
            Some(path) => path.to_owned(),
            None => numbered(plan).with_context(|| {
                format!("cannot create a folder in ./{DEFAULT_PARENT}; name another with --out")
            })?,
        };
        for name in [LOGS, "history.jsonl", "report.html"] {
            ensure!(
                !path.join(name).exists(),
                "--out: {} already exists; name a new folder",
                path.join(name).display()
            );
        }
        fs::create_dir_all(path.join(LOGS))
            .with_context(|| format!("cannot write to {}", path.display()))?;
        Ok(Self { path, is_new })
    }

    pub fn logs(&self) -> Result<PathBuf> {
        Ok(self.path.join(LOGS).canonicalize()?)
    }

    pub fn has_logs(&self) -> bool {
        fs::read_dir(self.path.join(LOGS)).is_ok_and(|mut entries| entries.next().is_some())
    }

    pub fn write_history(&self, history: &History) -> Result<()> {
        let path = self.path.join("history.jsonl");
        let write = || {
            let mut file = BufWriter::new(File::create(&path)?);
            history.write_jsonl(&mut file)?;
            file.flush()
        };
        write().with_context(|| format!("cannot write {}", path.display()))
    }

    /// Saves a plan that was piped in, so that the run can be repeated. It is not redacted.
    pub fn write_plan(&self, text: &str) -> Result<PathBuf> {
        let path = self.path.join("plan.yaml");
        let file = File::options()
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(&path);
        file.and_then(|mut file| file.write_all(text.as_bytes()))
            .with_context(|| format!("cannot write {}", path.display()))?;
        Ok(path)
    }
}

/// Removes what stayed empty, and the local host's bookkeeping beside the logs.
impl Drop for OutputFolder {
    fn drop(&mut self) {
        let logs = self.path.join(LOGS);
        for entry in fs::read_dir(&logs).into_iter().flatten().flatten() {
            if entry
                .path()
                .extension()
                .is_some_and(|extension| extension == "starts")
            {
                let _ = fs::remove_file(entry.path());
            }
        }
        if fs::remove_dir(logs).is_ok() && self.is_new {
            let _ = fs::remove_dir(&self.path);
        }
    }
}

/// The first free `lab-runs/PLAN-N`. Creation is atomic, so concurrent runs get different folders.
fn numbered(plan: &str) -> std::io::Result<PathBuf> {
    fs::create_dir_all(DEFAULT_PARENT)?;
    let mut number = 1;
    loop {
        let path = Path::new(DEFAULT_PARENT).join(format!("{plan}-{number}"));
        match fs::create_dir(&path) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => number += 1,
            result => return result.map(|()| path),
        }
    }
}
