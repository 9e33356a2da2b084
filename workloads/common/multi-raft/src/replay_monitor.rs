//! Names the log entry at which a member keeps dying, for example because it runs out of memory.
//!
//! A killed process cannot report anything. So while a member applies the entries that were in its
//! log when it started, it notes the current one in a file, which the next start reads. Later
//! entries cost nothing, and a clean stop leaves almost none to replay. The file is never synced: it
//! has to outlive the process, but not the machine.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::{Buf, Bytes};
use quorate_multi_raft_core::{GroupId, StateMachine, Task, Txn};
use quorate_raft::Index;
use quorate_store::{Disk, File, StateError};
use quorate_wire::DIED_AT_ENTRY;

const FILE: &str = "replaying";
const NOTE_BYTES: usize = 24;
/// A single death may have had an unrelated cause.
const MIN_REPORTED_DEATHS: u64 = 2;

/// An entry that is being applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Note {
    group: GroupId,
    index: Index,
    /// How many processes in a row have ended while they applied it.
    deaths: u64,
}

/// Wraps the state machine for the tasks that replay the log.
pub(crate) struct ReplayMonitor {
    machine: Arc<dyn StateMachine>,
    disk: Disk,
    /// The last index of each group's log at the start.
    log_ends: BTreeMap<GroupId, Index>,
    /// Where the previous process ended.
    suspect: Option<Note>,
    file: Mutex<Option<Box<dyn File>>>,
}

impl ReplayMonitor {
    /// Takes over the previous process's note. Blocks.
    pub(crate) fn new(
        machine: Arc<dyn StateMachine>,
        disk: Disk,
        log_ends: BTreeMap<GroupId, Index>,
    ) -> Self {
        let suspect = take_note(&disk).unwrap_or_else(|error| {
            tracing::warn!(%error, file = FILE, "the note of the last replay cannot be read");
            None
        });
        Self {
            machine,
            disk,
            log_ends,
            suspect,
            file: Mutex::default(),
        }
    }

    /// Whether the task replays entries. If so, run it with this state machine, and then call
    /// [`Self::finish`].
    pub(crate) fn covers(&self, group: GroupId, task: &Task) -> bool {
        matches!(task, Task::Apply(entries)
            if entries.first().zip(self.log_ends.get(&group)).is_some_and(|(first, end)| first.index <= *end))
    }

    /// Removes the note, once the task's changes are written.
    pub(crate) fn finish(&self) {
        if self.file().take().is_some()
            && let Err(error) = self.disk.remove(Path::new(FILE))
        {
            tracing::warn!(%error, file = FILE, "the note of the replay cannot be removed");
        }
    }

    /// Notes an entry that is about to be applied. Returns a report if it has ended earlier processes.
    fn begin(&self, group: GroupId, index: Index, command: &Bytes) -> Option<String> {
        let deaths = self
            .suspect
            .filter(|it| (it.group, it.index) == (group, index))
            .map_or(0, |it| it.deaths);
        // A full disk must not keep the member from starting, nor flood its log.
        if let Err(error) = self.write([group, index, deaths].map(u64::to_le_bytes).as_flattened())
        {
            tracing::debug!(%error, file = FILE, "the replayed entry cannot be noted");
        }
        (deaths >= MIN_REPORTED_DEATHS).then(|| {
            format!(
                "{DIED_AT_ENTRY} log entry {index} of group {group} ({}, {} bytes, {deaths} attempts); \
                 raise its memory limit until the entry is applied",
                self.machine.operation(command),
                command.len(),
            )
        })
    }

    fn write(&self, note: &[u8]) -> io::Result<()> {
        let mut file = self.file();
        let file = match &mut *file {
            Some(file) => file,
            closed => closed.insert(self.disk.create(Path::new(FILE))?),
        };
        file.write_at(0, note)
    }

    fn file(&self) -> MutexGuard<'_, Option<Box<dyn File>>> {
        self.file.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Reads and removes the note, and counts the death of the process that left it.
fn take_note(disk: &Disk) -> io::Result<Option<Note>> {
    let bytes = match disk.open(Path::new(FILE)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        opened => opened?.read_vec(0, NOTE_BYTES)?,
    };
    disk.remove(Path::new(FILE))?;
    let mut bytes = &bytes[..];
    Ok((bytes.len() == NOTE_BYTES).then(|| Note {
        group: bytes.get_u64_le(),
        index: bytes.get_u64_le(),
        deaths: bytes.get_u64_le().saturating_add(1),
    }))
}

impl StateMachine for ReplayMonitor {
    fn apply(
        &self,
        txn: &mut Txn<'_, '_>,
        index: u64,
        command: Bytes,
    ) -> Result<Bytes, StateError> {
        // Logged at the last moment, because a termination message has only the log's last lines.
        if let Some(report) = self.begin(txn.group(), index, &command) {
            tracing::error!("{report}");
        }
        self.machine.apply(txn, index, command)
    }

    fn required_level(&self, command: &Bytes) -> Result<u32, StateError> {
        self.machine.required_level(command)
    }

    fn min_level(&self) -> u32 {
        self.machine.min_level()
    }

    fn needs_space(&self, command: &Bytes) -> bool {
        self.machine.needs_space(command)
    }

    fn restore_value(&self, key: &[u8], value: Bytes, index: u64) -> Result<Bytes, StateError> {
        self.machine.restore_value(key, value, index)
    }

    fn finish_restore(&self, txn: &mut Txn<'_, '_>, index: u64) -> Result<(), StateError> {
        self.machine.finish_restore(txn, index)
    }

    fn finish_rebuild(&self, txn: &mut Txn<'_, '_>, index: u64) -> Result<(), StateError> {
        self.machine.finish_rebuild(txn, index)
    }
}

impl std::fmt::Debug for ReplayMonitor {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ReplayMonitor")
            .field("suspect", &self.suspect)
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use quorate_store::RealFs;

    use super::*;

    #[derive(Debug)]
    struct Unused;

    impl StateMachine for Unused {
        fn apply(&self, _: &mut Txn<'_, '_>, _: u64, _: Bytes) -> Result<Bytes, StateError> {
            unreachable!()
        }

        fn required_level(&self, _: &Bytes) -> Result<u32, StateError> {
            unreachable!()
        }

        fn min_level(&self) -> u32 {
            quorate_multi_raft_core::FIRST_LEVEL
        }

        fn needs_space(&self, _: &Bytes) -> bool {
            unreachable!()
        }

        fn restore_value(&self, _: &[u8], _: Bytes, _: u64) -> Result<Bytes, StateError> {
            unreachable!()
        }

        fn finish_restore(&self, _: &mut Txn<'_, '_>, _: u64) -> Result<(), StateError> {
            unreachable!()
        }
    }

    #[test]
    fn only_repeated_deaths_at_one_entry_are_reported() {
        let dir = tempfile::tempdir().unwrap();
        let disk: Disk = Arc::new(RealFs::open(dir.path()).unwrap());
        // A process that replays up to an entry.
        let replay = |last| {
            let monitor = ReplayMonitor::new(Arc::new(Unused), disk.clone(), BTreeMap::new());
            let reports = (1..=last).filter_map(|index| monitor.begin(3, index, &"secret".into()));
            (reports.collect::<String>(), monitor)
        };
        for last in [5, 6, 7, 7] {
            assert_eq!(replay(last).0, "");
        }
        let (report, survivor) = replay(7);
        assert!(report.starts_with(DIED_AT_ENTRY));
        assert!(report.contains("entry 7 of group 3 (write, 6 bytes, 2 attempts)"));
        survivor.finish();
        assert_eq!(replay(7).0, "");
    }
}
