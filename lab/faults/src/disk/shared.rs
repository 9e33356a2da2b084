//! State shared by the FUSE threads: open handles and active faults.

use std::collections::HashMap;
use std::ffi::OsString;
use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;

use fuser::FileType;
use rustix::io::Errno;

use super::ail::{Ail, Symptom};
use super::nodes::Nodes;

/// An open handle.
#[derive(Debug)]
pub(super) enum Open {
    File(Arc<File>),
    /// A folder's entries at open time, so that removing files during a listing skips none.
    Folder(Arc<Vec<(u64, FileType, OsString)>>),
    /// The control file, with the faults written through this handle.
    Ails(Vec<Ail>),
}

#[derive(Debug)]
pub(super) struct Shared {
    pub nodes: Nodes,
    open: Mutex<Opened>,
}

#[derive(Debug, Default)]
struct Opened {
    all: HashMap<u64, Open>,
    last: u64,
    /// The number of active faults. While it is 0, matching is skipped.
    ailing: usize,
}

impl Shared {
    pub fn new(folder: &Path) -> io::Result<Self> {
        Ok(Self {
            nodes: Nodes::new(folder)?,
            open: Mutex::default(),
        })
    }

    fn opened(&self) -> MutexGuard<'_, Opened> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Stores a handle and returns its number.
    pub fn keep(&self, open: Open) -> u64 {
        let mut opened = self.opened();
        opened.last += 1;
        let number = opened.last;
        opened.all.insert(number, open);
        number
    }

    pub fn close(&self, number: u64) {
        let mut opened = self.opened();
        if let Some(Open::Ails(ails)) = opened.all.remove(&number) {
            opened.ailing -= ails.len();
        }
    }

    pub fn file(&self, number: u64) -> io::Result<Arc<File>> {
        match self.opened().all.get(&number) {
            Some(Open::File(file)) => Ok(Arc::clone(file)),
            _ => Err(Errno::BADF.into()),
        }
    }

    pub fn folder(&self, number: u64) -> io::Result<Arc<Vec<(u64, FileType, OsString)>>> {
        match self.opened().all.get(&number) {
            Some(Open::Folder(entries)) => Ok(Arc::clone(entries)),
            _ => Err(Errno::BADF.into()),
        }
    }

    /// Activates a fault until its control handle is closed.
    pub fn ail(&self, number: u64, text: &[u8]) -> io::Result<()> {
        let ail = serde_json::from_slice(text)?;
        let mut opened = self.opened();
        let Some(Open::Ails(ails)) = opened.all.get_mut(&number) else {
            return Err(Errno::BADF.into());
        };
        ails.push(ail);
        opened.ailing += 1;
        Ok(())
    }

    fn symptom(&self, number: u64, method: &str) -> Option<Symptom> {
        let opened = self.opened();
        if opened.ailing == 0 {
            return None;
        }
        let node = self.nodes.get(number).ok()?;
        let ails = opened.all.values().filter_map(|open| match open {
            Open::Ails(ails) => Some(ails),
            _ => None,
        });
        let mut ails = ails.flatten();
        let ail = ails.find(|ail| ail.concerns(&node.path, method));
        ail.map(|ail| ail.symptom)
    }

    /// Runs an operation on an inode, subject to the active faults. A delayed operation gets its own thread, so that it blocks
    /// no others.
    pub fn act(
        self: &Arc<Self>,
        number: u64,
        method: &str,
        act: impl FnOnce(io::Result<&Self>) + Send + 'static,
    ) {
        match self.symptom(number, method) {
            None => act(Ok(self)),
            Some(Symptom::Fails(error)) => act(Err(io::Error::from_raw_os_error(error))),
            Some(Symptom::Slow(time)) => {
                let shared = Arc::clone(self);
                thread::spawn(move || {
                    thread::sleep(time);
                    act(Ok(&shared));
                });
            }
        }
    }
}
