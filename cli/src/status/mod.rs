//! `quorate status`: the health of one resource on one screen.

mod certificate;
mod discovery;
pub(crate) mod fields;
mod member_row;
mod members;
pub(crate) mod objectives;
pub(crate) mod prometheus;
pub(crate) mod reader;
pub(crate) mod screen;
pub(crate) mod snapshot;

use anyhow::Result;
use clap::{Args, ValueEnum};
use quorate_kind_clients::table::printable;
use quorate_resource_client::ResourceClient;

use crate::output::{print, yaml};
use reader::Reader;
use snapshot::{Snapshot, SnapshotArgs};

#[derive(Debug, Args)]
pub(crate) struct StatusArgs {
    #[command(flatten)]
    snapshot: SnapshotArgs,
    /// Prints a document with every member, for scripts.
    #[arg(short, long, value_name = "FORMAT")]
    output: Option<Format>,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Format {
    Json,
    Yaml,
}

pub(crate) async fn status(client: &ResourceClient, args: StatusArgs) -> Result<()> {
    let reader = Reader::new(client, args.snapshot.timeout);
    let snapshot = Snapshot::read(&reader, &args.snapshot).await?;
    let failures = reader.failures();
    let text = match args.output {
        None => screen::render(&snapshot) + &screen::not_read(&failures),
        Some(Format::Json) => format!("{:#}\n", snapshot.document(&failures)),
        Some(Format::Yaml) => yaml(&snapshot.document(&failures))?,
    };
    print(&printable(&text))
}
