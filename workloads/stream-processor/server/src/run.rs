//! The subcommand behind `quorate stream run`: runs a script in this process with its state in
//! memory, and prints the rows of its sinks. It writes no topic and commits no offset.

use std::collections::BTreeSet;
use std::io::{self, Write};
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Instant;

use anyhow::{Context, Result, bail, ensure};
use clap::Parser;
use quorate_server_base::resolve::Resolver;
use quorate_stream_processor_core::embedded::Cluster;
use quorate_stream_processor_core::{Config, Effect};
use quorate_stream_processor_operators::Change;
use quorate_stream_processor_operators::formats::write_json_row;
use quorate_stream_sql::{Mode, Operation, Plan, SourceConnector, compile_with};
use quorate_wire::stream_processor::{Job, JobPhase, JobStatus};

use crate::clients::Clients;
use crate::driver::now;
use crate::handle::{Event, Handle};

/// Run a script and print its rows
#[derive(Parser)]
#[command(bin_name = "quorate-stream-processor run")]
struct Args {
    /// File with the script, or - for standard input
    file: PathBuf,
    /// Brokers of the tables that name none
    #[arg(long)]
    bootstrap_servers: Option<String>,
    /// Schema registry of the Avro tables that name none
    #[arg(long)]
    registry_url: Option<String>,
    /// JSON that binds the files with certificates and passwords to brokers and schema registries
    #[arg(long, default_value = "{}")]
    connections: String,
    /// Hosts file with `IP NAME` lines; checked before DNS
    #[arg(long)]
    hosts_file: Option<PathBuf>,
    /// Stop after this many rows
    #[arg(long)]
    limit: Option<usize>,
}

pub fn main() -> ExitCode {
    let is_closed = |error: &io::Error| error.kind() == io::ErrorKind::BrokenPipe;
    match run(Args::parse_from(std::env::args_os().skip(1))) {
        Err(error) if !error.downcast_ref().is_some_and(is_closed) => {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
        _ => ExitCode::SUCCESS,
    }
}

fn run(args: Args) -> Result<()> {
    let (sql, plan) = load(&args).with_context(|| args.file.display().to_string())?;
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build()?;
    let _context = runtime.enter();
    let (handle, inbox) = Handle::new();
    let clients = Clients::new(
        &args.connections,
        Default::default(),
        Ipv4Addr::UNSPECIFIED.into(),
        Resolver::new(args.hosts_file).into(),
        handle,
    )?;
    let config = Config {
        mode: Mode::Interactive,
        capture_sinks: true,
        ..Config::new("run-0".into(), "run".into(), fastrand::u64(1..))
    };
    let job = Job {
        sql,
        bootstrap_servers: args.bootstrap_servers,
        registry_url: args.registry_url,
        ..Job::default()
    };
    let (mut cluster, origin) = (Cluster::new(config, job), Instant::now());
    let (mut remaining, mut warned) = (args.limit.unwrap_or(usize::MAX), BTreeSet::new());
    while remaining > 0 && cluster.status().phase != JobPhase::Finished {
        let first = inbox.recv_timeout(cluster.deadline().saturating_sub(origin.elapsed()));
        for event in first.into_iter().chain(inbox.try_iter()) {
            let Event::Input(input) = event else {
                unreachable!("the clients send only inputs");
            };
            cluster.input(0, input);
        }
        for (_, effect) in cluster.poll(now(origin))? {
            match effect {
                Effect::Kafka(call) => clients.kafka.send(call),
                Effect::Schema(request) => clients.resolve_schema(request),
                Effect::Rows(sink, mut changes) => {
                    changes.truncate(remaining);
                    remaining -= changes.len();
                    print(&plan, sink, &changes)?;
                }
                _ => {}
            }
        }
        report(cluster.status(), &mut warned)?;
    }
    Ok(())
}

fn load(args: &Args) -> Result<(String, Plan)> {
    let sql = match args.file.to_str() {
        Some("-") => io::read_to_string(io::stdin())?,
        _ => std::fs::read_to_string(&args.file)?,
    };
    let plan = compile_with(&sql, Mode::Interactive)?;
    ensure!(!plan.nodes.is_empty(), "the script has no INSERT or SELECT");
    for node in &plan.nodes {
        if let Operation::Source(source) = &node.operation
            && let SourceConnector::Kafka(kafka) = &source.connector
            && kafka.table.bootstrap_servers.is_empty()
            && args.bootstrap_servers.is_none()
        {
            bail!(kafka.table.position.error("the table names no brokers; set 'properties.bootstrap.servers', or pass --bootstrap-servers"));
        }
    }
    Ok((sql, plan))
}

/// Prints a line per row. It starts with the table's name if the script has several sinks.
fn print(plan: &Plan, sink: usize, changes: &[Change]) -> io::Result<()> {
    let sinks = plan
        .nodes
        .iter()
        .filter(|node| matches!(node.operation, Operation::Sink(_)));
    let prefix = match &plan.nodes[sink].operation {
        Operation::Sink(sink) if sinks.count() > 1 => format!("{} ", sink.table),
        _ => String::new(),
    };
    let mut lines = Vec::new();
    for change in changes {
        write!(lines, "{prefix}{} ", change.kind.symbol())?;
        write_json_row(&plan.nodes[sink].columns, &change.row, &mut lines);
        lines.push(b'\n');
    }
    io::stdout().write_all(&lines)
}

/// Fails if the job has halted. Otherwise prints each warning once.
fn report(status: &JobStatus, warned: &mut BTreeSet<String>) -> Result<()> {
    let mut problems = status
        .problems
        .iter()
        .map(|problem| problem.message.as_str());
    if matches!(status.phase, JobPhase::Paused | JobPhase::Stopped) {
        bail!("{}", problems.next().expect("a halted job has a problem"));
    }
    let late = (status.late_records > 0)
        .then_some("late records were skipped; increase the watermark's delay to include them");
    let undecodable =
        (status.undecodable_records > 0).then_some("undecodable records or fields were skipped");
    for warning in problems.chain(late).chain(undecodable) {
        if warned.insert(warning.into()) {
            eprintln!("warning: {warning}");
        }
    }
    Ok(())
}
