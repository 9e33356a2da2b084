//! Compares a Cache or a GeoStore with files, or with a server that is not followed.

use anyhow::{Context, Result, anyhow};
use futures::future::try_join_all;

use crate::comparison::{Comparison, Outcome};
use crate::destination::Destination;
use crate::progress::Reporter;
use crate::rdb_file::RdbFile;
use crate::source::{Input, Source};
use crate::source_reads;
use crate::target::Target;

/// Fails if a key differs. It writes to neither side, and does not connect as a replica. With
/// `may_skip`, a key that the target cannot hold may be missing.
pub async fn compare(
    input: Input,
    destination: &Destination,
    may_skip: bool,
    reporter: Reporter,
) -> Result<()> {
    let mut outcome = match input {
        Input::Server(source) => {
            let mut target = Target::connect(destination, reporter).await?;
            compare_server(*source, &mut target, may_skip).await?
        }
        Input::Files(paths) => {
            let files = paths.iter().map(|path| RdbFile::open(path));
            let files = files.collect::<Result<_>>()?;
            let mut target = Target::connect(destination, reporter).await?;
            compare_files(files, &mut target, may_skip).await?
        }
    };
    outcome.print(reporter)?;
    outcome.check().map_err(|error| {
        anyhow!("{error}; writes and evictions since the copy also count as differences")
    })
}

pub(crate) async fn compare_files(
    files: Vec<RdbFile>,
    target: &mut Target,
    may_skip: bool,
) -> Result<Outcome> {
    let comparison = target.start_comparison(may_skip)?;
    let read_files = async {
        for rdb in files {
            comparison.add_file(rdb, Comparison::add_source).await?;
        }
        Ok(())
    };
    tokio::try_join!(read_files, target.read_all(&comparison))?;
    comparison.finish(target.time().await?)
}

async fn compare_server(
    mut source: Source,
    target: &mut Target,
    may_skip: bool,
) -> Result<Outcome> {
    source.discover().await.context("the source failed")?;
    source.ensure_linked().await?;
    read_both(&source, target, may_skip)
        .await?
        .finish(target.time().await?)
}

/// Reads all keys of a server and of the target.
pub(crate) async fn read_both(
    source: &Source,
    target: &mut Target,
    may_skip: bool,
) -> Result<Comparison> {
    let comparison = target.start_comparison(may_skip)?;
    let read_shards = async {
        try_join_all(source.primaries().await?.iter().map(async |primary| {
            let mut connection = source.dial(primary).await?;
            source_reads::read_all(&mut connection, |it| comparison.add_source(it)).await
        }))
        .await?;
        // It fails if a slot has moved, whose keys neither shard may have listed.
        source.primaries().await
    };
    let read_source = async { read_shards.await.context("the source failed") };
    tokio::try_join!(read_source, target.read_all(&comparison))?;
    Ok(comparison)
}
