//! Selects the files that are kept when an attempt ends.

use std::collections::BTreeMap;
use std::fs::{self, Metadata};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use glob::{MatchOptions, Pattern};
use quorate_job_queue_formats::files::INPUTS_FOLDER;

use crate::archive::{Entries, walk};

/// The limit on the files of a job that declares no outputs.
pub(crate) const MAX_UNDECLARED_BYTES: u64 = 64 << 20;
const TAR_HEADER_BYTES: u64 = 3 * 512;
const AS_IN_A_SHELL: MatchOptions = MatchOptions {
    case_sensitive: true,
    require_literal_separator: true,
    require_literal_leading_dot: true,
};

/// The files that a job's folder had before the job started.
#[derive(Clone, Debug, Default)]
pub struct Baseline(BTreeMap<PathBuf, Version>);

/// A file's inode, size and modification time.
type Version = (u64, u64, i64, i64);

fn version(metadata: &Metadata) -> Version {
    (
        metadata.ino(),
        metadata.len(),
        metadata.mtime(),
        metadata.mtime_nsec(),
    )
}

impl Baseline {
    pub(crate) fn of(dir: &Path) -> Result<Self> {
        let files = walk(dir, is_visible)?.into_iter();
        Ok(Self(
            files
                .filter_map(|(name, entry)| Some((name, version(&entry.ok()?.metadata))))
                .collect(),
        ))
    }
}

fn is_visible(name: &Path) -> bool {
    name.file_name()
        .is_none_or(|name| !name.as_encoded_bytes().starts_with(b"."))
}

#[derive(Debug, Default)]
pub(crate) struct Selection {
    pub entries: Entries,
    /// Why files were left out.
    pub problems: Vec<String>,
    /// The patterns without a match.
    pub unmatched: Vec<String>,
}

/// Selects what the patterns match, or else the new and changed files.
pub(crate) fn select(
    dir: &Path,
    patterns: Option<&[String]>,
    baseline: &Baseline,
) -> Result<Selection> {
    if patterns.is_some_and(<[_]>::is_empty) {
        return Ok(Selection::default());
    }
    let folder = fs::symlink_metadata(dir).context("cannot read the job's folder")?;
    ensure!(folder.is_dir(), "the job's folder was replaced");
    match patterns {
        Some(patterns) => declared(dir, patterns),
        None if fs::read_dir(dir)?.next().is_none() => Ok(Selection::default()),
        None => changed(dir, baseline),
    }
}

fn declared(dir: &Path, patterns: &[String]) -> Result<Selection> {
    let globs = patterns
        .iter()
        .map(|text| Glob::new(text).with_context(|| format!("the pattern {text:?} is invalid")));
    let globs = globs.collect::<Result<Vec<_>>>()?;
    let mut found = walk(dir, |name| {
        globs.iter().any(|glob| glob.may_match_below(name))
    })?;
    let mut selection = Selection::default();
    for (glob, text) in globs.iter().zip(patterns) {
        if !found.iter().any(|(name, _)| glob.matches(name)) {
            selection.unmatched.push(text.clone());
        }
    }
    found.retain(|(name, _)| globs.iter().any(|glob| glob.matches(name)));
    for (name, entry) in found {
        match entry {
            Ok(entry) => _ = selection.entries.insert(name, entry),
            Err(error) => selection
                .problems
                .push(format!("{name:?} was not kept: {error}")),
        }
    }
    Ok(selection)
}

fn changed(dir: &Path, baseline: &Baseline) -> Result<Selection> {
    let (mut selection, mut files) = (Selection::default(), Vec::new());
    for (name, entry) in walk(dir, is_visible)? {
        match entry {
            Ok(entry)
                if entry.metadata.is_dir()
                    || baseline.0.get(&name) == Some(&version(&entry.metadata)) => {}
            Ok(entry) => files.push((name, entry)),
            Err(error) => selection
                .problems
                .push(format!("{name:?} was not kept: {error}")),
        }
    }
    // Smallest first, so that a large scratch file does not displace the results.
    files.sort_by_key(|(_, entry)| entry.metadata.len());
    let (count, mut bytes) = (files.len(), 0);
    for (name, entry) in files {
        bytes += TAR_HEADER_BYTES + entry.metadata.len();
        if bytes > MAX_UNDECLARED_BYTES {
            let problem = format!(
                "{} of {count} files, such as {name:?}, were not kept: a job without `outputs` keeps {} MiB",
                count - selection.entries.len(),
                MAX_UNDECLARED_BYTES >> 20
            );
            selection.problems.insert(0, problem);
            break;
        }
        selection.entries.insert(name, entry);
    }
    Ok(selection)
}

/// An output pattern. A folder that it matches is taken whole.
struct Glob {
    pattern: Pattern,
    /// The components before the first `**`.
    leading: Vec<Pattern>,
    /// Wildcards skip the outputs of dependencies, which would otherwise pile up along a chain.
    names_inputs: bool,
}

impl Glob {
    fn new(text: &str) -> Result<Self> {
        let mut parts: Vec<_> = text
            .split('/')
            .filter(|part| !["", "."].contains(part))
            .collect();
        if parts.is_empty() {
            parts.push("*");
        }
        let leading = parts.iter().copied().take_while(|part| *part != "**");
        Ok(Self {
            pattern: Pattern::new(&parts.join("/"))?,
            leading: leading.map(Pattern::new).collect::<Result<_, _>>()?,
            names_inputs: parts[0] == INPUTS_FOLDER,
        })
    }

    fn may_match_below(&self, name: &Path) -> bool {
        let mut pairs = self.leading.iter().zip(name);
        (self.names_inputs || !name.starts_with(INPUTS_FOLDER))
            && pairs
                .all(|(pattern, part)| pattern.matches_with(&part.to_string_lossy(), AS_IN_A_SHELL))
    }

    fn matches(&self, name: &Path) -> bool {
        let mut paths = name.ancestors().map(Path::to_string_lossy);
        self.may_match_below(name)
            && paths.any(|path| !path.is_empty() && self.pattern.matches_with(&path, AS_IN_A_SHELL))
    }
}
