//! Tells the failures of the infrastructure from those of the job.

use std::{fmt, io};

use rustix::io::Errno;

/// The context of an error that another attempt may not meet.
#[derive(Debug)]
pub(crate) struct Unavailable;

impl fmt::Display for Unavailable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the file store is unavailable")
    }
}

/// Whether a transfer failed because of the schedulers or their store.
pub fn is_transient(error: &anyhow::Error) -> bool {
    error.is::<Unavailable>()
}

/// Whether the local disk is full, read-only or broken.
pub fn is_disk_error(error: &anyhow::Error) -> bool {
    let causes = error
        .chain()
        .filter_map(|cause| cause.downcast_ref::<io::Error>());
    causes
        .filter_map(Errno::from_io_error)
        .any(|errno| [Errno::NOSPC, Errno::DQUOT, Errno::ROFS, Errno::IO].contains(&errno))
}
