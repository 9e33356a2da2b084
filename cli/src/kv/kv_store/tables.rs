//! `quorate kv import` and `export` on a KvStore: copies DynamoDB tables.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_dynamodb_client::{Client, Credentials, Location, Options, Transport};
use quorate_kind_clients::discovery::PortForwards;
use quorate_outbound::{Outbound, Proxies, Trust, client_config};
use quorate_resource_client::Access;

use crate::cutover_signal;
use crate::kv::args::{CopyOptions, ExportArgs, ImportArgs};
use crate::kv::backend::Target;
use crate::kv::output::{emit, progress};
use crate::kv::password;
use crate::outbound::outbound;

const PORT: &str = "dynamodb";
const DEFAULT_PARALLEL: u8 = 8;
/// How long the streams must have had no write after Ctrl-C. A record appears some time after its write.
const MIN_IDLE: Duration = Duration::from_secs(10);

pub(super) async fn import(target: Target, args: ImportArgs) -> Result<()> {
    ensure!(
        args.from_cert.is_none() && args.from_user.is_none(),
        "--from-cert and --from-user are for etcd, which a KvStore does not import; select another resource with --of"
    );
    let mut source = other_end(&args.from, args.from_ca.as_deref(), &args.copy)?;
    if let Location::Endpoint(client) = &mut source {
        if let Some(url) = &args.streams_endpoint {
            client.set_streams_url(url)?;
        }
        if let Some(units) = args.read_capacity {
            client.limit_reads(units);
        }
    } else {
        ensure!(
            args.read_capacity.is_none(),
            "--read-capacity applies to a URL, but {source} is a folder"
        );
    }
    copy(&source, &store(target).await?, args.copy, "import").await
}

pub(super) async fn export(source: Target, args: ExportArgs) -> Result<()> {
    let target = other_end(&args.to, args.to_ca.as_deref(), &args.copy)?;
    copy(&store(source).await?, &target, args.copy, "export").await
}

async fn copy(
    source: &Location,
    target: &Location,
    args: CopyOptions,
    command: &str,
) -> Result<()> {
    ensure!(args.follow || args.idle.is_none(), "--idle needs --follow");
    let idle = args.idle.map_or(MIN_IDLE, Duration::from_secs);
    let options = Options {
        tables: args.table,
        parallel: args.parallel.unwrap_or(DEFAULT_PARALLEL).into(),
        follow: args.follow.then_some(idle),
        have_writers_stopped: args.idle.is_none().then_some(cutover_signal::has_arrived),
        overwrite: args.overwrite,
        checkpoint: args
            .checkpoint
            .unwrap_or_else(|| format!("kv-{command}.checkpoint").into()),
        report: progress,
    };
    for (table, items) in quorate_dynamodb_client::copy(source, target, options).await? {
        emit(format!("{table}\t{items}\n"))?;
    }
    Ok(())
}

/// The value of `--from` or `--to`.
fn other_end(values: &[String], ca: Option<&Path>, options: &CopyOptions) -> Result<Location> {
    // The argument was split at commas, which a path may contain.
    let name = values.join(",");
    if !name.contains("://") {
        ensure!(
            ca.is_none() && options.profile.is_none(),
            "a CA or a profile applies to a URL, but {name} is a folder"
        );
        return Ok(Location::Folder(std::path::absolute(name)?));
    }
    let bundle = std::env::var_os("AWS_CA_BUNDLE").filter(|it| !it.is_empty());
    let ca = ca.or(bundle.as_deref().map(Path::new));
    let transport = Transport::new(outbound(ca, None)?);
    let client = Client::new(
        name,
        values,
        Credentials::from_environment(options.profile.as_deref())?,
        transport,
        crate::warn,
    )?;
    Ok(Location::Endpoint(Box::new(client)))
}

async fn store(target: Target) -> Result<Location> {
    Ok(Location::Endpoint(Box::new(connect(target).await?)))
}

/// The KvStore's DynamoDB port, on either host.
pub(super) async fn connect(target: Target) -> Result<Client> {
    let access = target.access.context(
        "--at and QUORATE_KV_URL do not name the DynamoDB port; select the KvStore with --of",
    )?;
    let anchor = access.trust_anchor().await?;
    let scheme = if anchor.is_some() { "https" } else { "http" };
    let mut transport = Transport::new(Outbound {
        tls: client_config(
            anchor
                .as_ref()
                .map_or(Trust::Nothing, |it| Trust::Only(&it.pem)),
        )?,
        // The members are on this machine, or behind port-forwards.
        proxies: Proxies::default(),
    });
    transport.server_name = target.server_name.or(anchor.map(|it| it.name));
    let mut urls = Vec::new();
    if let Some(forwards) = PortForwards::of(&access).await? {
        for member in access.members().await?.iter().filter(|it| it.is_ready) {
            urls.extend(
                member
                    .port(PORT)
                    .map(|port| format!("{scheme}://{}:{port}", member.name)),
            );
        }
        transport.dialer = Some(Arc::new(forwards));
    } else if let Some(listed) = access.resource()["status"]["endpoints"].get(PORT) {
        urls = serde_json::from_value(listed.clone())?;
    }
    let name = access.resource()["metadata"]["name"]
        .as_str()
        .context("the resource has no name")?;
    Client::new(
        format!("kvstore/{name}"),
        &urls,
        credentials(&access).await?,
        transport,
        crate::warn,
    )
}

async fn credentials(access: &Access) -> Result<Credentials> {
    let password = match std::env::var(password::VARIABLE) {
        Ok(given) if !given.is_empty() => Some(given),
        _ => access
            .password()
            .await?
            .map(String::from_utf8)
            .transpose()
            .ok()
            .context("the password must be UTF-8 to sign DynamoDB requests")?,
    };
    // An access key's ID is its key in the Secret.
    Ok(Credentials::new(
        "password",
        password
            .as_deref()
            .unwrap_or("unused")
            .trim_end_matches(['\r', '\n']),
    ))
}
