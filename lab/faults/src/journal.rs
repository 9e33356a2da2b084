//! A write-ahead journal of the faults that would outlive their injector: stopped processes and
//! iptables rules.
//!
//! If the writer is killed, watchdogs revert the entries at once. They may be killed with it, so the
//! next command also reverts every journal that is no longer locked.

use std::collections::BTreeSet;
use std::fs::{self, File, TryLockError};
use std::io::{self, ErrorKind, Write};
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use anyhow::Context;
use rustix::process::Signal;
use serde::{Deserialize, Serialize};

use crate::partition::NetworkPartition;
use crate::signals::signal;
use crate::watchdog::Watchdog;

static NEXT_JOURNAL: AtomicU64 = AtomicU64::new(0);

/// A change that must be reverted when the fault ends.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) enum JournalEntry {
    /// This process was stopped.
    Stopped(i32),
    /// Traffic from the first address to the second is blocked.
    Cut(IpAddr, IpAddr),
}

impl JournalEntry {
    fn revert_command(&self) -> String {
        match self {
            Self::Stopped(process) => format!("kill -s CONT -- {process}\n"),
            Self::Cut(from, to) => format!("iptables -D INPUT -w -s {from} -d {to} -j DROP\n"),
        }
    }
}

/// The journal of one fault, with one entry per line. Drop it after the entries were reverted.
#[derive(Debug)]
pub(crate) struct FaultJournal {
    path: PathBuf,
    file: File,
    watchdogs: Vec<Watchdog>,
    is_abandoned: bool,
}

impl FaultJournal {
    /// Creates and locks an empty journal in this folder.
    pub fn create(folder: &Path) -> anyhow::Result<Self> {
        let number = NEXT_JOURNAL.fetch_add(1, Relaxed);
        let path = folder.join(format!("{}.{number}", std::process::id()));
        let open = || -> io::Result<File> {
            fs::create_dir_all(folder)?;
            let file = File::options().create(true).append(true).open(&path)?;
            file.lock()?;
            Ok(file)
        };
        let file = open().with_context(|| format!("cannot write {}", path.display()))?;
        Ok(Self {
            path,
            file,
            watchdogs: Vec::new(),
            is_abandoned: false,
        })
    }

    /// Appends entries. Call it before making the changes.
    pub fn add(&mut self, done: &[JournalEntry]) -> anyhow::Result<()> {
        let script: String = done.iter().map(JournalEntry::revert_command).collect();
        self.watchdogs.push(Watchdog::spawn(&script, [""; 0])?);
        let mut lines = String::new();
        for it in done {
            lines += &serde_json::to_string(it)?;
            lines.push('\n');
        }
        let written = self.file.write_all(lines.as_bytes());
        written.with_context(|| format!("cannot write {}", self.path.display()))
    }

    /// Leaves the entries to the next command, because they could not be reverted.
    pub fn abandon(mut self) {
        self.is_abandoned = true;
    }
}

impl Drop for FaultJournal {
    fn drop(&mut self) {
        if !self.is_abandoned {
            // A leftover journal is only reverted again, which is harmless.
            let _ = fs::remove_file(&self.path);
        }
    }
}

/// Reverts the abandoned journals in this folder, and returns messages for the user.
pub fn revert_abandoned(folder: &Path) -> Vec<String> {
    let notes = fs::read_dir(folder).into_iter().flatten().flatten();
    let messages = notes.filter_map(|note| {
        let process = Path::new(&note.file_name()).with_extension("");
        let owner = format!(
            "`quorate chaos run` or `lab run` (process {})",
            process.display()
        );
        match revert_journal(&note.path()) {
            Ok(true) => Some(format!("{owner} was killed: its faults were removed")),
            Ok(false) => None,
            Err(error) => Some(format!(
                "{owner} was killed, and its faults cannot be removed: {error:#}"
            )),
        }
    });
    messages.collect()
}

/// Whether there was something to undo.
fn revert_journal(path: &Path) -> anyhow::Result<bool> {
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
    let mut links = BTreeSet::new();
    // A partly written entry was never applied.
    for done in text
        .lines()
        .filter_map(|line| serde_json::from_str(line).ok())
    {
        match done {
            // If the PID was reused, SIGCONT is harmless.
            JournalEntry::Stopped(process) => {
                let _ = signal(process, Signal::CONT);
            }
            JournalEntry::Cut(from, to) => {
                links.insert((from, to));
            }
        }
    }
    NetworkPartition::leftover(links)?.heal()?;
    match fs::remove_file(path) {
        // Another process reverted it while this one was opening it.
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
        removed => Ok(removed.map(|()| true)?),
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;
    use std::time::{Duration, Instant};

    use super::*;
    use crate::signals::is_stopped;

    #[test]
    fn abandoned_faults_are_reverted_and_active_ones_are_not() {
        let folder = tempfile::tempdir().unwrap();
        let faults = folder.path().join("faults");
        assert_eq!(revert_abandoned(&faults), [""; 0], "no fault was injected");
        let mut process = Command::new("sleep").arg("60").spawn().unwrap();
        let number = i32::try_from(process.id()).unwrap();

        let mut note = FaultJournal::create(&faults).unwrap();
        assert_eq!(revert_abandoned(&faults), [""; 0]);
        note.add(&[JournalEntry::Stopped(number)]).unwrap();
        signal(number, Signal::STOP).unwrap();
        while !is_stopped(number) {
            std::thread::yield_now();
        }
        assert_eq!(
            revert_abandoned(&faults),
            [""; 0],
            "the writer still holds the lock"
        );
        assert!(is_stopped(number));

        // Releases the lock, as process exit does.
        note.abandon();
        let (mut messages, dropped) = (revert_abandoned(&faults), Instant::now());
        // A child forked by another test also holds the file until it execs.
        while messages.is_empty() && dropped.elapsed() < Duration::from_secs(10) {
            messages = revert_abandoned(&faults);
        }
        assert!(
            messages.len() == 1 && messages[0].ends_with("removed"),
            "{messages:?}"
        );
        assert!(!is_stopped(number));
        assert_eq!(revert_abandoned(&faults), [""; 0], "it is reported once");
        process.kill().unwrap();
        process.wait().unwrap();
    }
}
