//! The delays and errors that the fault-injecting FUSE file system can apply, and the control file through which another process
//! requests them.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Result, ensure};
use quorate_lab_plan::FaultAction;
use rustix::io::Errno;
use serde::{Deserialize, Serialize};

/// A hidden file in the mount's root. A fault written to it lasts until the file is closed, even if the writer is killed.
/// A read returns the number of affected operations, as a big-endian `u64`.
pub(super) const CONTROL_FILE: &str = ".fault";
/// Written to the control file to end its fault at once: `close` does not wait for the release.
pub(super) const END_FAULT: &[u8] = b"\n";

/// The operations that a fault can affect.
const METHODS: [&str; 13] = [
    "create",
    "fallocate",
    "fsync",
    "fsyncdir",
    "link",
    "mkdir",
    "open",
    "read",
    "rename",
    "rmdir",
    "setattr",
    "unlink",
    "write",
];
/// The effect of a full disk. `statfs` does not fail with it, but reports no free space.
pub(super) const NO_SPACE: FaultEffect = FaultEffect::Fails(Errno::NOSPC.raw_os_error());

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskFault {
    /// The affected folders, relative to the mount point.
    pub folders: Vec<PathBuf>,
    /// The affected operations, by their Chaos Mesh names (`write`, `fsync`). Empty means all.
    pub methods: Vec<String>,
    /// What happens to those operations.
    pub symptom: FaultEffect,
}

/// The effect of a fault on an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum FaultEffect {
    /// The operation is delayed by this long.
    Slow(Duration),
    /// The operation fails with this errno, such as 5 for `EIO`.
    Fails(i32),
}

impl DiskFault {
    /// A slow, failing or full disk for these folders.
    pub fn new(action: &FaultAction, folders: Vec<PathBuf>) -> Self {
        let (methods, symptom) = match action {
            FaultAction::DiskSlow { delay, methods } => {
                (methods.clone(), FaultEffect::Slow(*delay))
            }
            FaultAction::DiskError { errno, methods } => {
                (methods.clone(), FaultEffect::Fails(*errno))
            }
            FaultAction::DiskFull => {
                let methods = ["create", "fallocate", "mkdir", "statfs", "write"];
                (methods.map(str::to_owned).into(), NO_SPACE)
            }
            other => unreachable!("{} is no fault of the file system", other.name()),
        };
        Self {
            folders,
            methods,
            symptom,
        }
    }

    /// Refuses operations that the file system does not intercept.
    pub fn check_methods(&self) -> Result<()> {
        for method in self
            .methods
            .iter()
            .filter(|it| *it != "statfs" || self.symptom != NO_SPACE)
        {
            ensure!(
                METHODS.contains(&method.as_str()),
                "unknown method {method:?}; the methods are {}",
                METHODS.join(", ")
            );
        }
        Ok(())
    }

    /// Whether the fault affects this operation on this path.
    pub(super) fn applies_to(&self, path: &Path, method: &str) -> bool {
        let mut folders = self.folders.iter();
        let is_named = self.methods.is_empty() || self.methods.iter().any(|name| name == method);
        let is_possible = method != "statfs" || self.symptom == NO_SPACE;
        is_named && is_possible && folders.any(|folder| path.starts_with(folder))
    }
}
