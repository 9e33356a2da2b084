//! State shared by the threads of the fault-injecting FUSE file system: open handles and active faults.

use std::collections::HashMap;
use std::ffi::OsString;
use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;

use fuser::FileType;
use rustix::io::Errno;

use super::fault::{DiskFault, FaultEffect};
use super::layer::Layer;
use super::nodes::{Node, Nodes};

#[derive(Debug)]
pub(super) enum OpenHandle {
    File(Arc<File>),
    /// A folder's entries at open time, so that removing files during a listing skips none.
    Folder(Arc<Vec<(u64, FileType, OsString)>>),
    /// The control file, with the faults written through this handle and their number of hits.
    Control(Vec<DiskFault>, u64),
}

#[derive(Debug)]
pub(super) struct Shared {
    pub nodes: Nodes,
    pub layer: Arc<dyn Layer>,
    open: Mutex<HandleTable>,
}

#[derive(Debug, Default)]
struct HandleTable {
    all: HashMap<u64, OpenHandle>,
    last: u64,
    /// The number of active faults. While it is 0, matching is skipped.
    active_faults: usize,
}

impl Shared {
    pub fn new(folder: &Path, layer: Arc<dyn Layer>) -> io::Result<Self> {
        Ok(Self {
            nodes: Nodes::new(folder)?,
            layer,
            open: Mutex::default(),
        })
    }

    fn opened(&self) -> MutexGuard<'_, HandleTable> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Stores a handle and returns its number.
    pub fn insert_handle(&self, open: OpenHandle) -> u64 {
        let mut opened = self.opened();
        opened.last += 1;
        let number = opened.last;
        opened.all.insert(number, open);
        number
    }

    pub fn close(&self, number: u64) {
        let mut opened = self.opened();
        if let Some(OpenHandle::Control(faults, _)) = opened.all.remove(&number) {
            opened.active_faults -= faults.len();
        }
    }

    pub fn file(&self, number: u64) -> io::Result<Arc<File>> {
        match self.opened().all.get(&number) {
            Some(OpenHandle::File(file)) => Ok(Arc::clone(file)),
            _ => Err(Errno::BADF.into()),
        }
    }

    pub fn folder(&self, number: u64) -> io::Result<Arc<Vec<(u64, FileType, OsString)>>> {
        match self.opened().all.get(&number) {
            Some(OpenHandle::Folder(entries)) => Ok(Arc::clone(entries)),
            _ => Err(Errno::BADF.into()),
        }
    }

    /// Activates a fault until its control handle is closed.
    pub fn add_fault(&self, number: u64, fault: DiskFault) -> io::Result<()> {
        let mut opened = self.opened();
        let Some(OpenHandle::Control(faults, _)) = opened.all.get_mut(&number) else {
            return Err(Errno::BADF.into());
        };
        faults.push(fault);
        opened.active_faults += 1;
        Ok(())
    }

    /// The number of operations that a control handle's faults have affected.
    pub fn hits(&self, number: u64) -> u64 {
        match self.opened().all.get(&number) {
            Some(OpenHandle::Control(_, hits)) => *hits,
            _ => 0,
        }
    }

    /// Counts an operation against the fault that affects it. Of overlapping faults, an error wins
    /// over a delay, and a longer delay over a shorter one.
    pub fn effect(&self, path: &Path, method: &str) -> Option<FaultEffect> {
        let mut opened = self.opened();
        if opened.active_faults == 0 {
            return None;
        }
        let effects = opened.all.values_mut().filter_map(|open| {
            let OpenHandle::Control(faults, hits) = open else {
                return None;
            };
            let fault = faults.iter().find(|fault| fault.applies_to(path, method))?;
            Some((fault.symptom, hits))
        });
        let (effect, hits) = effects.max_by_key(|(effect, _)| *effect)?;
        *hits += 1;
        Some(effect)
    }

    /// Runs an operation on an inode, subject to the active faults. A delayed operation gets its own thread, so that it blocks
    /// no others.
    pub fn run_with_faults(
        self: &Arc<Self>,
        number: u64,
        method: &str,
        act: impl FnOnce(io::Result<(&Self, &Node)>) + Send + 'static,
    ) {
        let node = match self.nodes.get(number) {
            Ok(node) => node,
            Err(error) => return act(Err(error)),
        };
        let injected = self.effect(&node.path, method);
        match injected.or_else(|| self.layer.effect(&node.path, method)) {
            None => act(Ok((self, &node))),
            Some(FaultEffect::Fails(error)) => act(Err(io::Error::from_raw_os_error(error))),
            Some(FaultEffect::Slow(time)) => {
                let shared = Arc::clone(self);
                thread::spawn(move || {
                    thread::sleep(time);
                    shared.layer.after_delay(&node.path);
                    act(Ok((&shared, &node)));
                });
            }
        }
    }
}
