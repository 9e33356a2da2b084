//! Runs one rank as a child process, in its own directory, process group and cgroup.

use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind, Read, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::sync::Arc;
use std::time::Duration;

use quorate_job_queue_core::agent::Input;
use quorate_job_queue_core::proto::{Exit, Launch, ProcessId};
use quorate_job_queue_core::spec::MAX_OUTPUT_BYTES;
use rustix::fs::OFlags;
use rustix::process::{Pid, Signal, WaitOptions, waitpgid};
use tokio::io::AsyncReadExt;
use tokio::net::unix::pipe;
use tokio::process::{Child, Command};
use tokio::sync::mpsc;
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use super::cgroup::Cgroup;
use super::watchdog::{Message, Watchdog, signal_group};

const OUTPUT_FILE: &str = "output";
const CHECKPOINT_FILE: &str = "checkpoint";
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(1);
/// A process that escaped its group may keep the pipe open.
const LOG_TIMEOUT: Duration = Duration::from_secs(2);
const READ_BYTES: usize = 32 << 10;

/// What all processes of a worker share.
pub(super) struct Runner {
    pub watchdog: Watchdog,
    dir: PathBuf,
    cgroup: Cgroup,
}

/// What a process leaves behind. Dropping it kills and removes all of that, and blocks.
struct Sandbox {
    runner: Arc<Runner>,
    dir: PathBuf,
    cgroup: Cgroup,
    group: Option<i32>,
}

impl Drop for Sandbox {
    fn drop(&mut self) {
        self.kill();
        _ = fs::remove_dir_all(&self.dir);
    }
}

impl Sandbox {
    fn kill(&mut self) {
        let group = self
            .group
            .take()
            .inspect(|group| signal_group(*group, Signal::KILL));
        std::mem::replace(&mut self.cgroup, Cgroup::Unavailable).destroy();
        if let Some(group) = group {
            self.runner.watchdog.send(&Message::Ended(group));
            // In a container the worker is process 1, and inherits the job's orphans.
            while Pid::from_raw(group)
                .is_some_and(|group| waitpgid(group, WaitOptions::empty()).is_ok())
            {}
        }
    }

    /// Returns the exit and the last checkpoint token.
    fn finish(mut self, status: ExitStatus) -> (Exit, String) {
        let is_oom = !status.success() && self.cgroup.had_oom_kill();
        self.kill();
        let exit = Exit {
            code: status.code().or(status.signal().map(|signal| 128 + signal)),
            error: if is_oom {
                "it exceeded its memory limit".into()
            } else {
                String::new()
            },
            output: read_value(&self.dir.join(OUTPUT_FILE)),
            ..Exit::default()
        };
        (exit, read_value(&self.dir.join(CHECKPOINT_FILE)))
    }
}

impl Runner {
    /// Removes what an earlier worker of this name has left.
    pub fn new(name: &str, cgroup: Cgroup, watchdog: Watchdog) -> io::Result<Self> {
        let dir = std::env::temp_dir().join(name);
        _ = fs::remove_dir_all(&dir);
        DirBuilder::new().mode(0o700).recursive(true).create(&dir)?;
        Ok(Self {
            watchdog,
            dir,
            cgroup,
        })
    }

    /// Starts a process, which ends with [`Input::Exited`]. Returns the channel for its signals.
    pub fn start(
        self: &Arc<Self>,
        id: ProcessId,
        launch: Launch,
        inputs: mpsc::Sender<Input>,
    ) -> mpsc::UnboundedSender<Signal> {
        let ((signals, received), runner) = (mpsc::unbounded_channel(), self.clone());
        tokio::spawn(async move {
            let exit = runner.run(id, launch, received, &inputs).await;
            let exit = exit.unwrap_or_else(|error| {
                Exit::interrupted(format!("the worker could not run it: {error}"))
            });
            _ = inputs.send(Input::Exited(id, exit)).await;
        });
        signals
    }

    /// An error is the worker's fault, not the job's.
    async fn run(
        self: Arc<Self>,
        id: ProcessId,
        launch: Launch,
        mut signals: mpsc::UnboundedReceiver<Signal>,
        inputs: &mpsc::Sender<Input>,
    ) -> io::Result<Exit> {
        let (reader, writer) = io::pipe()?;
        let log = AbortOnDropHandle::new(tokio::spawn(forward_log(
            id,
            pipe::Receiver::from_owned_fd(reader.into())?,
            inputs.clone(),
        )));
        let (sandbox, mut child) =
            match spawn_blocking(move || self.spawn(id, &launch, writer)).await?? {
                Ok(started) => started,
                Err(exit) => return Ok(exit),
            };
        let mut saved = String::new();
        let mut save = async |token: String| {
            if !token.is_empty() && token != saved {
                saved.clone_from(&token);
                _ = inputs.send(Input::Checkpoint(id, token)).await;
            }
        };
        let status = loop {
            tokio::select! {
                status = child.wait() => break status?,
                Some(signal) = signals.recv() => sandbox.group.into_iter().for_each(|group| signal_group(group, signal)),
                () = sleep(CHECKPOINT_INTERVAL) => {
                    let file = sandbox.dir.join(CHECKPOINT_FILE);
                    save(spawn_blocking(move || read_value(&file)).await?).await;
                }
            }
        };
        let (exit, token) = spawn_blocking(move || sandbox.finish(status)).await?;
        save(token).await;
        _ = timeout(LOG_TIMEOUT, log).await;
        Ok(exit)
    }

    /// The inner error is a command that cannot be executed.
    fn spawn(
        self: Arc<Self>,
        id: ProcessId,
        launch: &Launch,
        log: io::PipeWriter,
    ) -> io::Result<Result<(Sandbox, Child), Exit>> {
        let name = format!(
            "quorate-{}-job-{}-{}-{}",
            std::process::id(),
            id.job,
            id.attempt,
            id.rank
        );
        let cgroup = self
            .cgroup
            .create_child(&name, launch.cpu_millis, launch.memory_bytes)?;
        let mut sandbox = Sandbox {
            dir: self.dir.join(name),
            cgroup,
            group: None,
            runner: self,
        };
        let (program, arguments) = launch
            .command
            .split_first()
            .ok_or(ErrorKind::InvalidInput)?;
        let home = sandbox.dir.join("work");
        fs::create_dir_all(&home)?;
        let mut command = Command::new(program);
        command
            .args(arguments)
            .current_dir(&home)
            .process_group(0)
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log);
        // The image's variables apply to jobs, but the worker's settings do not.
        command.env_clear().envs(
            std::env::vars_os()
                .filter(|(name, _)| !name.as_encoded_bytes().starts_with(b"QUORATE_")),
        );
        command
            .env("HOME", &home)
            .env("TMPDIR", &home)
            .envs(&launch.env);
        command
            .env("QUORATE_OUTPUT_FILE", sandbox.dir.join(OUTPUT_FILE))
            .env("QUORATE_CHECKPOINT_FILE", sandbox.dir.join(CHECKPOINT_FILE));
        let mut entries = sandbox.cgroup.entry_files()?;
        if !entries.is_empty() {
            #[expect(unsafe_code, reason = "the limits must apply before the command runs")]
            // SAFETY: the closure only calls write(2), which is async-signal-safe.
            unsafe {
                command
                    .pre_exec(move || entries.iter_mut().try_for_each(|file| file.write_all(b"0")))
            };
        }
        let child = match command.spawn() {
            Ok(child) => child,
            Err(error) if error.kind() == ErrorKind::WouldBlock => return Err(error),
            Err(error) => {
                // The codes of a shell.
                let code = if error.kind() == ErrorKind::NotFound {
                    127
                } else {
                    126
                };
                return Ok(Err(Exit {
                    code: Some(code),
                    ..Exit::failed(format!("cannot execute {program:?} on the worker: {error}"))
                }));
            }
        };
        sandbox.group = child.id().map(u32::cast_signed);
        sandbox.runner.watchdog.send(&Message::Started(
            sandbox.group.unwrap_or_default(),
            sandbox.cgroup.clone(),
        ));
        Ok(Ok((sandbox, child)))
    }
}

async fn forward_log(id: ProcessId, mut pipe: pipe::Receiver, inputs: mpsc::Sender<Input>) {
    let mut buffer = vec![0; READ_BYTES];
    while let Ok(length @ 1..) = pipe.read(&mut buffer).await {
        _ = inputs.send(Input::Log(id, buffer[..length].to_vec())).await;
    }
}

/// Reads an output or a token without its final newline. The scheduler fails the attempt for a value that is too long or has a
/// NUL, which here also stands for invalid UTF-8.
fn read_value(path: &Path) -> String {
    let mut bytes = Vec::new();
    // The job may have put a FIFO there.
    let file = File::options()
        .read(true)
        .custom_flags(OFlags::NONBLOCK.bits().cast_signed())
        .open(path);
    _ = file.and_then(|file| {
        file.take(MAX_OUTPUT_BYTES as u64 + 2)
            .read_to_end(&mut bytes)
    });
    bytes.pop_if(|last| *last == b'\n');
    String::from_utf8(bytes).unwrap_or_else(|_| "\0".into())
}
