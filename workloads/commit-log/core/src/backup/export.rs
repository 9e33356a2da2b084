//! Takes a backup: a cut of all partitions, and a copy of what the last backup lacks.

use anyhow::{Context, Result};

use super::client::ClusterClient;
use super::copy::{self, ChunkSink};
use super::cut::Cut;
use super::index::BackupIndex;

/// Stores new chunks of about `chunk_bytes`, and returns an index that also uses those of `base`.
///
/// # Errors
/// A partition stays unavailable, or a chunk cannot be stored.
pub fn export(
    client: &impl ClusterClient,
    mut base: BackupIndex,
    chunk_bytes: usize,
    put: ChunkSink<'_>,
    rng: &mut fastrand::Rng,
) -> Result<BackupIndex> {
    let Cut {
        metadata,
        mut logs,
        mut pause,
    } = client.retry(|| Cut::take(client, rng.i64(1..)))?;
    let mut index = BackupIndex {
        metadata,
        ..Default::default()
    };
    logs.sort_by_key(|it| !it.log.is_compacted);
    for cut in logs {
        if !cut.log.is_compacted {
            pause.end();
        }
        let earlier = base
            .logs
            .get_mut(&cut.topic)
            .and_then(|logs| logs.remove(&cut.index));
        let copy = copy::copy(
            client,
            &mut pause,
            &cut,
            earlier.unwrap_or_default(),
            chunk_bytes,
            put,
        );
        match copy.with_context(|| format!("partition {} of {}", cut.index, cut.name))? {
            Some(copy) => drop(
                index
                    .logs
                    .entry(cut.topic)
                    .or_default()
                    .insert(cut.index, copy),
            ),
            None => {
                index.metadata.topics.remove(&cut.name);
                index.logs.remove(&cut.topic);
            }
        }
    }
    Ok(index)
}
