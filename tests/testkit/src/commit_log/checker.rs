//! Checks a CommitLog during fault tests: feeds the producer's acknowledgements and a live consumer's reads to the checker for
//! lost, duplicated and reordered records.

use std::io::{BufRead, BufReader, Read};
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use anyhow::{Context, Result, ensure};
use quorate_check::commit_log::{Anomaly, LogChecker};

use super::TOPIC;
use super::kcat::Kcat;

/// The prefix of kcat's delivery report. The offset follows it.
const DELIVERED: &str = "% Message delivered to partition 0 (offset ";

/// A shared handle to the checker.
#[derive(Clone, Default)]
pub struct LiveChecker(Arc<Mutex<Observations>>);

#[derive(Default)]
struct Observations {
    records: LogChecker,
    /// The first anomaly found.
    anomaly: Option<Anomaly>,
    /// The number of acknowledged records.
    delivered: u64,
    /// The number of acknowledgements that had an offset.
    acknowledged: u64,
    /// The live consumer and its position.
    consumer: Option<Child>,
    consumed: i64,
}

impl Observations {
    fn note(&mut self, verdict: Result<(), Anomaly>) {
        self.anomaly = self.anomaly.or(verdict.err());
    }
}

impl LiveChecker {
    /// Reads the producer's delivery reports until it exits.
    pub fn listen(&self, producer: impl Read) {
        let mut values = 0..;
        for line in lines(producer) {
            let Some((report, value)) = line
                .strip_prefix(DELIVERED)
                .and_then(|report| Some((report, values.next()?)))
            else {
                eprintln!("{line}");
                continue;
            };
            self.observations().delivered += 1;
            // A record that is acknowledged implicitly by a later batch has no offset.
            let offset = report
                .split_once(')')
                .and_then(|(offset, _)| offset.parse().ok());
            if let Some(offset) = offset.filter(|offset| *offset >= 0) {
                let mut seen = self.observations();
                let verdict = seen.records.acknowledged(0, (0, offset), value);
                seen.note(verdict);
                seen.acknowledged += 1;
            }
        }
    }

    /// The number of records that the producer has reported as acknowledged.
    pub fn delivered(&self) -> u64 {
        self.observations().delivered
    }

    /// Starts the live consumer unless it is running. kcat exits if its first request gets no response.
    pub fn start_consumer(&self, addresses: &str, kcat: &Kcat) -> Result<()> {
        let mut seen = self.observations();
        if seen.consumer.is_some() {
            return Ok(());
        }
        let mut child = reader(addresses, kcat, seen.consumed).arg("-E").spawn()?;
        let output = child.stdout.take().context("kcat has no stdout")?;
        seen.consumer = Some(child);
        let checker = self.clone();
        std::thread::spawn(move || {
            for (offset, value) in lines(output).map(|line| record(&line)) {
                let mut seen = checker.observations();
                let next = std::mem::replace(&mut seen.consumed, offset + 1);
                let verdict = seen.records.read(next, (0, offset), value);
                seen.note(verdict);
            }
            checker.stop_consumer();
        });
        Ok(())
    }

    /// Stops the live consumer.
    pub fn stop_consumer(&self) {
        let consumer = self.observations().consumer.take();
        if let Some(mut child) = consumer {
            let _ = child.kill();
            let _ = child.wait();
        }
    }

    /// Reads the whole topic and checks it against all observations and the number of records written. Returns a summary.
    pub fn check(&self, addresses: &str, kcat: &Kcat, written: u64) -> Result<String> {
        self.stop_consumer();
        let mut seen = self.observations();
        seen.anomaly.map_or(Ok(()), Err)?;
        let mut reader = reader(addresses, kcat, 0).arg("-e").spawn()?;
        let mut next = 0;
        for line in lines(reader.stdout.take().context("kcat has no stdout")?) {
            let (offset, value) = record(&line);
            seen.records.read(next, (0, offset), value)?;
            seen.records.check_unique((0, offset), value)?;
            ensure!(
                value == next as u64,
                "read {line}, expected the value {next}"
            );
            next += 1;
        }
        let ended = reader.wait()?;
        ensure!(ended.success(), "kcat: {ended}");
        seen.records.check_end((0, next))?;
        ensure!(
            next as u64 == written,
            "{next} of {written} records are read"
        );
        let (acknowledged, consumed) = (seen.acknowledged, seen.consumed);
        ensure!(
            acknowledged > 0 && consumed > 0,
            "too few observations: {acknowledged} acknowledged offsets and {consumed} live reads"
        );
        Ok(format!(
            "all {written} records are there, once and in order: \
             {acknowledged} checked against acknowledged offsets, \
             {consumed} against a live consumer"
        ))
    }

    fn observations(&self) -> MutexGuard<'_, Observations> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn reader(addresses: &str, kcat: &Kcat, from: i64) -> Command {
    let mut kcat = kcat.command(addresses);
    kcat.args(["-C", "-t", TOPIC, "-p", "0", "-q"])
        .args(["-o", &from.to_string(), "-f", "%o %s\n"])
        .args(["-X", "check.crcs=true"])
        .stdout(Stdio::piped());
    kcat
}

/// Yields only complete lines, because a killed process may leave a partial one.
fn lines(output: impl Read) -> impl Iterator<Item = String> {
    let mut output = BufReader::new(output);
    std::iter::from_fn(move || {
        let mut line = Vec::new();
        output.read_until(b'\n', &mut line).ok()?;
        Some(String::from_utf8_lossy(line.strip_suffix(b"\n")?).into_owned())
    })
}

/// Parses offset and value. A malformed line becomes a record that was never written.
fn record(line: &str) -> (i64, u64) {
    let (offset, value) = line.split_once(' ').unwrap_or_default();
    (
        offset.parse().unwrap_or(-1),
        value.parse().unwrap_or(u64::MAX),
    )
}
