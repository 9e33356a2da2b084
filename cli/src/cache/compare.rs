//! `quorate cache compare`: compares a Cache or a GeoStore with files, or with a server that is not
//! followed. It writes to neither side, and does not connect as a replica.

use anyhow::{Context, Result, anyhow};
use futures::future::try_join_all;
use quorate_resource_client::ResourceClient;

use super::args::CommonArgs;
use super::comparison::{Comparison, Outcome};
use super::snapshot::RdbFile;
use super::source::Source;
use super::source_reads;
use super::target::{Target, TargetResource};

pub(super) async fn compare(client: &ResourceClient, args: &CommonArgs) -> Result<()> {
    let source = args
        .from
        .as_ref()
        .map(|url| Source::new(url, args))
        .transpose()?;
    let files = args.file.iter().map(|path| RdbFile::open(path));
    let files = files.collect::<Result<_>>()?;
    let mut target = TargetResource::find(client, args).await?.connect().await?;
    let mut outcome = match source {
        Some(source) => compare_server(source, &mut target, args.skip_unsupported).await?,
        None => compare_files(files, &mut target, args.skip_unsupported).await?,
    };
    outcome.print()?;
    outcome.check().map_err(|error| {
        anyhow!("{error}; writes and evictions since the copy also count as differences")
    })
}

pub(super) async fn compare_files(
    files: Vec<RdbFile>,
    target: &mut Target,
    may_skip: bool,
) -> Result<Outcome> {
    let comparison = Comparison::start(target.limits, may_skip)?;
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
pub(super) async fn read_both(
    source: &Source,
    target: &mut Target,
    may_skip: bool,
) -> Result<Comparison> {
    let comparison = Comparison::start(target.limits, may_skip)?;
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
