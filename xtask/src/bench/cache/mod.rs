//! One member beside Redis and memcached: the same machine, the same clients, in turns.

mod peer;

use std::io::BufReader;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use cargo_metadata::Message;
use clap::Args;
use serde::Deserialize;

use super::out::Out;
use super::{middle, usage};
use crate::tool;
use peer::Peer;

/// A member of a Cache beside redis-server and memcached, each on the first processor, with the clients on the second.
#[derive(Debug, Args)]
#[command(
    after_help = "Wants redis-server and memcached (Debian's packages). Example:\n  cargo xtask bench cache --rounds 5 --seconds 5"
)]
pub struct Bench {
    /// How often each cell is measured on each server, in turns.
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    /// Of each measurement.
    #[arg(long, default_value_t = 3.0)]
    seconds: f64,
    /// Where the report goes as well.
    #[arg(long)]
    output: Option<PathBuf>,
}

/// Their program, in the member's package.
const CLIENTS: &str = "load";

/// What is measured.
struct Cell {
    name: &'static str,
    /// Of a server, for what it holds.
    megabytes: u64,
    /// Keys of 16 bytes, and bytes of a value: set before.
    keys: u64,
    bytes: u64,
    /// What the clients are told beside that.
    clients: &'static [&'static str],
    /// At half of what the slowest server did in the first cell.
    is_open: bool,
}

impl Cell {
    const fn new(name: &'static str, clients: &'static [&'static str]) -> Self {
        Self {
            name,
            megabytes: 1024,
            keys: 1_000_000,
            bytes: 64,
            clients,
            is_open: false,
        }
    }
}

const CELLS: [Cell; 8] = [
    Cell::new("GET 64 B", &["--what", "get"]),
    Cell::new("SET 64 B", &["--what", "set"]),
    Cell::new(
        "GET 64 B, 16 at once",
        &["--what", "get", "--pipeline", "16"],
    ),
    Cell::new(
        "SET 64 B, 16 at once",
        &["--what", "set", "--pipeline", "16"],
    ),
    Cell {
        keys: 200_000,
        bytes: 1024,
        ..Cell::new("GET 1 KiB", &["--what", "get"])
    },
    Cell::new(
        "GET 64 B, 500 clients",
        &["--what", "get", "--clients", "500"],
    ),
    // Five times what there is room for.
    Cell {
        megabytes: 64,
        keys: 1_800_000,
        bytes: 160,
        ..Cell::new(
            "Zipf 0.99, 1/5 fits",
            &["--what", "aside", "--skew", "0.99"],
        )
    },
    Cell {
        is_open: true,
        ..Cell::new("GET 64 B, half of peak", &["--what", "get"])
    },
];

/// What the clients print.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Found {
    requests: f64,
    per_second: f64,
    p50: f64,
    p99: f64,
    p999: f64,
    hits: f64,
}

/// The middle one of the rounds of each figure.
struct Row {
    per_second: f64,
    /// Of the server, in microseconds per request.
    cpu: f64,
    p99: f64,
}

impl Bench {
    /// Runs it.
    pub fn run(&self, root: &Path) -> Result<()> {
        let release = crate::build_release()?;
        let clients = clients(root)?;
        let mut out = Out::default();
        out.line(&format!(
            "one server on one processor, its clients on another (50 unless told), closed loop, {} rounds of {} s in turns",
            self.rounds, self.seconds
        ))?;
        out.line(&format!(
            "{:<23} {:<10} {:>11} {:>10} {:>7} {:>7} {:>8} {:>7} {:>7}",
            "what",
            "server",
            "requests/s",
            "CPU us/op",
            "p50 us",
            "p99 us",
            "p99.9 us",
            "hits %",
            "RSS MB"
        ))?;
        let mut ratios = Vec::new();
        let mut rate = None;
        for cell in &CELLS {
            let peers = Peer::all(&release, cell.megabytes)?;
            let entries = self.fill(cell, &clients, &peers)?;
            if rate.is_none() {
                ratios.push(told(
                    "memory of an entry of 64 B",
                    &entries,
                    |bytes| *bytes,
                    " B",
                ));
            }
            let open = cell.is_open.then_some(rate).flatten();
            let rows = self.measure(cell, &clients, &peers, open, &mut out)?;
            let least = rows.iter().map(|row| row.per_second).reduce(f64::min);
            rate = rate.or(least.map(|least| least / 2.0));
            ratios.push(told(
                &format!("{}: CPU", cell.name),
                &rows,
                |row| row.cpu,
                " us",
            ));
            ratios.push(told(
                &format!("{}: p99", cell.name),
                &rows,
                |row| row.p99,
                " us",
            ));
        }
        out.line("\nours to Redis' and to memcached's, of the middle rounds; less is better:")?;
        for line in ratios {
            out.line(&line)?;
        }
        out.keep(self.output.as_deref())
    }

    /// Sets every key on each server; how many bytes of its memory each took there.
    fn fill(&self, cell: &Cell, clients: &Path, peers: &[Peer]) -> Result<Vec<f64>> {
        let mut bytes = Vec::new();
        for peer in peers {
            let before = usage::rss_max(&[peer.pid()?])?;
            load(cell, clients, peer, &["--what", "fill", "--pipeline", "16"])?;
            let more = usage::rss_max(&[peer.pid()?])?.saturating_sub(before);
            bytes.push(more as f64 / cell.keys as f64);
        }
        Ok(bytes)
    }

    fn measure(
        &self,
        cell: &Cell,
        clients: &Path,
        peers: &[Peer],
        rate: Option<f64>,
        out: &mut Out,
    ) -> Result<Vec<Row>> {
        let seconds = self.seconds.to_string();
        let rate = rate.unwrap_or(0.0).to_string();
        let arguments = [cell.clients, &["--seconds", &seconds, "--rate", &rate]].concat();
        let mut rounds: Vec<Vec<(Found, f64)>> = peers.iter().map(|_| Vec::new()).collect();
        for _ in 0..self.rounds.max(1) {
            for (peer, found) in peers.iter().zip(&mut rounds) {
                let before = usage::cpu(&[peer.pid()?])?;
                let one = load(cell, clients, peer, &arguments)?;
                let used = usage::cpu(&[peer.pid()?])?.saturating_sub(before);
                let cpu = used.as_secs_f64() * 1e6 / one.requests.max(1.0);
                found.push((one, cpu));
            }
        }
        let mut rows = Vec::new();
        for (peer, found) in peers.iter().zip(rounds) {
            let of = |figure: fn(&Found) -> f64| middle(found.iter().map(|(one, _)| figure(one)));
            let row = Row {
                per_second: of(|one| one.per_second),
                cpu: middle(found.iter().map(|(_, cpu)| *cpu)),
                p99: of(|one| one.p99),
            };
            out.line(&format!(
                "{:<23} {:<10} {:>11.0} {:>10.2} {:>7.0} {:>7.0} {:>8.0} {:>7.1} {:>7.0}",
                cell.name,
                peer.name,
                row.per_second,
                row.cpu,
                of(|one| one.p50),
                row.p99,
                of(|one| one.p999),
                100.0 * of(|one| one.hits),
                usage::rss_max(&[peer.pid()?])? as f64 / 1e6
            ))?;
            rows.push(row);
        }
        Ok(rows)
    }
}

/// Lets the clients loose on a server.
fn load(cell: &Cell, clients: &Path, peer: &Peer, arguments: &[&str]) -> Result<Found> {
    let clients = clients.to_str().context("a path in UTF-8")?;
    let (keys, bytes) = (cell.keys.to_string(), cell.bytes.to_string());
    let all = [
        "-c",
        "1",
        clients,
        &peer.address,
        "--protocol",
        peer.protocol,
    ];
    let all = [
        &all[..],
        &["--keys", &keys, "--bytes", &bytes][..],
        arguments,
    ]
    .concat();
    let said =
        tool::run("taskset", &all).with_context(|| format!("{}: {}", peer.name, cell.name))?;
    serde_json::from_str(&said).with_context(|| said.clone())
}

/// The ratios of a figure of the first to the others'.
fn told<T>(what: &str, rows: &[T], figure: impl Fn(&T) -> f64, unit: &str) -> String {
    let figures: Vec<f64> = rows.iter().map(figure).collect();
    let ratios = figures.iter().skip(1).map(|other| figures[0] / other);
    let ratios: String = ratios.map(|ratio| format!("{ratio:>7.2}")).collect();
    let figures: Vec<_> = figures.iter().map(|one| format!("{one:.1}")).collect();
    format!("{what:<32}{ratios}   ({}{unit})", figures.join(", "))
}

/// Builds the clients; where they are.
fn clients(root: &Path) -> Result<PathBuf> {
    let mut cargo = tool::cargo(root);
    cargo.args([
        "bench",
        "--no-run",
        "--locked",
        "--workspace",
        "--bench",
        CLIENTS,
    ]);
    cargo.arg("--message-format=json").stdout(Stdio::piped());
    let mut building = cargo.spawn().context("cannot run cargo")?;
    let told = BufReader::new(building.stdout.take().context("its output")?);
    let mut found = None;
    for message in Message::parse_stream(told) {
        match message? {
            // The member itself is built too.
            Message::CompilerArtifact(artifact) if artifact.target.name == CLIENTS => {
                found = artifact.executable.or(found);
            }
            _ => {}
        }
    }
    ensure!(
        building.wait()?.success(),
        "the clients cannot be built: see above"
    );
    Ok(found.context("the clients are nowhere")?.into())
}
