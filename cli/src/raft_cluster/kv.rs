//! `quorate kv`: reads, writes and watches the keys of a RaftCluster.

use std::ffi::OsString;
use std::io::{ErrorKind, IsTerminal, Read, Write, stdin, stdout};
use std::path::PathBuf;

use anyhow::Result;
use clap::{Args, Subcommand, ValueEnum};
use http_body_util::BodyExt;
use quorate_kind_clients::discovery;
use quorate_kind_clients::raft_cluster::{Client, decode};
use quorate_net_client::http::{Endpoints, escape, status_of, text};
use quorate_resource_client::{Access, ResourceClient};
use serde_json::Value;

use super::password;

#[derive(Debug, Args)]
pub(crate) struct KvArgs {
    #[command(subcommand)]
    command: KvCommand,
    /// The RaftCluster, if the namespace has several.
    #[arg(long, global = true, value_name = "NAME")]
    of: Option<String>,
    /// The URLs of members, for a direct connection. A password is read from QUORATE_KV_PASSWORD.
    #[arg(long, global = true, env = "QUORATE_KV_URL", value_name = "URL", value_delimiter = ',', conflicts_with_all = ["of", "namespace", "context", "kubeconfig"])]
    at: Vec<String>,
    /// The CA certificate for https URLs.
    #[arg(long, global = true, value_name = "FILE")]
    ca: Option<PathBuf>,
    /// The name to verify in the certificate, if it differs from the URL's host.
    #[arg(long, global = true, value_name = "NAME", requires = "ca")]
    server_name: Option<String>,
}

#[derive(Debug, Subcommand)]
enum KvCommand {
    /// Prints a key's value, and exits with 1 if there is none.
    Get {
        /// The key.
        key: OsString,
        /// Reads without a leader. The value may be out of date.
        #[arg(long)]
        stale: bool,
    },
    /// Sets a key, and prints the revision.
    Put {
        /// The key.
        key: OsString,
        /// The value. Without it, standard input is read.
        #[arg(allow_negative_numbers = true)]
        value: Option<OsString>,
        /// Writes only if the key was last changed at this revision; 0 means that it must not exist.
        #[arg(long, value_name = "REVISION")]
        if_revision: Option<u64>,
    },
    /// Deletes a key, and prints the revision.
    Delete {
        /// The key.
        key: OsString,
        /// Deletes only if the key was last changed at this revision.
        #[arg(long, value_name = "REVISION")]
        if_revision: Option<u64>,
    },
    /// Prints the revision, key and value of each key with a prefix.
    List {
        /// The prefix. [default: all keys]
        prefix: Option<OsString>,
        /// Reads without a leader. The values may be out of date.
        #[arg(long)]
        stale: bool,
        /// The output format.
        #[arg(short, long, value_enum, default_value_t)]
        output: Format,
    },
    /// Prints each change of a key, and continues on another member after a failure.
    Watch {
        /// The key. [default: all keys]
        key: Option<OsString>,
        /// Watches all keys that begin with KEY.
        #[arg(long)]
        prefix: bool,
        /// The first revision to print. [default: the next]
        #[arg(long, value_name = "REVISION")]
        from: Option<u64>,
        /// The output format.
        #[arg(short, long, value_enum, default_value_t)]
        output: Format,
    },
}

#[derive(Clone, Copy, Debug, Default, ValueEnum)]
enum Format {
    /// Fields separated by tabs, with control characters escaped.
    #[default]
    Text,
    /// JSON lines, with keys and values in base64.
    Json,
}

pub(crate) async fn kv(host: Result<ResourceClient>, args: KvArgs) -> Result<()> {
    let mut authorization = password::from_environment();
    let mut endpoints = if args.at.is_empty() {
        let access = Access::find(&host?, "raftclusters", args.of.as_deref()).await?;
        if authorization.is_none() {
            authorization = password::from_secret(&access).await?;
        }
        discovery::endpoints(&access.with_ca_file(args.ca.as_deref())?).await?
    } else {
        Endpoints::at(&args.at)?
    };
    endpoints.authorization = authorization;
    endpoints.warn = Some(crate::warn);
    let client = Client(endpoints.trusting(args.ca.as_deref(), args.server_name)?);
    match run(&client, args.command).await {
        Err(error) if error.downcast_ref::<OutputClosed>().is_some() => Ok(()),
        Err(error) if status_of(&error) == Some(401) => anyhow::bail!(
            "the password is missing or wrong: set {}",
            password::VARIABLE
        ),
        result => result,
    }
}

async fn run(client: &Client, command: KvCommand) -> Result<()> {
    let consistency = |stale| {
        if stale {
            "consistency=stale"
        } else {
            "consistency=linearizable"
        }
    };
    let condition = |revision| match revision {
        0 => ("if-none-match", "*".to_owned()),
        revision => ("if-match", format!("\"{revision}\"")),
    };
    match command {
        KvCommand::Get { key, stale } => {
            let response = client
                .read(&format!(
                    "/kv/{}?{}",
                    escape(key.as_encoded_bytes()),
                    consistency(stale)
                ))
                .await?;
            emit(response.collect().await?.to_bytes())?;
            emit(if stdout().is_terminal() { "\n" } else { "" })
        }
        KvCommand::Put {
            key,
            value,
            if_revision,
        } => {
            let mut bytes = Vec::new();
            match value {
                Some(value) => bytes = value.into_encoded_bytes(),
                None => _ = stdin().read_to_end(&mut bytes)?,
            }
            emit(format!(
                "{}\n",
                client
                    .write(
                        key.as_encoded_bytes(),
                        Some(bytes.into()),
                        if_revision.map(condition)
                    )
                    .await?
            ))
        }
        KvCommand::Delete { key, if_revision } => emit(format!(
            "{}\n",
            client
                .write(key.as_encoded_bytes(), None, if_revision.map(condition))
                .await?
        )),
        KvCommand::List {
            prefix,
            stale,
            output,
        } => {
            list(
                client,
                &format!(
                    "/kv?prefix={}&{}",
                    escape(prefix.unwrap_or_default().as_encoded_bytes()),
                    consistency(stale)
                ),
                output,
            )
            .await
        }
        KvCommand::Watch {
            key,
            prefix,
            from,
            output,
        } => {
            let parameter = if prefix || key.is_none() {
                "prefix"
            } else {
                "key"
            };
            let filter = format!(
                "{parameter}={}",
                escape(key.unwrap_or_default().as_encoded_bytes())
            );
            client
                .watch(&filter, from, |line| print_changes(line, output))
                .await
        }
    }
}

async fn list(client: &Client, path: &str, format: Format) -> Result<()> {
    let mut start = Vec::new();
    loop {
        let page: Value = serde_json::from_str(
            &text(
                client
                    .read(&format!("{path}&start={}", escape(start)))
                    .await?,
            )
            .await?,
        )?;
        for entry in page["entries"].as_array().into_iter().flatten() {
            emit(match format {
                Format::Json => format!("{entry}\n"),
                Format::Text => format!("{}\t{}\n", entry["revision"], pair(entry)?),
            })?;
        }
        start = decode(&page["next"])?;
        if start.is_empty() {
            return Ok(());
        }
    }
}

fn print_changes(line: &Value, format: Format) -> Result<()> {
    let mut events = line["events"].as_array().into_iter().flatten();
    match format {
        Format::Json => emit(format!("{line}\n")),
        Format::Text => events.try_for_each(|event| {
            emit(format!(
                "{}\t{}\t{}\n",
                line["revision"],
                event["type"].as_str().unwrap_or_default(),
                pair(event)?
            ))
        }),
    }
}

fn pair(entry: &Value) -> Result<String> {
    Ok(format!(
        "{}\t{}",
        printable(&decode(&entry["key"])?),
        printable(&decode(&entry["value"])?)
    ))
}

/// Escapes what would break a line or control a terminal.
fn printable(bytes: &[u8]) -> String {
    let mut text = String::new();
    for chunk in bytes.utf8_chunks() {
        for character in chunk.valid().chars() {
            match character.is_control() || character == '\\' {
                true => text.extend(character.escape_default()),
                false => text.push(character),
            }
        }
        text += &chunk.invalid().escape_ascii().to_string();
    }
    text
}

/// The reader of the output has gone, as after `| head`. It ends the command without an error.
#[derive(Debug)]
struct OutputClosed;

impl std::fmt::Display for OutputClosed {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("standard output is closed")
    }
}

fn emit(bytes: impl AsRef<[u8]>) -> Result<()> {
    match stdout()
        .write_all(bytes.as_ref())
        .and_then(|()| stdout().flush())
    {
        Err(error) if error.kind() == ErrorKind::BrokenPipe => {
            Err(anyhow::Error::msg(OutputClosed))
        }
        result => Ok(result?),
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn text_output_keeps_one_entry_on_one_line() {
        assert_eq!(
            super::printable(b"\"\xc3\xa9\"\t\n\\\x1b\xff"),
            r#""é"\t\n\\\u{1b}\xff"#
        );
    }
}
