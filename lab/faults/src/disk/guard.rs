//! Injects a disk fault into a mounted file system.

use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;

use super::fault::{CONTROL_FILE, DiskFault, END_FAULT};
use super::mount::FaultFs;
use super::shared::{OpenHandle, Shared};

/// Keeps a fault active until dropped.
#[derive(Debug)]
pub struct DiskFaultGuard(Control);

#[derive(Debug)]
enum Control {
    File(File),
    Handle(Arc<Shared>, u64),
}

impl DiskFaultGuard {
    /// Injects a fault into the file system that another process has mounted at `mounted`.
    ///
    /// # Errors
    /// Nothing is mounted there (`NotFound`), or the fault is invalid.
    pub fn inject(mounted: &Path, fault: &DiskFault) -> io::Result<Self> {
        let mut file = File::options()
            .read(true)
            .write(true)
            .open(mounted.join(CONTROL_FILE))?;
        file.write_all(&serde_json::to_vec(fault)?)?;
        Ok(Self(Control::File(file)))
    }

    /// Injects a fault into a file system of this process. It opens no file there: a killed process
    /// would wait forever for its own threads to close it.
    pub fn inject_own(mounted: &FaultFs, fault: DiskFault) -> io::Result<Self> {
        let handle = mounted
            .shared
            .insert_handle(OpenHandle::Control(Vec::new(), 0));
        mounted.shared.add_fault(handle, fault)?;
        Ok(Self(Control::Handle(Arc::clone(&mounted.shared), handle)))
    }

    /// The number of operations affected so far. Zero under an older `up`, which does not count.
    pub fn hits(&self) -> u64 {
        match &self.0 {
            Control::File(file) => {
                let mut count = [0; 8];
                file.read_exact_at(&mut count, 0)
                    .map_or(0, |()| u64::from_be_bytes(count))
            }
            Control::Handle(shared, handle) => shared.hits(*handle),
        }
    }
}

impl Drop for DiskFaultGuard {
    fn drop(&mut self) {
        match &mut self.0 {
            // If this fails, closing the file ends the fault.
            Control::File(file) => drop(file.write_all(END_FAULT)),
            Control::Handle(shared, handle) => shared.close(*handle),
        }
    }
}
