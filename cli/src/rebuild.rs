//! `quorate rebuild`: recovers a resource from the loss of its quorum, or of a part of a sole member's log.

use anyhow::{Result, bail, ensure};
use clap::Args;
use jiff::Timestamp;
use quorate_kind_clients::table::lines;
use quorate_local::REBUILD_FROM;
use quorate_resource_client::ResourceClient;
use serde_json::Value;

use crate::cluster_resource::ClusterResource;
use crate::jsonpath::text;
use crate::output::{print, print_line};

#[derive(Debug, Args)]
#[command(
    after_help = "Example:\n  quorate rebuild raftcluster/demo --from demo-rcl-0 --accept-data-loss"
)]
pub(crate) struct RebuildArgs {
    /// KIND/NAME.
    resource: String,
    /// The pod of the surviving member.
    #[arg(long, value_name = "POD")]
    from: String,
    /// Confirms that writes which the survivor lacks are lost, and that a RaftCluster's other volumes are deleted.
    #[arg(long)]
    accept_data_loss: bool,
}

pub(crate) async fn rebuild(client: Result<ResourceClient>, args: RebuildArgs) -> Result<()> {
    let resource = ClusterResource::new(client?, &args.resource)?;
    let object = resource.get().await?;
    ensure!(
        object["status"]["group"].is_object(),
        "{} has no Raft group, so it has no quorum to rebuild",
        args.resource
    );
    if !args.accept_data_loss {
        return explain_loss(&object, &args.from);
    }
    let mut printed = String::new();
    let is_done = |rebuild: &Value, object: &Value| {
        let progress = text(
            object,
            r#".status.conditions[?(@.reason=="Rebuilding" && @.type=="Progressing")].message"#,
        );
        if !progress.is_empty() && progress != printed {
            print_line(&progress);
            printed = progress;
        }
        rebuild["phase"] == "Refused" || rebuild["phase"] == "Completed"
    };
    let request = format!("{} accept-data-loss {}", args.from, Timestamp::now());
    let rebuild = resource
        .request(
            (REBUILD_FROM, &request),
            "/status/rebuild",
            |_| false,
            is_done,
        )
        .await?;
    ensure!(
        rebuild["phase"] == "Completed",
        "the rebuild was refused: {}",
        text(&rebuild, ".message")
    );
    print(&format!(
        "{}\n{} serves the rebuilt cluster, and the other members are joining\n",
        text(&rebuild, ".message"),
        args.from
    ))
}

/// Prints the operator's diagnosis, and fails with the request for consent.
fn explain_loss(object: &Value, survivor: &str) -> Result<()> {
    let diagnosis = text(
        object,
        r#".status.conditions[?(@.type=="Degraded" && @.status=="True")].message"#,
    );
    if !diagnosis.is_empty() {
        print(&format!("{diagnosis}\n"))?;
    }
    let loss = format!(
        "a rebuild loses every acknowledged write that {survivor} has not received or cannot read"
    );
    if object["kind"] != "RaftCluster" {
        bail!("{loss}, unless another member still has it. To continue, add --accept-data-loss");
    }
    let columns = ["name", "role", "term", "applied"];
    let members = object["status"]["members"].as_array().into_iter().flatten();
    let rows = members.map(|member| columns.map(|it| text(member, &format!(".{it}"))).into());
    let header = columns.map(str::to_uppercase).into();
    print(&lines(&Vec::from_iter(std::iter::once(header).chain(rows))))?;
    bail!(
        "{loss}, and deletes the other members' volumes. Choose the member that has applied the most, and add --accept-data-loss"
    )
}
