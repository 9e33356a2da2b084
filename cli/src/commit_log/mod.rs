//! `quorate kafka`: topics and consumer groups from a terminal. It uses only the Kafka protocol, so it also works with Kafka.

mod args;
mod groups;
mod produce;
mod replay;
mod show;

use std::io::{self, BufWriter, ErrorKind, stdout};
use std::path::PathBuf;

use anyhow::{Context, Result, bail, ensure};
use quorate_kind_clients::commit_log::client::Client;
use quorate_kind_clients::commit_log::endpoints;
use quorate_kind_clients::commit_log::tls::TlsConfig;
use quorate_kind_clients::table::lines;
use quorate_local::{Control, resource_types};

use crate::output::print;
use show::TailOptions;

pub(crate) use args::{KafkaArgs, KafkaCommand};

const KIND: &str = "commitlogs";

/// Runs a subcommand. `control` connects to the running `up`, and is needed only without `--at`.
pub(crate) async fn kafka(control: Result<Control>, args: KafkaArgs) -> Result<()> {
    let (addresses, trust) = match args.at.is_empty() {
        true => discover_brokers(&control?, &args.namespace, args.of.as_deref()).await?,
        false => {
            let read = |file: PathBuf| {
                let pem = std::fs::read(&file);
                let pem = pem.with_context(|| format!("{} cannot be read", file.display()))?;
                TlsConfig::new(&pem, None)
            };
            (args.at, args.ca.map(read).transpose()?)
        }
    };
    let password = || {
        std::env::var("KAFKA_PASSWORD")
            .context("--user needs the password in the variable KAFKA_PASSWORD")
    };
    let login = args
        .user
        .map(|user| password().map(|password| (user, password)))
        .transpose()?;
    // The client is blocking.
    tokio::task::spawn_blocking(move || {
        run(
            Client::new(addresses, trust).with_login(login),
            args.command,
        )
    })
    .await?
}

fn run(mut client: Client, command: KafkaCommand) -> Result<()> {
    let client = &mut client;
    let rows = match command {
        KafkaCommand::Topics { topic: None } => show::topics(client)?,
        KafkaCommand::Topics { topic: Some(topic) } => show::partitions(client, &topic)?,
        KafkaCommand::Groups => groups::groups(client)?,
        KafkaCommand::Lag { group } => groups::lag(client, &group)?,
        KafkaCommand::Produce { topic, keys } => {
            let written = produce::produce(client, &topic, keys.as_deref())?;
            eprintln!("{written} records written.");
            return Ok(());
        }
        KafkaCommand::Tail {
            topic,
            tail,
            all,
            follow,
            keys,
        } => {
            let shown = TailOptions {
                last: (!all).then_some(tail),
                follows: follow,
                with_keys: keys,
            };
            let shown = show::tail(client, &topic, shown, &mut BufWriter::new(stdout().lock()));
            return shown.or_else(ignore_broken_pipe);
        }
        KafkaCommand::Replay(args) => {
            return replay::replay(client, &args, &mut BufWriter::new(stdout().lock()))
                .or_else(ignore_broken_pipe);
        }
        KafkaCommand::Verify { topics } => {
            let (rows, is_whole) = show::verify(client, &topics)?;
            print(&lines(&rows))?;
            ensure!(
                is_whole,
                "verification failed: records are missing or corrupt"
            );
            return Ok(());
        }
    };
    print(&lines(&rows))
}

/// The reader may close the pipe, as `head` does.
fn ignore_broken_pipe(error: anyhow::Error) -> Result<()> {
    match error.downcast_ref::<io::Error>() {
        Some(gone) if gone.kind() == ErrorKind::BrokenPipe => Ok(()),
        _ => Err(error),
    }
}

/// The broker addresses and TLS configuration of the selected CommitLog.
async fn discover_brokers(
    control: &Control,
    namespace: &str,
    name: Option<&str>,
) -> Result<(Vec<String>, Option<TlsConfig>)> {
    let resource_type = resource_types()
        .named(KIND)
        .context("this build has no such kind")?;
    let response = control.get(resource_type, Some(namespace), name).await?;
    let resource = match (name, response["items"].as_array().map(Vec::as_slice)) {
        (Some(_), _) => &response,
        (None, Some([only])) => only,
        (None, Some([])) => bail!("no CommitLog runs in namespace {namespace}"),
        (None, _) => bail!("there are several CommitLogs: select one with --of"),
    };
    let authority = control.trust_anchor(resource_type, resource).await?;
    let trust = authority.map(|one| TlsConfig::new(&one.pem, Some(one.name)));
    Ok((endpoints(resource)?, trust.transpose()?))
}
