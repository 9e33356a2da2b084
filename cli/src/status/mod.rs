//! `quorate status`: the health of one resource on one screen.

pub(crate) mod args;
pub(crate) mod screen;

use anyhow::Result;
use clap::{Args, ValueEnum};
use quorate_kind_clients::table::printable;
use quorate_resource_client::ResourceClient;

use crate::output::{print, yaml};
use args::SnapshotArgs;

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
    let reader = args.snapshot.reader(client);
    let snapshot = args.snapshot.read(&reader).await?;
    let failures = reader.failures();
    let text = match args.output {
        None => screen::render(&snapshot) + &screen::not_read(&failures),
        Some(Format::Json) => format!("{:#}\n", snapshot.document(&failures)),
        Some(Format::Yaml) => yaml(&snapshot.document(&failures))?,
    };
    print(&printable(&text))
}
