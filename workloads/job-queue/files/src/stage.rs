//! Fetches an attempt's inputs, and stores its outputs and logs. Dropping a future cancels it.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, Result, bail, ensure};
use futures::{FutureExt, TryStreamExt, stream};
use quorate_job_queue_formats::files::{
    Blob, DependencyOutputs, FileKind, MAX_NOTE_BYTES, output_as_file,
};
use tokio::task::spawn_blocking;

use crate::archive::{Entry, is_below, unpack, write_tar};
use crate::chunks::{self, ChannelReader};
use crate::client::Client;
use crate::outputs::{Baseline, Selection, select};
use crate::pool::MAX_IDLE;

/// Unpacks the attempt's input archive and the outputs of its dependencies into `dir`, and writes
/// large text inputs to `inputs_dir`.
pub async fn stage_in(client: &Client, dir: &Path, inputs_dir: &Path) -> Result<Baseline> {
    let inputs = client
        .inputs()
        .await
        .context("cannot fetch the job's inputs")?;
    if let Some(archive) = &inputs.archive {
        fetch(client, archive, None, dir.into())
            .await
            .context("cannot fetch the job's input files")?;
    }
    stream::iter(inputs.dependencies.into_iter().map(Ok))
        .try_for_each_concurrent(MAX_IDLE, |outputs| fetch_outputs(client, outputs, dir))
        .boxed()
        .await?;
    for (task, text) in inputs.texts {
        tokio::fs::create_dir_all(inputs_dir).await?;
        tokio::fs::write(below(inputs_dir, &task)?, output_as_file(&text))
            .await
            .with_context(|| format!("cannot write the output of task {task}"))?;
    }
    let dir = dir.to_owned();
    spawn_blocking(move || Baseline::of(&dir)).await?
}

fn below(dir: &Path, name: &str) -> Result<PathBuf> {
    ensure!(
        is_below(name.as_ref()),
        "{name:?} is outside the job's folder"
    );
    Ok(dir.join(name))
}

async fn fetch_outputs(client: &Client, outputs: DependencyOutputs, dir: &Path) -> Result<()> {
    let (dir, context) = (below(dir, &outputs.folder)?, || {
        format!("cannot fetch {}", outputs.folder)
    });
    tokio::fs::create_dir_all(&dir)
        .await
        .with_context(context)?;
    for archive in &outputs.archives {
        fetch(client, archive, Some(outputs.job), dir.clone())
            .await
            .with_context(context)?;
    }
    Ok(())
}

async fn fetch(client: &Client, archive: &Blob, job: Option<u64>, dir: PathBuf) -> Result<()> {
    let (sender, reader) = ChannelReader::new();
    let unpacking = spawn_blocking(move || unpack(reader, &dir));
    let downloaded = client.download(archive, job, sender).await;
    downloaded.and(unpacking.await?)
}

/// What an attempt has left behind.
#[derive(Clone, Debug, Default)]
pub struct StageOut {
    /// The job's folder.
    pub dir: PathBuf,
    /// The declared patterns. Without them, new and changed files are kept.
    pub outputs: Option<Vec<String>>,
    /// The result of [`stage_in`].
    pub baseline: Baseline,
    /// The file with the complete standard output.
    pub stdout: Option<PathBuf>,
    /// The file with the complete standard error.
    pub stderr: Option<PathBuf>,
    /// Whether the command exited with 0.
    pub has_succeeded: bool,
    /// What the caller could not keep, and why.
    pub notes: Vec<String>,
}

/// Stores the attempt's files. Call it before the exit is reported, which ends the token.
///
/// It fails only if a successful command's declared outputs are not stored. Any other problem
/// becomes a note on the job. Without files or output, it makes no request.
pub async fn stage_out(client: &Client, files: StageOut) -> Result<()> {
    let is_required =
        files.has_succeeded && files.outputs.as_ref().is_some_and(|it| !it.is_empty());
    let (selection, stdout, stderr) = spawn_blocking(move || {
        let selection = select(&files.dir, files.outputs.as_deref(), &files.baseline);
        (
            selection,
            files.stdout.and_then(log_file),
            files.stderr.and_then(log_file),
        )
    })
    .await?;
    let (outputs, stdout, stderr) = tokio::join!(
        store_outputs(client, selection, is_required),
        store_log(client, FileKind::Stdout, stdout),
        store_log(client, FileKind::Stderr, stderr),
    );
    let errors = [&outputs, &stdout, &stderr]
        .map(|result| result.as_ref().err().map(|error| format!("{error:#}")));
    let note = Vec::from_iter(errors.into_iter().flatten().chain(files.notes)).join("; ");
    if !note.is_empty() {
        // The attempt's outcome does not depend on its note.
        let note = &note[..note.floor_char_boundary(MAX_NOTE_BYTES)];
        if let Err(error) = client.set_note(note).await {
            let message = format!("cannot store the note {note:?}: {error:#}");
            crate::BackgroundTask::Logs.failed(message);
        }
    }
    if is_required { outputs } else { Ok(()) }
}

fn log_file(path: PathBuf) -> Option<Entry> {
    let metadata = fs::symlink_metadata(&path).ok()?;
    (metadata.is_file() && metadata.len() > 0).then_some(Entry { path, metadata })
}

async fn store_log(client: &Client, kind: FileKind, file: Option<Entry>) -> Result<()> {
    let Some(file) = file.map(Arc::new) else {
        return Ok(());
    };
    let source = || {
        let file = file.clone();
        chunks::from_writer(move |to| Ok(std::io::copy(&mut file.open()?, to).map(drop)?))
    };
    client
        .upload(kind, &source, false)
        .await
        .with_context(|| format!("the complete {kind} was not stored"))
}

/// Stores what there is before it reports what is missing.
async fn store_outputs(
    client: &Client,
    selection: Result<Selection>,
    is_required: bool,
) -> Result<()> {
    let selection = selection?;
    let entries = Arc::new(selection.entries);
    let source = || {
        let entries = entries.clone();
        chunks::from_writer(move |to| write_tar(&entries, to))
    };
    if !entries.is_empty() {
        client
            .upload(FileKind::Outputs, &source, is_required)
            .await
            .context("the output files were not stored")?;
    }
    match (&selection.problems[..], selection.unmatched.first()) {
        ([problem], _) => bail!("{problem}"),
        ([problem, others @ ..], _) => bail!("{problem} (and {} more)", others.len()),
        // In a gang, often only the first rank writes the result.
        ([], Some(pattern)) if is_required && client.rank == 0 => {
            bail!("the output {pattern:?} matches no file in the job's folder")
        }
        ([], _) => Ok(()),
    }
}
