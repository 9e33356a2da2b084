//! Detects a stale disk, such as a restored volume snapshot. It has the broker's incarnation and may
//! record a clean shutdown, but it lacks what later processes acknowledged.

use std::path::Path;

use quorate_store::Disk;

use crate::document;
use crate::planted::planted;

const FILE: &str = "session";

/// The last session that was registered with this disk.
#[derive(Debug, PartialEq, Eq)]
pub enum LastSession {
    /// The disk is new, or only a release before 0.6.0 has used it.
    Unrecorded,
    Unreadable,
    Recorded(i64),
}

impl LastSession {
    pub fn read(disk: &Disk) -> Self {
        match document::read(&**disk, Path::new(FILE)) {
            Ok(None) => Self::Unrecorded,
            Ok(Some(session)) => Self::Recorded(session),
            Err(_) => Self::Unreadable,
        }
    }

    /// Whether the disk may have missed the writes of the session that the controller knows.
    pub fn may_have_missed(&self, registered: i64) -> bool {
        match self {
            Self::Unrecorded => false,
            Self::Unreadable => true,
            Self::Recorded(session) => *session != registered && !planted!(StaleDiskIsTrusted),
        }
    }

    /// Records a registration. If that fails, the next process has its logs compared needlessly.
    pub fn record(&mut self, disk: &Disk, session: i64) {
        let recorded = Self::Recorded(session);
        if *self != recorded && document::write(&**disk, Path::new(FILE), &session).is_ok() {
            *self = recorded;
        }
    }
}
