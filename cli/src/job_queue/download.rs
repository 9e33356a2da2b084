//! `quorate jobs download`: unpacks the output files of jobs into a local folder.

use std::io::{BufReader, Seek, Write};
use std::path::Path;

use anyhow::{Context, Result, bail};
use quorate_job_queue_files::chunks::Hasher;
use quorate_job_queue_files::unpack;
use quorate_kind_clients::job_queue::client::Client;
use quorate_kind_clients::job_queue::show::noun;
use quorate_kind_clients::table::printable;
use serde_json::{Value, json};

use super::args::JobSelection;
use super::selection::stored_files;

/// Returns an item for each archive: its job and its folder.
pub(super) async fn download(
    client: &Client,
    selection: &JobSelection,
    to: &Path,
) -> Result<Value> {
    let (document, mut items) = (client.find(selection.id).await?, Vec::new());
    for selected in selection.jobs(&document)? {
        let (id, job) = (
            selected.id,
            client.get(&format!("jobs/{}", selected.id)).await?,
        );
        let attempt = selection.attempt_of(&job);
        for files in stored_files(&job)? {
            let rank = files.rank;
            if files.attempt != attempt || selection.rank.is_some_and(|it| it != rank) {
                continue;
            }
            if let Some(note) = &files.note {
                eprintln!("job {id}: {}", printable(note));
            }
            let Some(blob) = files.outputs else { continue };
            let mut folder = to.to_owned();
            folder.extend(&selected.folder);
            folder.extend(
                selected
                    .index
                    .filter(|_| job["item"].is_string())
                    .map(|it| it.to_string()),
            );
            folder.extend((rank > 0 && selection.rank.is_none()).then(|| format!("rank-{rank}")));

            // Nothing is unpacked until the archive is complete and verified.
            let mut archive = tempfile::tempfile().context("cannot create a temporary file")?;
            let mut hasher = Hasher::new(&mut archive);
            let path = format!("jobs/{id}/files?attempt={attempt}&rank={rank}");
            client
                .download(&path, 0..blob.size, |bytes| hasher.write_all(bytes))
                .await?;
            if hasher.finish() != blob {
                bail!("the files of job {id} do not match their SHA-256");
            }
            archive.rewind()?;
            unpack(BufReader::new(archive), &folder)?;
            items.push(json!({ "job": id, "rank": rank, "folder": folder.to_string_lossy() }));
        }
    }
    let name = format!("{} {}", noun(&document), selection.id);
    match (items.is_empty(), document["finishedAt"].is_null()) {
        (true, true) => bail!("{name} has not finished; files are stored when an attempt ends"),
        (true, false) => bail!("{name} has no stored output files"),
        (false, true) => eprintln!("{name} has not finished, so more files may follow"),
        (false, false) => {}
    }
    Ok(json!({ "items": items }))
}
