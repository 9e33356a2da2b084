//! Runs one rank: fetches its inputs, has a supervisor run its command, and stores its results.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use quorate_job_queue_core::agent::Input;
use quorate_job_queue_core::files::output_as_file;
use quorate_job_queue_core::proto::{Cause, Exit, Launch, ProcessId, Stream};
use quorate_job_queue_core::spec::MAX_OUTPUT_BYTES;
use quorate_job_queue_files::{self as files, Baseline, StageOut};
use rustix::fs::OFlags;
use tokio::net::unix::pipe;
use tokio::sync::{mpsc, watch};
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::client::Client;
use super::grants::Grants;
use super::health::Health;
use super::scratch::{JobFolder, Scratch};
use super::spool::Spool;
use super::supervisor::{Command, Completion, Request};
use super::supervisor_pool::{SupervisorHandle, SupervisorPool};

/// How often the checkpoint token and the folder of a running job are checked.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How long the files of a stopped job may be uploaded after its grace period.
const UPLOAD_TIMEOUT: Duration = Duration::from_secs(30);
/// The same from its SIGTERM, while the worker shuts down.
const SHUTDOWN_UPLOAD_TIMEOUT: Duration = Duration::from_secs(1);

/// What all processes of a worker share.
pub(super) struct Runner {
    pub supervisors: SupervisorPool,
    pub scratch: Arc<Scratch>,
    pub health: Health,
    pub grants: Grants,
    pub client: Client,
    pub files: files::Client,
    pub inputs: mpsc::Sender<Input>,
    pub shutdown: CancellationToken,
}

/// How far the agent has gone in stopping a process.
#[derive(Clone, Copy, PartialEq, PartialOrd)]
pub(super) enum Stop {
    None,
    Terminate,
    Kill,
}

impl Runner {
    /// Starts a process, which ends with [`Input::Exited`].
    pub fn start(
        self: &Arc<Self>,
        id: ProcessId,
        launch: Launch,
        grace_period: Duration,
    ) -> watch::Sender<Stop> {
        let (sender, stop) = watch::channel(Stop::None);
        let process = Arc::new(Process {
            runner: self.clone(),
            id,
            launch,
            grace_period,
            stop,
            folder: OnceLock::new(),
            is_removed: AtomicBool::new(false),
            disk_error: OnceLock::new(),
        });
        tokio::spawn(process.run_and_report());
        sender
    }
}

/// Why a rank ended without a result of its command.
enum Error {
    /// The attempt is lost, and uses up no retry.
    Worker(String),
    Job(String),
}

type Result<T> = std::result::Result<T, Error>;

impl<E: Into<io::Error>> From<E> for Error {
    fn from(error: E) -> Self {
        Self::Worker(error.into().to_string())
    }
}

impl Error {
    fn of_transfer(error: anyhow::Error) -> Self {
        if files::is_transient(&error) || files::is_disk_error(&error) {
            Self::Worker(format!("{error:#}"))
        } else {
            Self::Job(format!("{error:#}"))
        }
    }

    fn stopped() -> Self {
        Self::Worker("it was stopped".into())
    }
}

struct Process {
    runner: Arc<Runner>,
    id: ProcessId,
    launch: Launch,
    grace_period: Duration,
    stop: watch::Receiver<Stop>,
    folder: OnceLock<JobFolder>,
    is_removed: AtomicBool,
    /// The first fault of the disk while the command ran. It excuses a failure.
    disk_error: OnceLock<String>,
}

impl Process {
    async fn run_and_report(self: Arc<Self>) {
        let mut result = self.run().await;
        if !self.is_removed.load(Ordering::Relaxed) {
            let has_succeeded = result.as_ref().is_ok_and(Exit::is_success);
            result = self
                .blocking(move |it| it.clean_up(has_succeeded))
                .await
                .and(result);
        }
        let exit = result.unwrap_or_else(|error| match error {
            Error::Worker(error) => {
                Exit::interrupted(format!("the worker could not run it: {error}"))
            }
            Error::Job(error) => Exit::failed(error),
        });
        if exit.cause() == Cause::Interrupted {
            // The leader must know of a problem before it places the next attempt.
            self.runner.health.probe().await;
        }
        _ = self.runner.inputs.send(Input::Exited(self.id, exit)).await;
    }

    async fn run(self: &Arc<Self>) -> Result<Exit> {
        let baseline = self.stage_in().await?;
        let (supervisor, [stdout, stderr]) = self.blocking(Self::spawn).await?;
        let (folder, ended) = (self.folder()?, CancellationToken::new());
        let keeps_files = !self.launch.token.is_empty();
        let copy = |stream: Stream, pipe| {
            let spool = Spool::new(stream, keeps_files.then(|| folder.path(stream.name())));
            spool.copy(pipe, self.id, &self.runner.inputs, &ended)
        };
        let (completion, stdout, stderr) = futures::join!(
            self.supervise(supervisor, &ended),
            copy(Stream::Stdout, stdout),
            copy(Stream::Stderr, stderr),
        );
        let completion = completion?;
        let mut results = StageOut {
            dir: folder.home(),
            outputs: self.launch.outputs.clone().map(|it| it.globs),
            baseline,
            stdout: stdout.file(),
            stderr: stderr.file(),
            notes: stdout.note.into_iter().chain(stderr.note).collect(),
            has_succeeded: false,
        };
        let needs_upload = results.outputs.is_some()
            || results.stdout.is_some()
            || results.stderr.is_some()
            || !results.notes.is_empty();
        let (mut exit, token) = self
            .blocking(move |it| it.collect(completion, needs_upload))
            .await?;
        self.save_checkpoint(token).await;
        if keeps_files && !self.is_removed.load(Ordering::Relaxed) {
            results.has_succeeded = exit.is_success() && *self.stop.borrow() == Stop::None;
            match self.stage_out(results).await {
                Err(Error::Job(error)) => exit.error = error,
                other => other?,
            }
        }
        Ok(exit)
    }

    async fn blocking<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&Self) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let process = self.clone();
        spawn_blocking(move || work(&process)).await?
    }

    async fn stopped(&self, stop: Stop) {
        _ = self.stop.clone().wait_for(|reached| *reached >= stop).await;
    }

    /// The first call creates the folder, and blocks.
    fn folder(&self) -> Result<&JobFolder> {
        if let Some(folder) = self.folder.get() {
            return Ok(folder);
        }
        let folder = JobFolder::create(&self.runner.scratch)?;
        Ok(self.folder.get_or_init(|| folder))
    }

    fn files_client(&self) -> Result<files::Client> {
        self.runner
            .files
            .with_token(&self.launch.token)
            .map_err(Error::of_transfer)
    }

    async fn stage_in(self: &Arc<Self>) -> Result<Baseline> {
        if !self.launch.has_inputs {
            return Ok(Baseline::default());
        }
        let home = self.blocking(|it| Ok(it.folder()?.home())).await?;
        let (client, inputs_dir) = (self.files_client()?, self.folder()?.inputs_dir());
        tokio::select! {
            baseline = Box::pin(files::stage_in(&client, &home, &inputs_dir)) => baseline.map_err(Error::of_transfer),
            () = self.stopped(Stop::Terminate) => Err(Error::stopped()),
        }
    }

    async fn stage_out(&self, results: StageOut) -> Result<()> {
        let client = self.files_client()?;
        let killed = async {
            self.stopped(Stop::Kill).await;
            sleep(UPLOAD_TIMEOUT).await;
        };
        let shut_down = async {
            self.stopped(Stop::Terminate).await;
            self.runner.shutdown.cancelled().await;
            sleep(SHUTDOWN_UPLOAD_TIMEOUT).await;
        };
        tokio::select! {
            stored = Box::pin(files::stage_out(&client, results)) => stored.map_err(Error::of_transfer),
            () = killed => Err(Error::stopped()),
            () = shut_down => Err(Error::stopped()),
        }
    }

    /// Starts the command, and returns its standard output and error. Blocks.
    fn spawn(&self) -> Result<(SupervisorHandle, [pipe::Receiver; 2])> {
        let command = self.prepare_command()?;
        if *self.stop.borrow() != Stop::None {
            return Err(Error::stopped());
        }
        let ((stdout, stdout_writer), (stderr, stderr_writer)) = (output_pipe()?, output_pipe()?);
        let supervisor = self
            .runner
            .supervisors
            .run(command, [stdout_writer, stderr_writer])?;
        Ok((supervisor, [stdout, stderr]))
    }

    fn prepare_command(&self) -> Result<Command> {
        let (launch, folder) = (&self.launch, self.folder()?);
        let mut dir = folder.home();
        if !launch.working_dir.is_empty() {
            dir.push(&launch.working_dir);
            if Path::new(&launch.working_dir).is_relative() {
                // The supervisor reports a directory that it cannot enter.
                _ = fs::create_dir_all(&dir);
            }
        }
        for (task, variable) in &launch.input_variables {
            if let Some(text) = launch.env.get(variable) {
                fs::create_dir_all(folder.inputs_dir())?;
                fs::write(folder.inputs_dir().join(task), output_as_file(text))?;
            }
        }
        let mut env = launch.env.clone();
        env.extend(self.runner.grants.environment(launch).map_err(Error::Job)?);
        for (name, path) in [
            ("HOME", &folder.home()),
            ("PWD", &dir),
            ("TMPDIR", &folder.tmp),
            ("QUORATE_INPUTS_DIR", &folder.inputs_dir()),
            ("QUORATE_OUTPUT_FILE", &folder.output_file()),
            ("QUORATE_CHECKPOINT_FILE", &folder.checkpoint_file()),
        ] {
            env.entry(name.into())
                .or_insert_with(|| path.display().to_string());
        }
        if !launch.token.is_empty() {
            env.insert("QUORATE_TOKEN".into(), launch.token.clone());
            env.extend(self.runner.client.job_variables());
        }
        Ok(Command {
            arguments: launch.command.clone(),
            env,
            dir: dir.display().to_string(),
            cpu_millis: launch.cpu_millis,
            memory_bytes: launch.memory_bytes,
            grace_period: self.grace_period,
        })
    }

    /// Forwards signals until the process tree has ended, and then cancels `ended`.
    async fn supervise(
        self: &Arc<Self>,
        supervisor: SupervisorHandle,
        ended: &CancellationToken,
    ) -> Result<Completion> {
        let _guard = ended.clone().drop_guard();
        let stop = async {
            self.stopped(Stop::Terminate).await;
            supervisor.send(&Request::Terminate);
            self.stopped(Stop::Kill).await;
        };
        let completion = tokio::select! {
            completion = supervisor.wait() => Some(completion?),
            () = stop => None,
            () = self.poll_folder() => None,
        };
        let completion = match completion {
            Some(completion) => completion,
            None => {
                supervisor.send(&Request::Kill);
                supervisor.wait().await?
            }
        };
        if completion.is_reusable {
            self.runner.supervisors.release(supervisor);
        }
        Ok(completion)
    }

    /// Forwards checkpoint tokens. Returns if the folder is lost. A full disk may recover.
    async fn poll_folder(self: &Arc<Self>) {
        let mut saved = String::new();
        loop {
            sleep(POLL_INTERVAL).await;
            let token = self.blocking(|it| {
                let folder = it.folder()?;
                if let Err(error) = folder.check() {
                    _ = it.disk_error.set(error.to_string());
                    if error.kind() != ErrorKind::StorageFull {
                        return Err(error.into());
                    }
                }
                // `collect` fails the attempt if the token is still unreadable at its end.
                let token = read_value(&folder.checkpoint_file(), MAX_OUTPUT_BYTES as u64);
                Ok(token.unwrap_or_default())
            });
            let Ok(token) = token.await else { return };
            if token != saved {
                saved.clone_from(&token);
                self.save_checkpoint(token).await;
            }
        }
    }

    async fn save_checkpoint(&self, token: String) {
        if !token.is_empty() {
            _ = self
                .runner
                .inputs
                .send(Input::Checkpoint(self.id, token))
                .await;
        }
    }

    /// Returns the exit and the last checkpoint token. Cleans up at once if there is nothing to
    /// upload. Blocks.
    fn collect(&self, completion: Completion, needs_upload: bool) -> Result<(Exit, String)> {
        let (folder, limit) = (self.folder()?, MAX_OUTPUT_BYTES as u64);
        let mut exit = Exit {
            code: completion.code,
            error: completion.error.unwrap_or_default(),
            ..Exit::default()
        };
        let mut read = |what: &str, path: &Path, limit| {
            read_value(path, limit).unwrap_or_else(|error| {
                // Dependents would take an unreadable output for an empty one.
                if exit.error.is_empty() {
                    exit.error = format!("its {what} cannot be read: {error}");
                }
                String::new()
            })
        };
        let output_limit = limit.max(self.launch.max_output_bytes);
        let output = read("output", &folder.output_file(), output_limit);
        let token = read("checkpoint token", &folder.checkpoint_file(), limit);
        exit.output = output;
        // A program may ignore failed writes, so not even its success counts on a broken disk.
        folder.check()?;
        if !needs_upload && fs::remove_dir(folder.home()).is_ok() {
            self.clean_up(exit.is_success())?;
        }
        Ok((exit, token))
    }

    /// Removes the folder. Fails if the disk may have caused the outcome. Blocks.
    fn clean_up(&self, has_succeeded: bool) -> Result<()> {
        self.is_removed.store(true, Ordering::Relaxed);
        let Some(folder) = self.folder.get() else {
            return Ok(());
        };
        let verdict = folder.check().and_then(|()| match self.disk_error.get() {
            _ if has_succeeded => Ok(()),
            Some(error) => Err(io::Error::other(error.clone())),
            None => self.runner.scratch.probe(),
        });
        folder.remove();
        Ok(verdict?)
    }
}

fn output_pipe() -> io::Result<(pipe::Receiver, io::PipeWriter)> {
    let (reader, writer) = io::pipe()?;
    rustix::fs::fcntl_setfl(&reader, OFlags::NONBLOCK)?;
    Ok((
        pipe::Receiver::from_owned_fd_unchecked(reader.into())?,
        writer,
    ))
}

/// Reads an output or a token without its final newline. The scheduler fails the attempt for a
/// value that is too long or has a NUL, which here also stands for invalid UTF-8.
fn read_value(path: &Path, limit: u64) -> io::Result<String> {
    let mut bytes = Vec::new();
    // The job may have put a FIFO there.
    let file = File::options()
        .read(true)
        .custom_flags(OFlags::NONBLOCK.bits().cast_signed())
        .open(path);
    match file {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(String::new()),
        file => file?.take(limit + 2).read_to_end(&mut bytes)?,
    };
    bytes.pop_if(|last| *last == b'\n');
    Ok(String::from_utf8(bytes).unwrap_or_else(|_| "\0".into()))
}

#[cfg(test)]
mod tests {
    use super::read_value;

    #[test]
    fn a_missing_output_is_empty_and_an_unreadable_one_is_an_error() {
        let folder = tempfile::tempdir().unwrap();
        assert_eq!(read_value(&folder.path().join("output"), 9).unwrap(), "");
        read_value(folder.path(), 9).unwrap_err();
    }
}
