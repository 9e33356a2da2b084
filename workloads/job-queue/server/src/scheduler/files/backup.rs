//! Backup and restore of the schedulers' state, with the files on their volumes as an attachment.
//! The files in `spec.files` stay there, and the backup's settings name that location.
//!
//! A file is a record with its name as the key, followed by its content in records without a key.

use std::fs::{self, File};
use std::io::Write;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, Result, bail};
use axum::Router;
use futures::TryStreamExt;
use http::StatusCode;
use quorate_job_queue_core::files::Object;
use quorate_job_queue_core::state::Rows;
use quorate_job_queue_files::{BackgroundTask, chunks};
use quorate_member_runtime::backup::{
    Backup, BackupStore, Backups, Contents, PartWriter, Sink, Snapshot, group_snapshot,
    restore_route,
};
use quorate_multi_raft_core::metadata::GROUP;
use quorate_wire::BackupPart;

use super::directory::ignore_missing;
use super::store::{Backend, FileStore};

/// `POST /admin/backup` and `POST /admin/restore`.
pub(in crate::scheduler) fn routes(
    backups: &Backups,
    raft: &quorate_multi_raft::Handle,
    files: Arc<FileStore>,
) -> Router {
    let root = files.local.root.clone();
    let restore = restore_route(backups, raft, GROUP, move |backup, import| {
        backup.read(|records| Ok(import.write(records)?))?;
        // The other schedulers copy the files once they have joined.
        import_files(backup, &root).inspect_err(|_| {
            if let Err(error) = ignore_missing(fs::remove_dir_all(&root)) {
                BackgroundTask::FileMaintenance.failed(format_args!(
                    "cannot delete the files of a failed restore: {error}"
                ));
            }
        })
    });
    backups
        .routes(move || Ok(BackupSource(files.clone())))
        .merge(restore)
}

struct BackupSource(Arc<FileStore>);

impl PartWriter for BackupSource {
    fn write_part(
        self,
        store: &BackupStore,
        name: &str,
        _: BackupPart,
        contents: Contents,
    ) -> Result<()> {
        let state = group_snapshot(&self.0.peers.handle.group)?;
        // The export consumes its view. A file that this later one lacks is being deleted anyway.
        let files = group_snapshot(&self.0.peers.handle.group)?;
        store.write_with_attachment(
            name,
            contents,
            |sink| state.export(sink),
            |sink| {
                let mut result = Ok(());
                Rows::scan_objects(&*files.0, |object| {
                    result = export_file(&self.0, &object, sink)
                        .with_context(|| format!("cannot copy the file {}", object.name));
                    result.is_ok()
                })?;
                result
            },
        )
    }
}

fn export_file(files: &FileStore, object: &Object, sink: Sink<'_>) -> Result<()> {
    let runtime = tokio::runtime::Handle::current();
    // Files from before `spec.files` was set are still on the schedulers' volumes.
    if !matches!(files.backend, Backend::Replicated)
        && !runtime.block_on(files.local.contains(object))?
    {
        return Ok(());
    }
    let mut content = match runtime.block_on(files.read(object, 0)) {
        Ok(content) => chunks::verified(content, object.blob.clone()),
        // No scheduler has it, so the backup lacks nothing that the resource still has.
        Err(error) if error.problem.status == StatusCode::GONE => {
            tracing::warn!(
                name = object.name,
                "the backup omits a deleted or lost file"
            );
            // The sweep tells the two apart, and shows a loss in the status.
            files.repair_now.notify_one();
            return Ok(());
        }
        Err(error) => bail!("{}", error.problem.detail),
    };
    sink(object.name.as_bytes(), &[])?;
    while let Some(chunk) = runtime.block_on(content.try_next())? {
        sink(&[], &chunk)?;
    }
    Ok(())
}

fn import_files(backup: &Backup, root: &Path) -> Result<()> {
    fs::create_dir_all(root)?;
    let mut file: Option<File> = None;
    backup.read_attachment(|records| {
        for (name, content) in records {
            if !name.is_empty() {
                let object = Object::parse(std::str::from_utf8(&name)?, 0)
                    .context("a file has an invalid name")?;
                file = Some(File::create(root.join(object.name))?);
            }
            file.as_mut()
                .context("a file has no name")?
                .write_all(&content)?;
        }
        Ok(())
    })?;
    // A sync after each file would cost a journal commit for each. Now most are already written.
    for entry in fs::read_dir(root)? {
        File::open(entry?.path())?.sync_all()?;
    }
    for folder in [root, &root.join("..")] {
        File::open(folder)?.sync_all()?;
    }
    Ok(())
}
