//! Lists the workspace's mutants, and writes a copy of the workspace that contains some of them.

use std::path::Path;

use anyhow::{Context, Result};

use super::sites::{Site, sites};
use super::targets::{TARGETS, Target};
use super::weave;
use crate::tool;

/// One mutation of one file.
pub struct Mutant {
    pub name: String,
    pub target: &'static Target,
    file: String,
    site: Site,
}

/// Every mutant of the workspace.
pub fn mutants(root: &Path) -> Result<Vec<Mutant>> {
    let mut mutants = Vec::new();
    for file in files(root)? {
        let Some(target) = Target::of(&file) else {
            continue;
        };
        let source = std::fs::read_to_string(root.join(&file))?;
        for site in sites(&source).with_context(|| format!("cannot parse {file}"))? {
            mutants.push(Mutant {
                name: name(&file, &source, &site),
                target,
                file: file.clone(),
                site,
            });
        }
    }
    Ok(mutants)
}

/// The crates that have a mutant of the sample.
pub fn targets(sample: &[Mutant]) -> Vec<&'static Target> {
    let is_sampled = |target: &&Target| sample.iter().any(|it| it.target.package == target.package);
    TARGETS.iter().filter(is_sampled).collect()
}

/// Copies the workspace to `tree`, with the sample compiled in. A mutant's number is its position in the sample.
pub fn write(root: &Path, tree: &Path, sample: &[Mutant]) -> Result<()> {
    if tree.is_dir() {
        remove_stale(root, tree)?;
    }
    let targets = targets(sample);
    for file in files(root)? {
        let mut content = std::fs::read(root.join(&file))?;
        if sample.iter().any(|mutant| mutant.file == file) {
            let own = sample
                .iter()
                .enumerate()
                .filter(|(_, mutant)| mutant.file == file);
            let sites = own.map(|(number, mutant)| (number, &mutant.site));
            content = weave::weave(str::from_utf8(&content)?, sites.collect()).into_bytes();
        }
        if targets
            .iter()
            .any(|target| file.strip_prefix(target.package) == Some("/src/lib.rs"))
        {
            content = [
                b"#![allow(warnings)]\n",
                &content[..],
                weave::CHOICE.as_bytes(),
            ]
            .concat();
        }
        let path = tree.join(file);
        // Unchanged files are not rewritten, so they are not recompiled.
        if std::fs::read(&path).ok().as_ref() != Some(&content) {
            std::fs::create_dir_all(path.parent().context("no parent folder")?)?;
            std::fs::write(&path, content)?;
        }
    }
    Ok(())
}

/// Removes what an earlier run copied and the workspace no longer has. A renamed module would otherwise exist twice.
fn remove_stale(original: &Path, copy: &Path) -> Result<()> {
    for entry in copy.read_dir()? {
        let entry = entry?;
        let original = original.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            remove_stale(&original, &entry.path())?;
        } else if !original.is_file() {
            std::fs::remove_file(entry.path())?;
        }
    }
    Ok(())
}

/// The existing files that git does not ignore.
fn files(root: &Path) -> Result<Vec<String>> {
    let folder = root.to_str().context("non-UTF-8 path")?;
    let files = tool::run(
        "git",
        &[
            "-C",
            folder,
            "ls-files",
            "-z",
            "--cached",
            "--others",
            "--exclude-standard",
        ],
    )?;
    Ok(files
        .split_terminator('\0')
        .filter(|file| root.join(file).is_file())
        .map(str::to_owned)
        .collect())
}

/// A mutant's name, which is stable while its lines are unchanged.
fn name(file: &str, source: &str, site: &Site) -> String {
    let short = |text: &str| {
        let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
        match text.char_indices().nth(100) {
            Some((end, _)) => format!("{}…", &text[..end]),
            None => text,
        }
    };
    let (was, function) = (short(&source[site.range.clone()]), &site.function);
    match &site.replacement {
        Some(replacement) => format!("{file} {function}: `{was}` -> `{}`", short(replacement)),
        None => format!("{file} {function}: without `{was}`"),
    }
}
