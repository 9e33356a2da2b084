//! Detects that the state folder (data directory) of `quorate up` was moved, copied or restored, and checks its format version.
//!
//! A move keeps the folder's inode; a copy has another. A copy whose original is gone is a restored backup, and opens. A copy
//! beside its original is more often a mistake, so it opens only on request. Its members have the identities of the original's,
//! and must never reach them.

use std::ffi::OsString;
use std::fs;
use std::io;
use std::os::unix::ffi::OsStringExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::state_dir::{Durability, StateDir, StateDirError, io_error, replace_file, replace_json};

/// Version of the folder's layout and file formats.
const FORMAT: u32 = 1;

/// Why a state folder cannot be opened.
#[derive(Debug, thiserror::Error)]
pub enum FolderError {
    /// It is a copy of a folder that still exists.
    #[error("{} is a copy of {}, which still exists; run `quorate up --allow-copy` once to use the copy independently, or name the original with --state-dir", dir.display(), original.display())]
    Copied {
        /// The folder.
        dir: PathBuf,
        /// The folder that it was copied from.
        original: PathBuf,
    },
    /// It was restored over a folder whose members still run.
    #[error("{} was restored from a backup, but members of the folder that it replaced still run and would write to it; stop them first: kill -9 {pids}", dir.display())]
    Replaced {
        /// The folder.
        dir: PathBuf,
        /// The processes, separated by spaces.
        pids: String,
    },
    /// A newer `quorate` wrote it.
    #[error("{} has format {format}, and this `quorate` knows {FORMAT}; use the newer `quorate` that wrote it, or name another \
     folder with --state-dir (nothing was changed)", dir.display())]
    Newer {
        /// The folder.
        dir: PathBuf,
        format: u32,
    },
    /// Members of another folder still write to this path.
    #[error("members of {} still run with paths into {}, the folder's previous location (processes {pids}); run `quorate up \
     --state-dir {0}` to adopt them, or kill them before they write there: kill -9 {pids}", now.display(), dir.display())]
    UsedByMovedMembers {
        /// The folder.
        dir: PathBuf,
        /// Where their own folder is.
        now: PathBuf,
        /// The processes, separated by spaces.
        pids: String,
    },
    /// A file operation failed.
    #[error(transparent)]
    State(#[from] StateDirError),
}

/// The contents of `folder.json`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct FolderRecord {
    format: u32,
    /// The machine ID, if available. The same inode on another machine is another folder.
    machine: Option<String>,
    path: PathBuf,
    device: u64,
    inode: u64,
}

/// Only the format version, because a newer release may have changed the other fields.
#[derive(Deserialize)]
struct Format {
    format: u32,
}

impl FolderRecord {
    fn of(dir: &StateDir) -> Result<Self, StateDirError> {
        let found = fs::metadata(dir.root()).map_err(io_error("cannot look at", dir.root()))?;
        let machine = fs::read_to_string("/etc/machine-id").ok();
        Ok(Self {
            format: FORMAT,
            machine: machine.map(|id| id.trim().to_owned()),
            path: dir.root().to_owned(),
            device: found.dev(),
            inode: found.ino(),
        })
    }

    /// Device numbers can change at a reboot. A folder that has also moved is then indistinguishable from a copy.
    fn is_same_folder(&self, other: &Self) -> bool {
        self.machine == other.machine
            && self.inode == other.inode
            && (self.device == other.device || self.path == other.path)
    }

    /// Whether the folder that wrote this record is still at its path.
    fn is_in_place(&self) -> bool {
        let found = StateDir::existing(&self.path).and_then(|dir| Self::of(&dir));
        found.is_ok_and(|found| self.is_same_folder(&found))
    }
}

/// What happened to a folder since it was last opened.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    /// Nothing, or it is new.
    Unchanged,
    /// It was renamed from this path.
    Moved(PathBuf),
    /// It is a copy of the folder that had this path.
    Restored(PathBuf),
}

/// Checks that the folder may be opened, and records where it is now. The caller holds its lock.
pub(crate) fn verify_and_record(dir: &StateDir, allow_copy: bool) -> Result<Origin, FolderError> {
    let note = dir.identity_file();
    let now = FolderRecord::of(dir)?;
    let text = match fs::read(&note) {
        Ok(text) => Some(text),
        Err(error) if error.kind() == io::ErrorKind::NotFound => None,
        Err(error) => return Err(io_error("cannot read", &note)(error).into()),
    };
    let format = text
        .as_deref()
        .and_then(|text| serde_json::from_slice::<Format>(text).ok());
    if let Some(Format { format }) = format
        && format > FORMAT
    {
        return Err(FolderError::Newer {
            dir: dir.root().to_owned(),
            format,
        });
    }
    // A corrupt or missing record (older releases wrote none) is rewritten.
    let before: Option<FolderRecord> = text
        .as_deref()
        .and_then(|text| serde_json::from_slice(text).ok());
    let origin = match &before {
        Some(before) if !before.is_same_folder(&now) => Origin::Restored(before.path.clone()),
        Some(before) if before.path != now.path => Origin::Moved(before.path.clone()),
        _ => Origin::Unchanged,
    };
    check_foreign_members(dir)?;
    if let Origin::Restored(original) = &origin {
        if !allow_copy && before.as_ref().is_some_and(FolderRecord::is_in_place) {
            return Err(FolderError::Copied {
                dir: dir.root().to_owned(),
                original: original.clone(),
            });
        }
        isolate(dir)?;
    }
    if before.as_ref() != Some(&now) {
        replace_json(&note, &now, Durability::Machine)?;
    }
    Ok(origin)
}

/// Separates a restored folder from the members of its original.
fn isolate(dir: &StateDir) -> Result<(), FolderError> {
    let hosts = dir.hosts_file();
    // No member was started from this copy yet, so any process that uses its path belongs to the folder that it replaced.
    let uses_path = |pid: &u32| {
        process_env_var(*pid, "QUORATE_HOSTS_FILE").is_some_and(|it| it == hosts.as_os_str())
    };
    let pids = processes()?.filter(uses_path).map(|pid| pid.to_string());
    let pids = pids.collect::<Vec<_>>().join(" ");
    if !pids.is_empty() {
        let dir = dir.root().to_owned();
        return Err(FolderError::Replaced { dir, pids });
    }
    // The copied table resolves the pods' names to the original's addresses.
    Ok(replace_file(&hosts, b"", Durability::Machine)?)
}

/// The IDs of all processes.
fn processes() -> Result<impl Iterator<Item = u32>, StateDirError> {
    let entries = fs::read_dir("/proc").map_err(io_error("cannot read", Path::new("/proc")))?;
    Ok(entries.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok()))
}

/// Fails if members of a moved folder still use this path. Their pod locks, which moved with their folder, identify them.
fn check_foreign_members(dir: &StateDir) -> Result<(), FolderError> {
    let hosts = dir.hosts_file();
    let mut found: Vec<(u32, PathBuf)> = Vec::new();
    for pid in processes()? {
        // Skip other users' processes and those that have exited.
        if let Some(folder) = folder_of(pid, &hosts)
            && !is_same_dir(&folder, dir.root())
        {
            found.push((pid, folder));
        }
    }
    let Some((_, now)) = found.first().cloned() else {
        return Ok(());
    };
    let pids: Vec<String> = found.iter().map(|(pid, _)| pid.to_string()).collect();
    Err(FolderError::UsedByMovedMembers {
        dir: dir.root().to_owned(),
        now,
        pids: pids.join(" "),
    })
}

/// The current location of the state folder of a member that was started with this hosts file.
fn folder_of(pid: u32, hosts: &Path) -> Option<PathBuf> {
    process_env_var(pid, "QUORATE_HOSTS_FILE").filter(|file| file == hosts.as_os_str())?;
    let descriptors = fs::read_dir(format!("/proc/{pid}/fd")).ok()?;
    let mut open = descriptors.filter_map(|entry| fs::read_link(entry.ok()?.path()).ok());
    // ROOT/pods/NAMESPACE/NAME/lock
    open.find_map(|path| {
        let root = path.ancestors().nth(4)?;
        (path.ends_with("lock") && path.strip_prefix(root.join("pods")).is_ok())
            .then(|| root.to_owned())
    })
}

/// A variable that a running process was started with.
pub(crate) fn process_env_var(pid: u32, name: &str) -> Option<OsString> {
    let environment = fs::read(format!("/proc/{pid}/environ")).ok()?;
    let mut entries = environment.split(|byte| *byte == 0);
    let value =
        entries.find_map(|entry| entry.strip_prefix(name.as_bytes())?.strip_prefix(b"="))?;
    Some(OsString::from_vec(value.to_vec()))
}

/// Whether two paths refer to the same directory.
pub(crate) fn is_same_dir(one: &Path, other: &Path) -> bool {
    identity(one).is_some_and(|one| identity(other) == Some(one))
}

/// The device and inode of a path.
fn identity(path: &Path) -> Option<(u64, u64)> {
    let found = fs::metadata(path).ok()?;
    Some((found.dev(), found.ino()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn moves_are_detected_and_copies_need_permission() {
        let temp = tempfile::tempdir().unwrap();
        let (first, second) = (temp.path().join("first"), temp.path().join("second"));
        let dir = StateDir::create(&first).unwrap();
        assert_eq!(verify_and_record(&dir, false).unwrap(), Origin::Unchanged);
        assert_eq!(verify_and_record(&dir, false).unwrap(), Origin::Unchanged);

        fs::rename(&first, &second).unwrap();
        let moved = StateDir::create(&second).unwrap();
        assert_eq!(
            verify_and_record(&moved, false).unwrap(),
            Origin::Moved(dir.root().to_owned())
        );
        assert_eq!(verify_and_record(&moved, false).unwrap(), Origin::Unchanged);

        let copy = StateDir::create(&first).unwrap();
        fs::copy(moved.identity_file(), copy.identity_file()).unwrap();
        let message = verify_and_record(&copy, false).unwrap_err().to_string();
        assert!(
            message.contains(&format!("is a copy of {}", moved.root().display())),
            "{message}"
        );
        fs::write(copy.hosts_file(), "127.0.1.1 demo-0\n").unwrap();
        let restored = Origin::Restored(moved.root().to_owned());
        assert_eq!(verify_and_record(&copy, true).unwrap(), restored);
        assert_eq!(fs::read_to_string(copy.hosts_file()).unwrap(), "");
        assert_eq!(verify_and_record(&copy, false).unwrap(), Origin::Unchanged);
    }

    #[test]
    fn the_path_replaces_the_device_number_only_after_a_reboot() {
        let note = |path: &str, device, inode| FolderRecord {
            format: FORMAT,
            machine: None,
            path: path.into(),
            device,
            inode,
        };
        assert!(note("/a", 1, 5).is_same_folder(&note("/b", 1, 5)));
        assert!(note("/a", 1, 5).is_same_folder(&note("/a", 2, 5)));
        assert!(!note("/a", 1, 5).is_same_folder(&note("/b", 2, 5)));
        assert!(!note("/a", 1, 5).is_same_folder(&note("/a", 1, 6)));
    }

    #[test]
    fn a_newer_format_is_named_and_left_alone() {
        let temp = tempfile::tempdir().unwrap();
        let dir = StateDir::create(temp.path()).unwrap();
        let later = r#"{"format": 2, "place": "of another form"}"#;
        fs::write(dir.identity_file(), later).unwrap();
        assert!(matches!(
            verify_and_record(&dir, false),
            Err(FolderError::Newer { format: 2, .. })
        ));
        assert_eq!(fs::read_to_string(dir.identity_file()).unwrap(), later);
        fs::write(dir.identity_file(), "").unwrap();
        assert_eq!(verify_and_record(&dir, false).unwrap(), Origin::Unchanged);
        assert!(verify_and_record(&dir, false).is_ok());
    }
}
