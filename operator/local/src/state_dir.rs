//! The layout of the state folder (data directory) of `quorate up`, and the lock that admits one process at a time.
//!
//! ```text
//! folder.json                  which folder this is, and its format
//! up.lock                      held by the running `up`; names its process
//! control.sock                 where the other commands speak to it
//! hooks.sock                   where members reach the chaos lab, in a folder that it created
//! console.json                 the port and the token of its console
//! subnet                       the /24 of loopback addresses that this folder has
//! hosts                        names of the pods, for the members
//! objects/PLURAL/NAMESPACE/NAME.json
//! pods/NAMESPACE/NAME/         lock, process.json, launch.json and mounted files of a pod
//! volumes/NAMESPACE/CLAIM/     a claim's data
//! logs/NAMESPACE/POD.log
//! logs/NAMESPACE/POD.starts
//! observe/                     what `up --observe` keeps
//! ```

use std::ffi::OsStr;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Seek, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use rustix::fs::{FlockOperation, flock};
use serde::Serialize;

/// A unix socket's path must fit into `sun_path` (108 bytes with its zero).
const MAX_SOCKET_PATH_BYTES: usize = 107;

/// Why a state folder cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum StateDirError {
    /// Another `up` has it.
    #[error("{} is in use: another `quorate up` (process {pid}) supervises it; stop that one, or name another folder with --state-dir", dir.display())]
    InUse {
        /// The folder.
        dir: PathBuf,
        /// The pid from the lock file.
        pid: String,
    },
    /// It moved away while it was in use.
    #[error("{} was moved or replaced, so nothing more is written there; run `quorate up --state-dir` with its new path", .0.display())]
    Moved(PathBuf),
    /// A file operation failed.
    #[error("{what} {}: {source}; check that the folder exists, is yours and has free space, or name another with --state-dir", path.display())]
    Io {
        /// The failed operation.
        what: &'static str,
        /// On which path.
        path: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
    /// The folder's path is too long for a socket in it.
    #[error("{} is too long a path for a socket in it ({MAX_SOCKET_PATH_BYTES} bytes at most); name a shorter folder with --state-dir", .0.display())]
    TooLong(PathBuf),
    /// Neither a home nor a state folder is known.
    #[error("neither XDG_STATE_HOME nor HOME is set; name a folder with --state-dir")]
    NoHome,
}

/// The state folder.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StateDir {
    root: PathBuf,
}

/// The folder by the XDG rules: `$XDG_STATE_HOME/quorate`, else `$HOME/.local/state/quorate`. A relative
/// `XDG_STATE_HOME` is ignored, as the rules demand.
///
/// # Errors
/// When neither variable is of use.
pub fn default_state_dir(
    xdg: Option<&OsStr>,
    home: Option<&OsStr>,
) -> Result<PathBuf, StateDirError> {
    let absolute =
        |value: Option<&OsStr>| value.map(PathBuf::from).filter(|path| path.is_absolute());
    match (absolute(xdg), absolute(home)) {
        (Some(state), _) => Ok(state.join("quorate")),
        (None, Some(home)) => Ok(home.join(".local/state/quorate")),
        (None, None) => Err(StateDirError::NoHome),
    }
}

impl StateDir {
    /// Opens or creates the folder. Its path is canonicalized, so that aliases compare equal.
    ///
    /// # Errors
    /// When it cannot be made, or is too deep for a socket.
    pub fn create(path: &Path) -> Result<Self, StateDirError> {
        make_dir(path)?;
        let root = path
            .canonicalize()
            .map_err(io_error("cannot resolve", path))?;
        Self { root }.checked()
    }

    /// The folder if it exists.
    ///
    /// # Errors
    /// When it does not exist, or is too deep for a socket.
    pub fn existing(path: &Path) -> Result<Self, StateDirError> {
        let root = path.canonicalize().map_err(io_error("cannot open", path))?;
        Self { root }.checked()
    }

    fn checked(self) -> Result<Self, StateDirError> {
        if self.control_socket().as_os_str().len() > MAX_SOCKET_PATH_BYTES {
            return Err(StateDirError::TooLong(self.root));
        }
        Ok(self)
    }

    /// Its canonical path.
    #[must_use]
    pub fn root(&self) -> &Path {
        &self.root
    }

    #[must_use]
    pub fn control_socket(&self) -> PathBuf {
        self.root.join("control.sock")
    }

    /// The chaos lab's socket. While the lab listens, members start with their fault hooks enabled,
    /// and are killed if `up` dies.
    #[must_use]
    pub fn hooks_socket(&self) -> PathBuf {
        self.root.join("hooks.sock")
    }

    /// The members' hosts file.
    #[must_use]
    pub fn hosts_file(&self) -> PathBuf {
        self.root.join("hosts")
    }

    /// The file that records the folder's subnet.
    #[must_use]
    pub fn subnet_file(&self) -> PathBuf {
        self.root.join("subnet")
    }

    /// The file that records the folder's identity and format.
    #[must_use]
    pub fn identity_file(&self) -> PathBuf {
        self.root.join("folder.json")
    }

    /// The folder of the stored objects.
    #[must_use]
    pub fn objects(&self) -> PathBuf {
        self.root.join("objects")
    }

    /// The folder above those of [`StateDir::pod`].
    #[must_use]
    pub fn pods(&self) -> PathBuf {
        self.root.join("pods")
    }

    /// The runtime folder of one pod.
    #[must_use]
    pub fn pod(&self, namespace: &str, name: &str) -> PathBuf {
        self.pods().join(namespace).join(name)
    }

    /// The data of all claims.
    #[must_use]
    pub fn volumes(&self) -> PathBuf {
        self.root.join("volumes")
    }

    /// The data of one claim.
    #[must_use]
    pub fn volume(&self, namespace: &str, claim: &str) -> PathBuf {
        self.volumes().join(namespace).join(claim)
    }

    /// The log of one pod.
    #[must_use]
    pub fn log(&self, namespace: &str, pod: &str) -> PathBuf {
        self.root
            .join("logs")
            .join(namespace)
            .join(format!("{pod}.log"))
    }

    /// The files of `up --observe`.
    #[must_use]
    pub fn observe(&self) -> PathBuf {
        self.root.join("observe")
    }

    /// The file that records the address of the Prometheus of `up --observe`.
    #[must_use]
    pub fn prometheus_address_file(&self) -> PathBuf {
        self.observe().join("address")
    }

    /// The file that records the port and the token of the console of `up`.
    #[must_use]
    pub fn console_file(&self) -> PathBuf {
        self.root.join("console.json")
    }

    /// Records of injected faults.
    #[must_use]
    pub fn faults(&self) -> PathBuf {
        self.root.join("faults")
    }

    /// Locks the folder until the result is dropped or the process exits.
    ///
    /// # Errors
    /// When another process has it.
    pub fn lock(&self) -> Result<UpLock, StateDirError> {
        let path = self.root.join("up.lock");
        let mut file = open_lock(&path)?;
        if flock(&file, FlockOperation::NonBlockingLockExclusive).is_err() {
            let mut pid = String::new();
            let _ = file.read_to_string(&mut pid);
            return Err(StateDirError::InUse {
                dir: self.root.clone(),
                pid: pid.trim().to_owned(),
            });
        }
        let written = file
            .set_len(0)
            .and_then(|()| file.rewind())
            .and_then(|()| writeln!(file, "{}", std::process::id()));
        written.map_err(io_error("cannot write", &path))?;
        Ok(UpLock { _file: file })
    }
}

/// The exclusive lock on a state folder.
#[derive(Debug)]
pub struct UpLock {
    _file: File,
}

/// Opens (or makes) a lock file; its content is left alone.
pub(crate) fn open_lock(path: &Path) -> Result<File, StateDirError> {
    OpenOptions::new()
        .read(true)
        .write(true)
        .create(true)
        .truncate(false)
        .mode(0o600)
        .open(path)
        .map_err(io_error("cannot open", path))
}

/// Creates a directory and its parents, accessible only to the owner because they hold volumes and Secrets.
pub(crate) fn make_dir(path: &Path) -> Result<(), StateDirError> {
    fs::DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(path)
        .map_err(io_error("cannot create", path))
}

/// Like [`make_dir`], but durable across a machine crash.
fn make_durable_dir(path: &Path) -> Result<(), StateDirError> {
    let new: Vec<&Path> = path
        .ancestors()
        .take_while(|folder| !folder.exists())
        .collect();
    make_dir(path)?;
    for above in new.iter().filter_map(|folder| folder.parent()) {
        sync_dir(above).map_err(io_error("cannot sync", above))?;
    }
    Ok(())
}

/// Syncs a directory's entries.
pub(crate) fn sync_dir(folder: &Path) -> io::Result<()> {
    File::open(folder)?.sync_all()
}

/// Whether a replaced file must survive a machine crash or only a process crash.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Durability {
    /// Synced, with its folder: identities and decisions.
    Machine,
    /// Renamed without a sync: state that the next `up` can rediscover.
    Process,
}

/// Replaces a file atomically.
pub(crate) fn replace_file(
    path: &Path,
    content: &[u8],
    durability: Durability,
) -> Result<(), StateDirError> {
    let folder = path.parent().unwrap_or(Path::new("/"));
    match durability {
        Durability::Machine => make_durable_dir(folder)?,
        Durability::Process => make_dir(folder)?,
    }
    let mut name = path.file_name().unwrap_or_default().to_owned();
    name.push(".new");
    let temporary = folder.join(name);
    let write = || -> io::Result<()> {
        let mut file = OpenOptions::new()
            .write(true)
            .create(true)
            .truncate(true)
            .mode(0o600)
            .open(&temporary)?;
        file.write_all(content)?;
        if durability == Durability::Machine {
            file.sync_all()?;
        }
        fs::rename(&temporary, path)?;
        if durability == Durability::Machine {
            sync_dir(folder)?;
        }
        Ok(())
    };
    write().map_err(io_error("cannot write", path))
}

/// [`replace_file`] with a document.
pub(crate) fn replace_json(
    path: &Path,
    document: &impl Serialize,
    durability: Durability,
) -> Result<(), StateDirError> {
    let text = serde_json::to_vec_pretty(document)
        .map_err(|error| io_error("cannot encode", path)(io::Error::other(error)))?;
    replace_file(path, &text, durability)
}

pub(crate) fn io_error(what: &'static str, path: &Path) -> impl FnOnce(io::Error) -> StateDirError {
    let path = path.to_owned();
    move |source| StateDirError::Io { what, path, source }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_follows_the_xdg_rules() {
        let dir = |xdg: Option<&str>, home: Option<&str>| {
            default_state_dir(xdg.map(OsStr::new), home.map(OsStr::new)).ok()
        };
        assert_eq!(dir(Some("/s"), Some("/h")), Some("/s/quorate".into()));
        assert_eq!(
            dir(Some("relative"), Some("/h")),
            Some("/h/.local/state/quorate".into())
        );
        assert_eq!(
            dir(None, Some("/h")),
            Some("/h/.local/state/quorate".into())
        );
        assert_eq!(dir(Some(""), None), None);
    }

    #[test]
    fn a_folder_has_one_up_and_names_it() {
        let temp = tempfile::tempdir().unwrap();
        let dir = StateDir::create(temp.path()).unwrap();
        let held = dir.lock().unwrap();
        let refused = dir.lock().unwrap_err().to_string();
        assert!(
            refused.contains(&std::process::id().to_string()),
            "{refused}"
        );
        drop(held);
        dir.lock().unwrap();
    }

    #[test]
    fn a_socket_needs_a_short_path() {
        let temp = tempfile::tempdir().unwrap();
        let deep = temp.path().join("x".repeat(100));
        assert!(matches!(
            StateDir::create(&deep),
            Err(StateDirError::TooLong(_))
        ));
    }
}
