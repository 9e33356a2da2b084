//! `quorate stream run`: executes the member's binary in its single-process mode. A CommitLog is
//! reached through the proxy of `quorate connect`, which works on both hosts.

use std::io::{Seek, Write};
use std::os::fd::IntoRawFd;
use std::os::unix::process::CommandExt;

use anyhow::{Context, Result, ensure};
use quorate_resource_client::Access;
use quorate_stream_sql::{Operation, Plan, SourceConnector};
use quorate_wire::stream_processor::{Connection, Connections};
use rustix::io::{FdFlags, fcntl_setfd};
use serde_json::json;

use super::args::RunArgs;
use crate::connect::{ConnectArgs, connect_with};
use crate::host::HostArgs;

const BINARY: &str = "quorate-stream-processor";

pub(super) async fn run(host: &HostArgs, args: &RunArgs, sql: &str, plan: &Plan) -> Result<()> {
    let mut command = crate::sibling::command(BINARY)?;
    command
        .args(["run", &inherited_file(sql)?])
        .args(args.limit.map(|rows| format!("--limit={rows}")));
    if !args.at.is_empty() {
        let password = args
            .user
            .as_ref()
            .map(|_| std::env::var("KAFKA_PASSWORD"))
            .transpose();
        let password = password
            .ok()
            .context("--user needs the password in the variable KAFKA_PASSWORD")?;
        let kafka = connection(
            args,
            args.at.clone(),
            args.user.as_deref().zip(password.as_deref()),
        )?;
        let registry = args.registry_url.clone().map(|url| Connection {
            servers: vec![url],
            ..Connection::default()
        });
        command.args(flags(kafka, registry));
    } else if args.of.is_some() || reads_default_brokers(plan) {
        let advice = "a table names no brokers, so it needs a running CommitLog or --at";
        let client = host.client().await.context(advice)?;
        let log = Access::find(&client, "commitlogs", args.of.as_deref())
            .await
            .context(advice)?;
        let proxy = ConnectArgs {
            kind: "commitlog".into(),
            name: log.resource()["metadata"]["name"].as_str().map(Into::into),
            user: args.user.clone(),
            command: [command.get_program()]
                .into_iter()
                .chain(command.get_args())
                .map(Into::into)
                .collect(),
            ..ConnectArgs::default()
        };
        return connect_with(&client, proxy, &|addresses, login| {
            let kafka = connection(args, vec![addresses[0].clone()], login)?;
            let registry = Connection {
                servers: vec![format!("http://{}", addresses[1])],
                ..kafka.clone()
            };
            Ok(flags(kafka, Some(registry)))
        })
        .await;
    } else {
        ensure!(
            args.user.is_none(),
            "--user needs --at with the brokers that get the password"
        );
    }
    Err(command.exec()).with_context(|| format!("cannot run {BINARY}"))
}

fn reads_default_brokers(plan: &Plan) -> bool {
    plan.nodes.iter().any(|node| {
        matches!(&node.operation, Operation::Source(source)
            if matches!(&source.connector, SourceConnector::Kafka(kafka) if kafka.table.bootstrap_servers.is_empty()))
    })
}

fn connection(
    args: &RunArgs,
    servers: Vec<String>,
    login: Option<(&str, &str)>,
) -> Result<Connection> {
    Ok(Connection {
        servers,
        tls: args.tls || args.tls_dir.is_some(),
        tls_dir: args.tls_dir.clone(),
        sasl_mechanism: login.map(|_| args.mechanism.clone()),
        username: login.map(|(user, _)| user.into()),
        password_file: login
            .map(|(_, password)| inherited_file(password))
            .transpose()?,
        ..Connection::default()
    })
}

/// The flags that make these the default brokers and registry.
fn flags(kafka: Connection, registry: Option<Connection>) -> Vec<String> {
    let mut flags = vec![format!("--bootstrap-servers={}", kafka.servers.join(","))];
    flags.extend(
        registry
            .iter()
            .map(|it| format!("--registry-url={}", it.servers[0])),
    );
    let connections = Connections {
        kafka: vec![kafka],
        registries: Vec::from_iter(registry),
    };
    flags.push(format!("--connections={}", json!(connections)));
    flags
}

/// The path at which the child reads this content. The file has no name, so no signal can leave a
/// password behind.
fn inherited_file(content: &str) -> Result<String> {
    let mut file = tempfile::tempfile().context("cannot create a temporary file")?;
    file.write_all(content.as_bytes())?;
    file.rewind()?;
    fcntl_setfd(&file, FdFlags::empty())?;
    Ok(format!("/dev/fd/{}", file.into_raw_fd()))
}
