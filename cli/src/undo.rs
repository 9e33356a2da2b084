//! A write-ahead journal of injected faults, in the state folder. Its writer holds a lock on it. An unlocked journal was left
//! by a killed process, and the next command reverts its entries.

use std::collections::BTreeSet;
use std::fs::{self, File, TryLockError};
use std::io::{self, ErrorKind, Write};
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use anyhow::Context;
use quorate_faults::{NetworkPartition, signal};
use rustix::process::Signal;
use serde::{Deserialize, Serialize};

/// A change that must be reverted when the fault ends.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) enum Done {
    /// This process was stopped.
    Stopped(i32),
    /// Traffic from the first address to the second is blocked.
    Cut(IpAddr, IpAddr),
}

/// The journal of this process, with one entry per line.
#[derive(Debug)]
pub(crate) struct Note {
    path: PathBuf,
    file: File,
}

impl Note {
    /// Creates and locks an empty journal in this folder.
    pub fn begin(folder: &Path) -> anyhow::Result<Self> {
        let path = folder.join(std::process::id().to_string());
        let open = || -> io::Result<File> {
            fs::create_dir_all(folder)?;
            let file = File::options().create(true).append(true).open(&path)?;
            file.lock()?;
            Ok(file)
        };
        let file = open().with_context(|| format!("cannot write {}", path.display()))?;
        Ok(Self { path, file })
    }

    /// Appends entries. Call it before making the changes.
    pub fn add(&mut self, done: &[Done]) -> anyhow::Result<()> {
        let mut lines = String::new();
        for it in done {
            lines += &serde_json::to_string(it)?;
            lines.push('\n');
        }
        let written = self.file.write_all(lines.as_bytes());
        written.with_context(|| format!("cannot write {}", self.path.display()))
    }

    /// Deletes the journal after all entries were reverted.
    pub fn end(&self) {
        // A leftover journal is only reverted again, which is harmless.
        let _ = fs::remove_file(&self.path);
    }
}

/// Reverts the abandoned journals in this folder, and returns messages for the user.
pub(crate) fn undo(folder: &Path) -> Vec<String> {
    let notes = fs::read_dir(folder).into_iter().flatten().flatten();
    let told = notes.filter_map(|note| {
        let process = note.file_name();
        let whose = format!("`quorate chaos run` (process {})", process.display());
        match undo_one(&note.path()) {
            Ok(true) => Some(format!("{whose} was killed: its faults were removed")),
            Ok(false) => None,
            Err(error) => Some(format!(
                "{whose} was killed, and its faults cannot be removed: {error:#}"
            )),
        }
    });
    told.collect()
}

/// Whether there was something to undo.
fn undo_one(path: &Path) -> anyhow::Result<bool> {
    let file = match File::open(path) {
        // Another process reverted it first.
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(false),
        opened => opened?,
    };
    match file.try_lock() {
        Err(TryLockError::WouldBlock) => return Ok(false),
        locked => locked?,
    }
    let text = io::read_to_string(&file)?;
    if text.is_empty() {
        // Its writer is about to lock it.
        return Ok(false);
    }
    let mut ways = BTreeSet::new();
    // A partly written entry was never applied.
    for done in text
        .lines()
        .filter_map(|line| serde_json::from_str(line).ok())
    {
        match done {
            // If the PID was reused, SIGCONT is harmless.
            Done::Stopped(process) => {
                let _ = signal(process, Signal::CONT);
            }
            Done::Cut(from, to) => {
                ways.insert((from, to));
            }
        }
    }
    NetworkPartition::leftover(ways)?.heal()?;
    match fs::remove_file(path) {
        // Another process reverted it while this one was opening it.
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
        removed => Ok(removed.map(|()| true)?),
    }
}

#[cfg(test)]
mod tests {
    use std::process::{Child, Command};
    use std::time::{Duration, Instant};

    use super::*;

    fn stands_still(process: &Child) -> bool {
        let stat = fs::read_to_string(format!("/proc/{}/stat", process.id())).unwrap();
        stat.contains(") T ")
    }

    #[test]
    fn what_was_left_behind_is_undone_and_what_is_in_force_is_not() {
        let folder = tempfile::tempdir().unwrap();
        let faults = folder.path().join("faults");
        assert_eq!(undo(&faults), [""; 0], "no fault was injected");
        let mut process = Command::new("sleep").arg("60").spawn().unwrap();
        let number = i32::try_from(process.id()).unwrap();

        let mut note = Note::begin(&faults).unwrap();
        assert_eq!(undo(&faults), [""; 0]);
        note.add(&[Done::Stopped(number)]).unwrap();
        signal(number, Signal::STOP).unwrap();
        while !stands_still(&process) {
            std::thread::yield_now();
        }
        assert_eq!(undo(&faults), [""; 0], "the writer still holds the lock");
        assert!(stands_still(&process));

        // Releases the lock, as process exit does.
        drop(note);
        let (mut told, dropped) = (undo(&faults), Instant::now());
        // A child forked by another test also holds the file until it execs.
        while told.is_empty() && dropped.elapsed() < Duration::from_secs(10) {
            told = undo(&faults);
        }
        assert!(told.len() == 1 && told[0].ends_with("removed"), "{told:?}");
        assert!(!stands_still(&process));
        assert_eq!(undo(&faults), [""; 0], "it is reported once");
        process.kill().unwrap();
        process.wait().unwrap();
    }
}
