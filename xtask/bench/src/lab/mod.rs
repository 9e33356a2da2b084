//! `cargo xtask bench lab`: the linearizability checker beside Porcupine, on the same files.

use std::fs::{self, File};
use std::io::BufReader;
use std::path::{Path, PathBuf};
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use clap::Args;
use quorate_check::{Registers, make_one_read_stale};
use quorate_devtools::say::say;
use quorate_devtools::{target_folder, tool};
use quorate_history::{History, Verdict};
use serde::Deserialize;

use crate::usage;

const PORCUPINE: &str = "github.com/anishathalye/porcupine@v1.3.1";
const MAX_BYTES: u64 = 2 << 30;
/// How many of Porcupine's histories get a row: those on which it is slowest.
const HARDEST: usize = 5;

const MILLION: Registers = Registers {
    operations: 1_000_000,
    clients: 100,
    keys: 1000,
    values: None,
    has_cas: false,
    indeterminate_percent: 0,
};
const WITH_CAS: Registers = Registers {
    values: Some(5),
    has_cas: true,
    indeterminate_percent: 2,
    ..MILLION
};
const ONE_KEY: Registers = Registers {
    operations: 10_000,
    clients: 10,
    keys: 1,
    ..WITH_CAS
};

/// Measures the lab's linearizability checker beside Porcupine, which is built with Go.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  cargo xtask bench lab")]
pub struct Bench {
    /// The time limit of each check.
    #[arg(long, default_value_t = 60)]
    seconds: u64,
    /// A build of the example `check-bench` to measure, instead of building one.
    #[arg(long)]
    binary: Option<PathBuf>,
}

/// One check. Times are seconds.
#[derive(Deserialize)]
struct Measurement {
    verdict: Verdict,
    wall: f64,
    cpu: f64,
    /// The text of /proc/self/status.
    status: String,
    /// The life of the process, which includes reading the file.
    #[serde(skip)]
    total: f64,
}

impl Bench {
    pub fn run(&self, root: &Path) -> Result<()> {
        let folder = tempfile::tempdir()?;
        let data = build_porcupine(folder.path())?;
        let ours = self.binary.clone().map_or_else(|| build_ours(root), Ok)?;
        let compare = |name: &str, history: &History| -> Result<[Measurement; 2]> {
            let file = folder.path().join("history.jsonl");
            history.write_jsonl(File::create(&file)?)?;
            let pair = [
                self.measure(&ours, &file)?,
                self.measure(&folder.path().join("peer"), &file)?,
            ];
            let verdicts = [pair[0].verdict, pair[1].verdict];
            ensure!(
                verdicts[0] == verdicts[1] || verdicts.contains(&Verdict::Unknown),
                "the verdicts on {name} differ: {verdicts:?}"
            );
            Ok(pair)
        };
        say(
            "| history | checker | verdict | check, ms | CPU, ms | with reading, s | peak MiB |\n|---|---|---|---|---|---|---|",
        )?;
        let mut corpus = Vec::new();
        for entry in fs::read_dir(data.join("jepsen"))?.chain(fs::read_dir(data.join("kv"))?) {
            let entry = entry?;
            let name = entry.file_name().display().to_string();
            if name.starts_with("etcd_") || name.starts_with('c') {
                let history = History::read(BufReader::new(File::open(entry.path())?))?;
                if !history.operations.is_empty() {
                    corpus.push((compare(&name, &history)?, name));
                }
            }
        }
        corpus.sort_by(|(a, _), (b, _)| b[1].cpu.total_cmp(&a[1].cpu));
        for (pair, name) in corpus.iter().take(HARDEST) {
            print_rows(name, pair)?;
        }
        let generated = |name: &str, history: History| print_rows(name, &compare(name, &history)?);
        generated("a million, unique values", MILLION.generate(1))?;
        generated(
            "a million, one stale read",
            make_one_read_stale(&MILLION.generate(1)).context("no read")?,
        )?;
        generated("a million, cas, 2% indeterminate", WITH_CAS.generate(1))?;
        generated(
            "10,000 on one key, cas, 2% indeterminate",
            ONE_KEY.generate(1),
        )?;
        let [our_ms, their_ms] = [0, 1].map(|side| {
            corpus
                .iter()
                .map(|(pair, _)| pair[side].cpu * 1e3)
                .sum::<f64>()
        });
        let wins = corpus
            .iter()
            .filter(|(pair, _)| pair[0].cpu < pair[1].cpu)
            .count();
        say(format!(
            "\nAll {} histories of Porcupine: {our_ms:.0} ms of CPU against its {their_ms:.0} ms; less on {wins} of them.",
            corpus.len()
        ))?;
        say(format!("load average {}", usage::load_average()?))
    }

    fn measure(&self, program: &Path, file: &Path) -> Result<Measurement> {
        let started = Instant::now();
        let output = tool::run(
            program,
            &[
                &file.to_string_lossy(),
                &self.seconds.to_string(),
                &MAX_BYTES.to_string(),
            ],
        )?;
        Ok(Measurement {
            total: started.elapsed().as_secs_f64(),
            ..serde_json::from_str(&output)?
        })
    }
}

fn print_rows(name: &str, pair: &[Measurement; 2]) -> Result<()> {
    for (checker, measurement) in ["ours", "Porcupine"].into_iter().zip(pair) {
        let Measurement {
            verdict,
            wall,
            cpu,
            status,
            total,
        } = measurement;
        let (wall, cpu, peak) = (wall * 1e3, cpu * 1e3, usage::rss_peak_in(status)? >> 20);
        say(format!(
            "| {name} | {checker} | {verdict} | {wall:.1} | {cpu:.1} | {total:.2} | {peak} |"
        ))?;
    }
    Ok(())
}

fn build_ours(root: &Path) -> Result<PathBuf> {
    let arguments =
        "build --quiet --release --locked --package quorate-check --example check-bench";
    ensure!(
        tool::cargo(root)
            .args(arguments.split(' '))
            .status()?
            .success(),
        "cannot build check-bench"
    );
    Ok(target_folder()?.join("release/examples/check-bench"))
}

/// Builds the program `peer` in `folder`, and returns the folder of Porcupine's test data.
fn build_porcupine(folder: &Path) -> Result<PathBuf> {
    fs::write(folder.join("main.go"), include_str!("porcupine.go"))?;
    let folder = folder.to_string_lossy();
    let go = |arguments: &[&str]| tool::run("go", &[&["-C", &*folder], arguments].concat());
    go(&["mod", "init", "peer"])?;
    go(&["get", PORCUPINE])?;
    go(&["build"])?;
    Ok(Path::new(go(&["list", "-m", "-f", "{{.Dir}}", PORCUPINE])?.trim()).join("test_data"))
}
