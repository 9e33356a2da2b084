//! `quorate logs`: prints the log of a pod, or of all pods of a resource.

use std::io::{self, ErrorKind, IsTerminal, Write, stdout};
use std::ops::ControlFlow;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clap::Args;
use futures::future::join_all;
use jiff::Timestamp;
use quorate_kind_clients::table::printable;
use quorate_resource_client::{
    ClientError, LogOptions, PodLog, Query, ResourceClient, container_name,
};

use crate::selection::named_target;

/// Each open log takes a connection to the API server, or a file.
const MAX_OPEN_LOGS: usize = 32;

#[derive(Debug, Args)]
pub(crate) struct LogsArgs {
    /// A pod, or KIND/NAME for all pods of a resource. Each line then begins with its pod.
    #[arg(value_name = "POD|KIND/NAME")]
    pod: String,
    /// The container. The default is Quorate's own, also beside a sidecar.
    #[arg(short, long, value_name = "NAME")]
    container: Option<String>,
    /// Streams new log lines, also across restarts and from new pods.
    #[arg(short, long)]
    follow: bool,
    /// Prints only this many of the last lines of each pod.
    #[arg(long, value_name = "LINES")]
    tail: Option<usize>,
    /// Prints only lines newer than this, such as 30s, 2h or 7d.
    #[arg(long, value_name = "DURATION", value_parser = crate::units::age)]
    since: Option<Duration>,
    /// Prints the output from before each pod's last restart.
    #[arg(short, long, conflicts_with = "follow")]
    previous: bool,
}

pub(crate) async fn logs(client: &ResourceClient, args: LogsArgs) -> Result<()> {
    let mut printer = Printer::default();
    let result = print_logs(client, &args, &mut printer).await;
    match printer.error {
        None => result,
        Some(error) if error.kind() == ErrorKind::BrokenPipe => Ok(()),
        Some(error) => Err(error).context("cannot write to standard output"),
    }
}

async fn print_logs(client: &ResourceClient, args: &LogsArgs, printer: &mut Printer) -> Result<()> {
    let target = &args.pod;
    let (resource, name) = if target.contains('/') {
        named_target(target, None)?
    } else {
        named_target("pod", Some(target))?
    };
    let options = LogOptions {
        container: args.container.clone(),
        tail: args.tail,
        since: args
            .since
            .and_then(|since| Timestamp::now().checked_sub(since).ok())
            .map(|time| time.max(Timestamp::UNIX_EPOCH)),
        previous: args.previous,
        follow: args.follow,
    };
    let namespace = client.namespace();
    let query = if resource.kind == "Pod" {
        // Locally the log of a deleted pod stays readable.
        if !args.follow || client.find(resource, namespace, name).await?.is_none() {
            let log = client.open_log(namespace, name, &options).await?;
            return Ok(print_pod(name, log, printer).await?);
        }
        Query::new(resource, Some(namespace)).name(name)
    } else {
        ensure!(
            resource.custom.is_some() || resource.kind == "StatefulSet",
            "{} have no logs; name a pod, a StatefulSet or a Quorate resource",
            resource.plural
        );
        printer.has_prefix = true;
        let object = client.get(resource, Some(namespace), Some(name)).await?;
        let pods = client.pods_of(&object).await?;
        if !args.follow {
            ensure!(!pods.is_empty(), "{target} has no pods; see its conditions");
            let names = pods
                .iter()
                .filter_map(|pod| pod["metadata"]["name"].as_str());
            return print_pods(client, &Vec::from_iter(names), &options, printer).await;
        }
        if pods.iter().all(|pod| pod["status"]["phase"] == "Pending") {
            eprintln!("waiting for the pods of {target} to start");
        }
        Query::pods_of(&object)
    };
    if let Some(wanted) = &args.container {
        // While a sidecar is rolled out, only some pods have it.
        let pods = client.list(&query).await?;
        let found = pods.iter().map(|pod| container_name(pod, Some(wanted)));
        found.reduce(Result::or).transpose()?;
    }
    Ok(client
        .follow_logs(query, &options, |line| printer.print(&line.pod, &line.text))
        .await?)
}

/// Prints one log after the other. They are opened together, so the timeouts of the pods on a dead
/// node do not add up.
async fn print_pods(
    client: &ResourceClient,
    pods: &[&str],
    options: &LogOptions,
    printer: &mut Printer,
) -> Result<()> {
    let (mut printed, mut failed) = (0, Vec::new());
    for batch in pods.chunks(MAX_OPEN_LOGS) {
        let logs = batch
            .iter()
            .map(|pod| client.open_log(client.namespace(), pod, options));
        for (pod, log) in batch.iter().zip(join_all(logs).await) {
            let result = match log {
                Ok(log) => print_pod(pod, log, printer).await,
                Err(error) => Err(error),
            };
            match result {
                Ok(()) => printed += 1,
                Err(error) if error.is_forbidden() || printer.error.is_some() => {
                    return Err(error.into());
                }
                Err(
                    error @ ClientError::Refused {
                        code: 400 | 404, ..
                    },
                ) => client.warn(&format!("{pod}: {error}")),
                Err(error) => failed.push(format!("{pod}: {error}")),
            }
        }
    }
    ensure!(failed.is_empty(), failed.join("; "));
    ensure!(printed > 0, "no pod has such a log");
    Ok(())
}

async fn print_pod(pod: &str, log: PodLog, printer: &mut Printer) -> Result<(), ClientError> {
    let mut line = Vec::new();
    let sink = |chunk: &[u8]| {
        for part in chunk.split_inclusive(|byte| *byte == b'\n') {
            line.extend_from_slice(part);
            if line.ends_with(b"\n") && printer.print(pod, &std::mem::take(&mut line)).is_break() {
                return Err(ErrorKind::BrokenPipe.into());
            }
        }
        Ok(())
    };
    let result = log.read(sink).await;
    if !line.is_empty() {
        let _ = printer.print(pod, &line);
    }
    result
}

/// Writes log lines to standard output, and keeps the error that stopped it.
#[derive(Default)]
struct Printer {
    has_prefix: bool,
    error: Option<io::Error>,
}

impl Printer {
    fn print(&mut self, pod: &str, text: &[u8]) -> ControlFlow<()> {
        let prefix = if self.has_prefix {
            format!("[{pod}] ")
        } else {
            String::new()
        };
        let mut line = [
            prefix.as_bytes(),
            text.strip_suffix(b"\n").unwrap_or(text),
            b"\n",
        ]
        .concat();
        if stdout().is_terminal() {
            line = printable(&String::from_utf8_lossy(&line)).into_bytes();
        }
        if let Err(error) = stdout().write_all(&line) {
            self.error = Some(error);
            return ControlFlow::Break(());
        }
        ControlFlow::Continue(())
    }
}
