//! `quorate report`: a support archive without secrets, and a postmortem draft.

mod archive;
mod history;
mod log_events;
mod logs;
mod objects;
mod postmortem;
mod timeline;

use std::path::PathBuf;
use std::time::Duration;

use anyhow::Result;
use clap::Args;
use quorate_kind_clients::table::printable;
use quorate_operations::secrets;
use quorate_operations::status::fields::{name, namespace, text};
use quorate_resource_client::ResourceClient;
use serde_json::json;

use crate::output::print;
use crate::selection::named_target;
use crate::status::args::SnapshotArgs;
use crate::status::screen;
use crate::units::positive_duration;
use archive::Archive;
use history::History;
use postmortem::Postmortem;
use timeline::Timeline;

#[derive(Debug, Args)]
pub(crate) struct ReportArgs {
    /// KIND, or KIND/NAME.
    kind: String,
    /// The resource's name, unless given as KIND/NAME.
    name: Option<String>,
    #[command(flatten)]
    snapshot: SnapshotArgs,
    /// The period that the logs and the timeline cover, such as 30m or 7d.
    #[arg(long, value_name = "DURATION", default_value = "2h", value_parser = positive_duration)]
    since: Duration,
    /// The most lines to take from the end of each log; 0 omits the logs.
    #[arg(long, value_name = "LINES", default_value_t = 10_000)]
    tail: u32,
    /// Where to write the archive and the draft.
    #[arg(long, value_name = "DIR", default_value = ".")]
    output_dir: PathBuf,
}

pub(crate) async fn report(client: &ResourceClient, args: ReportArgs) -> Result<()> {
    let reader = args.snapshot.reader(client);
    let (kind, target) = named_target(&args.kind, args.name.as_deref())?;
    let snapshot = args.snapshot.read(&reader, kind, target).await?;
    let (resource, start) = (&snapshot.resource, snapshot.time.checked_sub(args.since)?);
    let (objects, logs, history) = tokio::join!(
        objects::read(&reader, &snapshot),
        logs::read(&reader, &snapshot, start, args.tail as usize),
        History::read(&reader, &snapshot, start),
    );
    let mut redactor = secrets::redactor(&reader, resource, objects.values().flatten()).await;
    if let Some(token) = snapshot
        .prometheus
        .as_ref()
        .and_then(|it| it.token.as_ref())
    {
        redactor.learn_secret(token);
    }
    let failures = reader.failures();
    let timeline = Timeline::new(start, resource, &objects, &logs, &history);
    let postmortem = Postmortem {
        snapshot: &snapshot,
        timeline: &timeline,
        history: &history,
        failures: &failures,
        redactor: &redactor,
    };

    let mut archive = Archive::new(&redactor);
    let mut status = snapshot.document(&failures);
    status["cliVersion"] = env!("CARGO_PKG_VERSION").into();
    archive.add_json("status.json", status);
    archive.add_text(
        "status.txt",
        &(screen::render(&snapshot) + &screen::not_read(&failures)),
    );
    archive.add_json("resource.json", resource.clone());
    archive.add_json("timeline.json", json!(timeline.entries));
    archive.add_json("objectives.json", json!(history));
    for (plural, list) in &objects {
        archive.add_json(&format!("objects/{plural}.json"), json!(list));
    }
    for member in &snapshot.members {
        if let Some(status) = &member.status {
            archive.add_json(&format!("members/{}.json", member.name), json!(status));
        }
        if let Some(metrics) = &member.metrics {
            archive.add_text(&format!("members/{}.prom", member.name), metrics);
        }
    }
    for log in &logs {
        archive.add_text(&log.path, &log.text);
    }
    let kind = text(&resource["kind"]).to_lowercase();
    let label = format!("{kind}-{}-{}", namespace(resource), name(resource));
    let [archive, draft] = archive.write(
        &args.output_dir,
        &label,
        snapshot.time,
        &postmortem.to_string(),
    )?;
    print(&printable(&format!(
        "Support archive:  {}\nPostmortem draft: {}\n{}",
        archive.display(),
        draft.display(),
        redactor.text(&screen::not_read(&failures)),
    )))
}
