//! `quorate rebuild`: recovers a RaftCluster from the loss of its quorum.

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
    /// raftcluster/NAME.
    resource: String,
    /// The pod of the surviving member.
    #[arg(long, value_name = "POD")]
    from: String,
    /// Confirms that writes which the survivor lacks are lost, and that the other members' volumes are deleted.
    #[arg(long)]
    accept_data_loss: bool,
}

pub(crate) async fn rebuild(client: Result<ResourceClient>, args: RebuildArgs) -> Result<()> {
    let resource = ClusterResource::new(client?, &args.resource)?;
    ensure!(
        resource.resource_type.kind == "RaftCluster",
        "only a RaftCluster can be rebuilt"
    );
    if !args.accept_data_loss {
        let (object, columns) = (resource.get().await?, ["name", "role", "term", "applied"]);
        let members = object["status"]["members"].as_array().into_iter().flatten();
        let rows = members.map(|member| {
            columns
                .map(|column| text(member, &format!(".{column}")))
                .into()
        });
        print(&lines(
            &std::iter::once(columns.map(str::to_uppercase).into())
                .chain(rows)
                .collect::<Vec<_>>(),
        ))?;
        bail!(
            "a rebuild loses every acknowledged write that {} has not received, and deletes the other members' volumes. \
             Choose the member that has applied the most, and add --accept-data-loss",
            args.from
        );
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
        "{} serves the rebuilt cluster, and the other members are joining\n",
        args.from
    ))
}
