//! `quorate lab check`: checks a history file.

use std::fs::{self, File};
use std::io::{self, BufReader};
use std::path::Path;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use quorate_check::{Budget, Checker, Exhausted};
use quorate_history::{CheckResult, History, Verdict, normalize_numbers};
use quorate_kind_clients::shell::shell_words;
use quorate_lab_plan::CheckArgs;
use quorate_lab_report::Run;

use crate::output::{print, print_results};

const POLL_INTERVAL: Duration = Duration::from_millis(20);

pub(crate) fn run(args: &CheckArgs) -> Result<Verdict> {
    let started = Instant::now();
    let (history, results) = match load(args, started) {
        Ok((history, memory)) => {
            let results = check(args, &history, started, memory)?;
            (history, results)
        }
        Err(error) if error.is::<Exhausted>() => (
            History::default(),
            vec![CheckResult::unknown("history", error.to_string())],
        ),
        Err(error) => return Err(error.context(format!("cannot read {}", args.file.display()))),
    };
    let verdict = Verdict::of(&results);
    let arguments = std::env::args_os()
        .skip(1)
        .map(|word| word.to_string_lossy().into_owned());
    let run = Run {
        title: &args.file.to_string_lossy(),
        plan: None,
        seed: None,
        command: &format!("quorate lab {}", shell_words(&Vec::from_iter(arguments))),
        history: &history,
        results: &results,
        verdict,
        warning: None,
    };
    // The report comes first, so that a printed verdict always matches the exit code.
    let report = args
        .out
        .as_ref()
        .map(|folder| quorate_lab_report::write(&run, folder))
        .transpose()?;
    print_results(verdict, &results)?;
    if let Some(path) = report {
        print(&format!("report: {}\n", path.display()))?;
    }
    Ok(verdict)
}

/// Reads the history within the limits, and returns it with the bytes left for the checkers.
fn load(args: &CheckArgs, started: Instant) -> Result<(History, usize)> {
    let baseline = heap_bytes();
    let (sender, receiver) = mpsc::channel();
    let file = args.file.clone();
    // A read cannot be cancelled. At a limit the thread is left to end with the process.
    std::thread::spawn(move || sender.send(read(&file)).is_ok());
    loop {
        let history = match receiver.recv_timeout(POLL_INTERVAL) {
            Ok(history) => Some(history?),
            Err(RecvTimeoutError::Timeout) => None,
            Err(RecvTimeoutError::Disconnected) => bail!("the parser panicked"),
        };
        let used = heap_bytes().saturating_sub(baseline);
        let left = args
            .memory_limit
            .checked_sub(used)
            .ok_or(Exhausted::Memory)?;
        if let Some(history) = history {
            return Ok((history, left.try_into()?));
        }
        if started.elapsed() >= args.time_limit {
            return Err(Exhausted::Time.into());
        }
    }
}

fn read(file: &Path) -> Result<History> {
    if file == Path::new("-") {
        return History::read(io::stdin().lock());
    }
    History::read(BufReader::new(File::open(file)?))
}

/// The resident anonymous memory of this process, or 0 on a system without /proc.
fn heap_bytes() -> u64 {
    let kib = fs::read_to_string("/proc/self/status")
        .ok()
        .and_then(|status| {
            let (_, rest) = status.split_once("RssAnon:")?;
            rest.split_whitespace().next()?.parse::<u64>().ok()
        });
    kib.unwrap_or(0) * 1024
}

fn check(
    args: &CheckArgs,
    history: &History,
    started: Instant,
    memory: usize,
) -> Result<Vec<CheckResult>> {
    let mut checkers = args.checkers.clone();
    checkers.extend(args.commands.iter().cloned().map(Checker::Command));
    if checkers.is_empty() {
        checkers = quorate_check::infer(history).context("cannot select a checker")?;
    }
    let mut initial = args.initial_value.clone();
    initial
        .iter_mut()
        .try_for_each(normalize_numbers)
        .context("--initial-value")?;
    let results = checkers.iter().enumerate().map(|(done, checker)| {
        // A hard search must leave time for the checkers after it.
        let time =
            args.time_limit.saturating_sub(started.elapsed()) / (checkers.len() - done) as u32;
        quorate_check::run_from(initial.as_ref(), checker, history, &Budget { time, memory })
    });
    results.collect()
}
