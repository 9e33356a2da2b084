//! `quorate stream`: explains and tries the scripts of a StreamProcessor, and lowers its watermark.

mod args;
mod run;
mod watermark;

use std::path::Path;

use anyhow::{Context, Result};
use quorate_resource_client::Access;
use quorate_stream_sql::{Mode, Plan, compile_accepted, compile_with};

pub(crate) use args::StreamArgs;
use args::StreamCommand;

use crate::host::HostArgs;
use crate::output::print;

pub(crate) async fn stream(host: &HostArgs, args: StreamArgs) -> Result<()> {
    match args.command {
        StreamCommand::Explain {
            file: Some(file), ..
        } => print(&read_script(&file)?.1.explain()),
        StreamCommand::Explain { file: None, of } => {
            let access =
                Access::find(&host.client().await?, "streamprocessors", of.as_deref()).await?;
            let sql = access.resource()["spec"]["sql"]
                .as_str()
                .context("the StreamProcessor has no spec.sql")?;
            print(
                &compile_accepted(sql, Mode::Resource)
                    .context("spec.sql")?
                    .explain(),
            )
        }
        StreamCommand::Run(args) => {
            let (sql, plan) = read_script(&args.file)?;
            run::run(host, &args, &sql, &plan).await
        }
        StreamCommand::LowerWatermark { after, of } => {
            let access =
                Access::find(&host.client().await?, "streamprocessors", of.as_deref()).await?;
            watermark::lower(&access, after).await
        }
    }
}

fn read_script(file: &Path) -> Result<(String, Plan)> {
    let (name, sql) = if file == Path::new("-") {
        (
            "standard input".into(),
            std::io::read_to_string(std::io::stdin()),
        )
    } else {
        (file.display().to_string(), std::fs::read_to_string(file))
    };
    let sql = sql.with_context(|| format!("cannot read {name}"))?;
    let plan = compile_with(&sql, Mode::Interactive).context(name)?;
    Ok((sql, plan))
}
