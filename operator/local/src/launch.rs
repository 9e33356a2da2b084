//! Starts a pod's process at most once, and records it so that a restarted `quorate up` can adopt it.
//!
//! `up` may be killed at any moment, so it cannot reliably record a process that it starts. Instead it re-executes this program
//! as a launcher, which leaves the terminal's session, takes the pod's lock, records its own pid and start time, and then calls
//! `exec` on the member. The pid, start time and lock survive `exec`. The lock is held exactly as long as the member lives, so no
//! second launcher can reach `exec`.

use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions};
use std::io;
use std::net::Ipv4Addr;
use std::os::fd::IntoRawFd;
use std::os::unix::fs::OpenOptionsExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use rustix::fs::{FlockOperation, flock};
use rustix::io::{FdFlags, fcntl_setfd};
use rustix::process::{Signal, set_parent_process_death_signal};
use serde::{Deserialize, Serialize};

use crate::start_time::start_time;
use crate::state_dir::{Durability, io_error, make_dir, open_lock, replace_file, replace_json};

/// The launcher's exit code when another process holds the pod's lock.
pub(crate) const EXIT_LOCKED: i32 = 73;
/// The launcher's exit code when the member could not be started.
pub(crate) const EXIT_NOT_STARTED: i32 = 127;
/// Enables a member's fault hooks, and names the chaos lab's socket.
pub(crate) const FAULT_HOOKS_VARIABLE: &str = "QUORATE_FAULT_HOOKS";

/// The command that the launcher executes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct Launch {
    /// The pod that it is for.
    pub pod_uid: String,
    /// That pod's address.
    pub address: Ipv4Addr,
    /// The binary.
    pub program: PathBuf,
    /// Its arguments.
    pub args: Vec<String>,
    /// Its whole environment.
    pub env: BTreeMap<String, String>,
    /// Whether its process group is killed when it exits, as a container's processes are.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub kill_group: bool,
}

/// The record that the launcher writes about its process.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ProcessRecord {
    /// The process.
    pub pid: u32,
    /// When it started, in clock ticks after boot: with the pid, its identity.
    pub start_time: u64,
    /// The pod that it runs for.
    pub pod_uid: String,
    /// The binary.
    pub program: PathBuf,
    /// Where it was started. Absent in records of older releases.
    #[serde(default)]
    #[serde(rename = "place")]
    pub location: Option<LaunchLocation>,
    /// As in [`Launch`].
    #[serde(default)]
    pub kill_group: bool,
}

/// The directory and address that a process was started with. It keeps using them even if the state folder moves.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LaunchLocation {
    /// The pod's folder, as its path was.
    pub folder: PathBuf,
    /// The pod's address.
    pub address: Ipv4Addr,
}

/// The files of one pod's process.
#[derive(Clone, Debug)]
pub(crate) struct PodFiles {
    folder: PathBuf,
    log: PathBuf,
}

impl PodFiles {
    pub fn new(folder: PathBuf, log: PathBuf) -> Self {
        Self { folder, log }
    }

    pub fn folder(&self) -> &Path {
        &self.folder
    }

    pub fn log(&self) -> &Path {
        &self.log
    }

    fn lock(&self) -> PathBuf {
        self.folder.join("lock")
    }

    fn record(&self) -> PathBuf {
        self.folder.join("process.json")
    }

    /// The file that a fault injector locks to keep the pod down.
    pub fn hold(&self) -> PathBuf {
        self.folder.join("hold")
    }

    /// Whether a fault injector keeps the pod down.
    pub fn is_held(&self) -> bool {
        // Closing alone would not unlock the file while a forked child has it too.
        File::open(self.hold()).is_ok_and(|file| file.try_lock().map(|()| file.unlock()).is_err())
    }

    /// Whether a member or a launcher holds the pod's lock.
    pub fn locked(&self) -> io::Result<bool> {
        let file = match File::open(self.lock()) {
            Ok(file) => file,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
            Err(error) => return Err(error),
        };
        // A shared lock, so that concurrent checks do not disturb each other.
        Ok(flock(&file, FlockOperation::NonBlockingLockShared).is_err())
    }

    /// The record of the last process.
    pub fn read_record(&self) -> Option<ProcessRecord> {
        serde_json::from_slice(&fs::read(self.record()).ok()?).ok()
    }

    /// Forgets the last process.
    pub fn clear_record(&self) {
        let _ = fs::remove_file(self.record());
    }
}

/// Starts the launcher, its output going to the pod's log.
pub(crate) fn spawn(
    launcher: &[PathBuf],
    files: &PodFiles,
    launch: &Launch,
) -> anyhow::Result<Child> {
    replace_json(
        &files.folder.join("launch.json"),
        launch,
        Durability::Process,
    )?;
    if let Some(folder) = files.log.parent() {
        make_dir(folder)?;
    }
    let log = OpenOptions::new()
        .create(true)
        .append(true)
        .mode(0o600)
        .open(&files.log);
    let log = log.map_err(io_error("cannot open", &files.log))?;
    let (program, args) = launcher
        .split_first()
        .ok_or_else(|| anyhow::anyhow!("no launcher is configured"))?;
    let child = Command::new(program)
        .args(args)
        .arg(&files.folder)
        .stdin(Stdio::null())
        .stdout(log.try_clone()?)
        .stderr(log)
        // Out of the terminal's group at once: a Ctrl-C must not reach it before `exec` either.
        .process_group(0)
        .spawn()
        .map_err(io_error("cannot start", program))?;
    Ok(child)
}

/// The launcher: executes the member described in `folder`'s `launch.json`. It returns only on failure, with an exit code and a
/// message.
pub fn exec_member(folder: &Path) -> (i32, String) {
    match prepare(folder) {
        Err(failure) => failure,
        Ok(launch) => {
            let error = Command::new(&launch.program)
                .args(&launch.args)
                .env_clear()
                .envs(&launch.env)
                .exec();
            (
                EXIT_NOT_STARTED,
                format!("cannot start {}: {error}", launch.program.display()),
            )
        }
    }
}

fn prepare(folder: &Path) -> Result<Launch, (i32, String)> {
    let failed = |error: &dyn std::fmt::Display| (EXIT_NOT_STARTED, error.to_string());
    let files = PodFiles::new(folder.to_owned(), PathBuf::new());
    let lock = open_lock(&files.lock()).map_err(|error| failed(&error))?;
    if flock(&lock, FlockOperation::NonBlockingLockExclusive).is_err() {
        return Err((
            EXIT_LOCKED,
            format!(
                "{} is locked: this pod already has a process",
                folder.display()
            ),
        ));
    }
    let description = fs::read(folder.join("launch.json")).map_err(|error| failed(&error))?;
    let launch: Launch = serde_json::from_slice(&description).map_err(|error| failed(&error))?;
    // A session of its own: neither a closed terminal nor the death of `up` sends it a signal. It fails only for the
    // leader of a process group, which is out of the terminal's reach already.
    let _ = rustix::process::setsid();
    let pid = std::process::id();
    let start_time = start_time(pid).map_err(|error| failed(&error))?;
    let record = ProcessRecord {
        pid,
        start_time,
        pod_uid: launch.pod_uid.clone(),
        program: launch.program.clone(),
        kill_group: launch.kill_group,
        location: Some(LaunchLocation {
            folder: folder.to_owned(),
            address: launch.address,
        }),
    };
    replace_json(&files.record(), &record, Durability::Process).map_err(|error| failed(&error))?;
    // Checked after the record is written: an injector either finds this process, or stops it here.
    if files.is_held() {
        return Err(failed(&"an injected fault keeps this pod down"));
    }
    if launch.env.contains_key(FAULT_HOOKS_VARIABLE) {
        // No later `up` adopts the members of a lab run.
        set_parent_process_death_signal(Some(Signal::KILL)).map_err(|error| failed(&error))?;
    }
    fcntl_setfd(&lock, FdFlags::empty()).map_err(|error| failed(&error))?;
    // Kept open through `exec`: the member holds the lock by having this descriptor.
    let _ = lock.into_raw_fd();
    Ok(launch)
}

/// Writes a file that a pod has mounted, readable by its owner alone.
pub(crate) fn write_mounted(path: &Path, content: &[u8]) -> anyhow::Result<()> {
    if fs::read(path).is_ok_and(|old| old == content) {
        return Ok(());
    }
    Ok(replace_file(path, content, Durability::Process)?)
}
