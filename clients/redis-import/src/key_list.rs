//! Names keys by reason: the first few in messages, and all of them in a file.

use std::collections::BTreeMap;
use std::io::{BufWriter, Write};

use anyhow::{Context, Result};
use tempfile::NamedTempFile;

use crate::progress::{Reporter, full_key_name};

/// For each reason.
const MAX_PRINTED_NAMES: usize = 10;
const FAILURE: &str = "cannot store a list of keys in TMPDIR";

#[derive(Default)]
struct Names {
    count: u64,
    first: Vec<String>,
}

pub(crate) struct KeyList {
    heading: &'static str,
    by_reason: BTreeMap<String, Names>,
    /// A line for each name. It is kept only if the user has been given its path.
    file: Option<BufWriter<NamedTempFile>>,
}

impl KeyList {
    pub fn new(heading: &'static str) -> Self {
        Self {
            heading,
            by_reason: BTreeMap::new(),
            file: None,
        }
    }

    pub fn add_key(&mut self, reason: &str, database: u64, key: &[u8]) -> Result<()> {
        self.add(reason, full_key_name(database, key))
    }

    pub fn add(&mut self, reason: &str, name: String) -> Result<()> {
        let names = self.by_reason.entry(reason.into()).or_default();
        if names.first.contains(&name) {
            return Ok(());
        }
        let file = match &mut self.file {
            Some(file) => file,
            none => {
                let file = NamedTempFile::with_prefix("quorate-keys-").context(FAILURE)?;
                none.insert(BufWriter::new(file))
            }
        };
        writeln!(file, "{reason}: {name}").context(FAILURE)?;
        names.count += 1;
        if names.first.len() < MAX_PRINTED_NAMES {
            names.first.push(name);
        }
        Ok(())
    }

    pub fn reasons(&self) -> usize {
        self.by_reason.len()
    }

    pub fn count(&self) -> u64 {
        self.by_reason.values().map(|it| it.count).sum()
    }

    pub fn print(&mut self, reporter: Reporter) -> Result<()> {
        self.lines()?.iter().for_each(|line| reporter.say(line));
        Ok(())
    }

    pub fn lines(&mut self) -> Result<Vec<String>> {
        let mut lines = Vec::new();
        let mut is_complete = true;
        for (reason, Names { count, first }) in &self.by_reason {
            lines.push(format!("{}: {reason} ({count})", self.heading));
            lines.extend(first.iter().map(|name| format!("  {name}")));
            is_complete &= *count == first.len() as u64;
        }
        if !is_complete && let Some(file) = &mut self.file {
            file.flush().context(FAILURE)?;
            file.get_mut().disable_cleanup(true);
            let path = file.get_ref().path();
            lines.push(format!("the whole list is in {}", path.display()));
        }
        Ok(lines)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_names_that_are_not_printed_are_in_a_file_that_stays() {
        let mut list = KeyList::new("different");
        for number in 0..25 {
            list.add_key("value", number, &[b'k'; 200]).unwrap();
        }
        let lines = list.lines().unwrap();
        drop(list);
        assert_eq!(lines[0], "different: value (25)");
        let path = lines[11].strip_prefix("the whole list is in ").unwrap();
        let text = std::fs::read_to_string(path).unwrap();
        std::fs::remove_file(path).unwrap();
        assert_eq!(text.lines().count(), 25);
        assert!(text.ends_with(&format!("\"{}\" in database 24\n", "k".repeat(200))));
    }
}
