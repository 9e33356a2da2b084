//! Unclean shutdown detection. Written data survives a process crash, but unsynced data does not survive a power loss. After one,
//! a corrupt log tail looks like a torn write, and the broker cannot tell what was acknowledged. It then registers its replicas
//! as unverified: see `cluster`.

use std::path::Path;

use quorate_store::{Disk, LogError};

use crate::document;

const FILE: &str = "life";

quorate_kafka::message! {
    /// The `life` file, which describes the last process that used this disk.
    struct Noted {
        /// The boot id of its machine.
        machine: u128,
        /// Whether it shut down cleanly, with all logs synced and checkpointed.
        has_ended: bool,
    }
}

/// Tracks whether this process may have lost log tails.
#[derive(Debug)]
pub struct Life {
    machine: u128,
    /// Whether the file describes this process. False until an unclean shutdown has been reported.
    is_noted: bool,
    /// Whether the logs may have lost their tails.
    pub is_doubtful: bool,
}

impl Life {
    /// Reads the marker at startup. After a power loss the file stays unchanged until the controller knows, so that the next
    /// process detects it too.
    pub fn begin(disk: &Disk, machine: u128) -> Result<Self, LogError> {
        // A missing or unreadable file counts as a power loss.
        let before = document::read::<Noted>(&**disk, Path::new(FILE));
        let before = before.ok().flatten().unwrap_or_default();
        let is_sure = before.has_ended || before.machine == machine;
        let new = Noted {
            machine,
            has_ended: false,
        };
        if is_sure && before != new {
            document::write(&**disk, Path::new(FILE), &new)?;
        }
        Ok(Self {
            machine,
            is_noted: is_sure,
            is_doubtful: !is_sure,
        })
    }

    /// Records that the broker has registered, which reports any power loss.
    pub fn told(&mut self, disk: &Disk) {
        self.is_noted = self.is_noted || self.note(disk, false).is_ok();
    }

    /// Records a clean shutdown, after all logs are closed.
    pub fn end(&self, disk: &Disk) -> Result<(), LogError> {
        match self.is_noted {
            true => self.note(disk, true),
            false => Ok(()),
        }
    }

    fn note(&self, disk: &Disk, has_ended: bool) -> Result<(), LogError> {
        let noted = Noted {
            machine: self.machine,
            has_ended,
        };
        document::write(&**disk, Path::new(FILE), &noted)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use quorate_store::MemFs;

    use super::*;

    #[test]
    fn only_the_loss_of_a_machine_leaves_a_doubt_and_only_who_told_it_is_rid_of_it() {
        let disk: Disk = Arc::new(MemFs::default());
        let begin = |machine| Life::begin(&disk, machine).unwrap();
        assert!(begin(1).is_doubtful, "the previous shutdown is unknown");
        let mut first = begin(1);
        assert!(first.is_doubtful, "it was not reported");
        first.end(&disk).unwrap();
        assert!(begin(1).is_doubtful, "a clean shutdown does not report it");
        first.told(&disk);
        assert!(!begin(1).is_doubtful, "a process crash loses nothing");
        assert!(begin(2).is_doubtful, "a power loss may lose log tails");
        begin(1).end(&disk).unwrap();
        assert!(!begin(2).is_doubtful, "the shutdown was clean");
        assert!(begin(3).is_doubtful);
    }
}
