//! `quorate kafka`: topics and consumer groups from a terminal. It uses only the Kafka protocol, so it also works with Kafka.

mod args;
pub(crate) mod client;
mod groups;
pub(crate) mod read;
mod show;
mod tls;
pub(crate) mod write;

use std::io::{self, BufWriter, ErrorKind, stdout};
use std::path::PathBuf;

use anyhow::{Context, Result, bail, ensure};
use quorate_local::{Control, sorts};
use serde_json::Value;

use crate::get::{lines, print};
use client::Client;
use show::Shown;
use tls::Trust;

pub(crate) use args::{TopicsArgs, TopicsCommand};

const KIND: &str = "commitlogs";

/// Runs a subcommand. `control` connects to the running `up`, and is needed only without `--at`.
pub(crate) async fn log(control: Result<Control>, args: TopicsArgs) -> Result<()> {
    let (addresses, trust) = match args.at.is_empty() {
        true => place(&control?, &args.namespace, args.of.as_deref()).await?,
        false => {
            let read = |file: PathBuf| {
                let pem = std::fs::read(&file);
                let pem = pem.with_context(|| format!("{} cannot be read", file.display()))?;
                Trust::new(&pem, None)
            };
            (args.at, args.ca.map(read).transpose()?)
        }
    };
    // The client is blocking.
    tokio::task::spawn_blocking(move || run(Client::new(addresses, trust), args.command)).await?
}

fn run(mut client: Client, command: TopicsCommand) -> Result<()> {
    let client = &mut client;
    let rows = match command {
        TopicsCommand::Topics { topic: None } => show::topics(client)?,
        TopicsCommand::Topics { topic: Some(topic) } => show::partitions(client, &topic)?,
        TopicsCommand::Groups => groups::groups(client)?,
        TopicsCommand::Lag { group } => groups::lag(client, &group)?,
        TopicsCommand::Produce { topic, keys } => {
            let written = write::produce(client, &topic, keys.as_deref())?;
            eprintln!("{written} records written.");
            return Ok(());
        }
        TopicsCommand::Tail {
            topic,
            tail,
            all,
            follow,
            keys,
        } => {
            let shown = Shown {
                last: (!all).then_some(tail),
                follows: follow,
                with_keys: keys,
            };
            let shown = show::tail(client, &topic, shown, &mut BufWriter::new(stdout().lock()));
            return shown.or_else(|error| match error.downcast_ref::<io::Error>() {
                // The reader closed the pipe, as `head` does.
                Some(gone) if gone.kind() == ErrorKind::BrokenPipe => Ok(()),
                _ => Err(error),
            });
        }
        TopicsCommand::Verify { topics } => {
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

/// The broker addresses and TLS configuration of the selected CommitLog.
async fn place(
    control: &Control,
    namespace: &str,
    name: Option<&str>,
) -> Result<(Vec<String>, Option<Trust>)> {
    let sort = sorts().named(KIND).context("this build has no such kind")?;
    let answer = control.get(sort, Some(namespace), name).await?;
    let resource = match (name, answer["items"].as_array().map(Vec::as_slice)) {
        (Some(_), _) => &answer,
        (None, Some([only])) => only,
        (None, Some([])) => bail!("no CommitLog runs in namespace {namespace}"),
        (None, _) => bail!("there are several CommitLogs: select one with --of"),
    };
    let authority = control.authority(sort, resource).await?;
    let trust = authority.map(|one| Trust::new(&one.pem, Some(one.name)));
    Ok((endpoints(resource)?, trust.transpose()?))
}

pub(crate) fn endpoints(resource: &Value) -> Result<Vec<String>> {
    let endpoints = resource["status"]["endpoints"]["client"].as_array();
    let endpoints = endpoints.filter(|endpoints| !endpoints.is_empty());
    let endpoints = endpoints.context("no broker serves clients yet")?;
    let addresses = endpoints.iter().map(|endpoint| {
        let address = endpoint.as_str().and_then(|one| one.split_once("://"));
        let address = address.map(|(_, address)| address.to_owned());
        address.with_context(|| format!("{endpoint} is not a valid address"))
    });
    addresses.collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn brokers_are_found_where_clients_find_them() {
        let of = |urls: &[&str]| {
            let resource = json!({ "status": { "endpoints": { "client": urls } } });
            endpoints(&resource).map_err(|why| why.to_string())
        };
        assert_eq!(of(&["kafka://a:1", "kafka://b:2"]).unwrap(), ["a:1", "b:2"]);
        assert_eq!(of(&["kafka+ssl://a:1"]).unwrap(), ["a:1"]);
        assert!(of(&[]).is_err());
    }
}
