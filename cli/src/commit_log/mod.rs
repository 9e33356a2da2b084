//! `quorate kafka`: topics, ACLs and consumer groups. It uses only the Kafka protocol, so
//! it also works with Kafka.

mod acls;
mod args;
mod declared;
mod groups;
mod produce;
mod replay;
mod reset;
mod show;
mod topics;

use std::io::{self, BufWriter, ErrorKind, stdout};
use std::path::Path;

use anyhow::{Context, Result, ensure};
use quorate_kind_clients::commit_log::client::Client;
use quorate_kind_clients::commit_log::tls::TlsConfig;
use quorate_kind_clients::commit_log::{client_of, login};
use quorate_kind_clients::table::lines;
use quorate_resource_client::{Access, ResourceClient};

use crate::output::print;
use show::TailOptions;

pub(crate) use args::{KafkaArgs, KafkaCommand};

const KIND: &str = "commitlogs";

/// Runs a subcommand. `host` is needed only without `--at`.
pub(crate) async fn kafka(host: Result<ResourceClient>, args: KafkaArgs) -> Result<()> {
    let given = args.user.clone().zip(std::env::var("KAFKA_PASSWORD").ok());
    let client = if args.at.is_empty() {
        discover(&host?, &args, given).await?
    } else {
        ensure!(
            args.user.is_none() || given.is_some(),
            "--user needs the password in the variable KAFKA_PASSWORD"
        );
        let read = |file: &Path| {
            let pem = std::fs::read(file);
            let pem = pem.with_context(|| format!("{} cannot be read", file.display()))?;
            anyhow::Ok(TlsConfig::new(&pem, None)?)
        };
        Client::new(args.at, args.ca.as_deref().map(read).transpose()?).with_login(given)
    };
    // The client is blocking.
    tokio::task::spawn_blocking(move || run(client.with_warnings(crate::warn), args.command))
        .await?
}

fn run(mut client: Client, command: KafkaCommand) -> Result<()> {
    let client = &mut client;
    let rows = match command {
        KafkaCommand::Topics { topic: None } => client.retry(show::topics)?,
        KafkaCommand::Topics { topic: Some(topic) } => {
            client.retry(|client| show::partitions(client, &topic))?
        }
        KafkaCommand::Configs { topic } => topics::configs(client, &topic)?,
        KafkaCommand::CreateTopic(args) => return topics::create(client, &args),
        KafkaCommand::AlterTopic(args) => return topics::alter(client, &args),
        KafkaCommand::DeleteTopic { topic } => return topics::delete(client, &topic),
        KafkaCommand::Acls { owner } => return acls::list(client, owner),
        KafkaCommand::CreateAcl(args) => return acls::create(client, &args),
        KafkaCommand::DeleteAcl(args) => return acls::delete(client, &args),
        KafkaCommand::ResetOffsets(args) => return reset::reset(client, &args),
        KafkaCommand::Groups => client.retry(groups::groups)?,
        KafkaCommand::Lag { group } => client.retry(|client| groups::lag(client, &group))?,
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

/// A client of the selected CommitLog. The users Secret is read only if no login is given.
async fn discover(
    host: &ResourceClient,
    args: &KafkaArgs,
    given: Option<(String, String)>,
) -> Result<Client> {
    let access = Access::find(host, KIND, args.of.as_deref()).await?;
    let access = access.with_ca_file(args.ca.as_deref())?;
    declared::ensure_undeclared(access.resource(), &args.command)?;
    let auth = access.auth();
    ensure!(
        auth.is_null() || !auth["usersSecretName"].is_null(),
        "the CommitLog accepts only client certificates, and this command uses SASL; set \
         spec.auth.usersSecretName"
    );
    let login = match given {
        Some(given) => Some(given),
        None => login(&access, args.user.as_deref())
            .await
            .context("cannot read the password (--user with KAFKA_PASSWORD can supply it)")?,
    };
    Ok(client_of(&access).await?.with_login(login))
}
