//! What a fault does to this machine is noted in the state folder before it is done. Who made the note holds it locked: one that
//! nobody holds was left by a process that was killed, and whoever comes next undoes what stands there.

use std::collections::BTreeSet;
use std::fs::{self, File, TryLockError};
use std::io::{self, ErrorKind, Write};
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use anyhow::Context;
use quorate_faults::{NetworkPartition, signal};
use rustix::process::Signal;
use serde::{Deserialize, Serialize};

/// What is undone when a fault is over.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) enum Done {
    /// This process was stopped.
    Stopped(i32),
    /// Nothing comes from the first address to the second.
    Cut(IpAddr, IpAddr),
}

/// What this process does: a line for each.
#[derive(Debug)]
pub(crate) struct Note {
    path: PathBuf,
    file: File,
}

impl Note {
    /// An empty one, among others in this folder.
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

    /// Before it is done.
    pub fn add(&mut self, done: &[Done]) -> anyhow::Result<()> {
        let mut lines = String::new();
        for it in done {
            lines += &serde_json::to_string(it)?;
            lines.push('\n');
        }
        let written = self.file.write_all(lines.as_bytes());
        written.with_context(|| format!("cannot write {}", self.path.display()))
    }

    /// All of it is undone.
    pub fn end(&self) {
        // One that stays says what is undone once more, which does no harm.
        let _ = fs::remove_file(&self.path);
    }
}

/// Undoes what was left behind in this folder; answers what people should hear of it.
pub(crate) fn undo(folder: &Path) -> Vec<String> {
    let notes = fs::read_dir(folder).into_iter().flatten().flatten();
    let told = notes.filter_map(|note| {
        let process = note.file_name();
        let whose = format!("`quorate chaos run` (process {})", process.display());
        match undo_one(&note.path()) {
            Ok(true) => Some(format!("{whose} was killed: what it had broken is mended")),
            Ok(false) => None,
            Err(error) => Some(format!(
                "{whose} was killed, and what it had broken cannot be mended: {error:#}"
            )),
        }
    });
    told.collect()
}

/// Whether there was something to undo.
fn undo_one(path: &Path) -> anyhow::Result<bool> {
    let file = match File::open(path) {
        // Somebody was quicker.
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(false),
        opened => opened?,
    };
    match file.try_lock() {
        Err(TryLockError::WouldBlock) => return Ok(false),
        locked => locked?,
    }
    let text = io::read_to_string(&file)?;
    if text.is_empty() {
        // It is about to be locked.
        return Ok(false);
    }
    let mut ways = BTreeSet::new();
    // What is written by half was not done.
    for done in text
        .lines()
        .filter_map(|line| serde_json::from_str(line).ok())
    {
        match done {
            // Whoever has its number by now runs anyway.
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
        // Somebody had undone it all while this one opened it.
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
        assert_eq!(undo(&faults), [""; 0], "nothing was ever broken");
        let mut process = Command::new("sleep").arg("60").spawn().unwrap();
        let number = i32::try_from(process.id()).unwrap();

        let mut note = Note::begin(&faults).unwrap();
        assert_eq!(undo(&faults), [""; 0]);
        note.add(&[Done::Stopped(number)]).unwrap();
        signal(number, Signal::STOP).unwrap();
        while !stands_still(&process) {
            std::thread::yield_now();
        }
        assert_eq!(undo(&faults), [""; 0], "whoever did it lives");
        assert!(stands_still(&process));

        // As the end of its process does.
        drop(note);
        let (mut told, dropped) = (undo(&faults), Instant::now());
        // A process that another test starts has the file open, too, until it is its own program.
        while told.is_empty() && dropped.elapsed() < Duration::from_secs(10) {
            told = undo(&faults);
        }
        assert!(told.len() == 1 && told[0].ends_with("mended"), "{told:?}");
        assert!(!stands_still(&process));
        assert_eq!(undo(&faults), [""; 0], "it is told once");
        process.kill().unwrap();
        process.wait().unwrap();
    }
}
