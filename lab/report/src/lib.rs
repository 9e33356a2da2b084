//! Reports of a chaos lab run: one self-contained HTML page, a Markdown postmortem and JUnit XML.
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod format;
mod html;
mod junit;
mod postmortem;
mod report;
mod statistics;
#[cfg(test)]
mod tests;

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

pub use report::Run;
pub use statistics::{FaultImpact, Statistics, Summary};

/// Writes `report.html`, `postmortem.md` and `junit.xml`, and returns the path of the first.
pub fn write(run: &Run<'_>, folder: &Path) -> Result<PathBuf> {
    fs::create_dir_all(folder).with_context(|| format!("cannot create {}", folder.display()))?;
    let save = |name: &str, text: String| {
        let path = folder.join(name);
        fs::write(&path, text).with_context(|| format!("cannot write {}", path.display()))?;
        Ok(path)
    };
    let report = report::Report::new(run);
    save("junit.xml", junit::render(&report))?;
    save("postmortem.md", postmortem::render(&report))?;
    save("report.html", html::render(&report)?)
}
