//! Feeds the producer's acknowledgements and a live consumer's reads to the log checker while faults are injected.

use std::io::{BufRead, BufReader, Read};
use std::net::IpAddr;
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use anyhow::{Context, Result, ensure};
use quorate_check::commit_log::{Anomaly, Records};

use super::TOPIC;
use crate::names::program;

/// The prefix of kcat's delivery report. The offset follows it.
const DELIVERED: &str = "% Message delivered to partition 0 (offset ";

/// A shared handle to the checker.
#[derive(Clone, Default)]
pub struct Witness(Arc<Mutex<Seen>>);

#[derive(Default)]
struct Seen {
    records: Records,
    /// The first anomaly found.
    anomaly: Option<Anomaly>,
    /// The number of acknowledgements that had an offset.
    placed: u64,
    /// The live consumer and its position.
    follower: Option<Child>,
    followed: i64,
}

impl Seen {
    fn note(&mut self, verdict: Result<(), Anomaly>) {
        self.anomaly = self.anomaly.or(verdict.err());
    }
}

impl Witness {
    /// Reads the producer's delivery reports until it exits.
    pub fn listen(&self, producer: impl Read) {
        let mut values = 0..;
        for line in lines(producer) {
            let Some((told, value)) = line
                .strip_prefix(DELIVERED)
                .and_then(|told| Some((told, values.next()?)))
            else {
                eprintln!("{line}");
                continue;
            };
            // A record that is acknowledged implicitly by a later batch has no offset.
            let offset = told
                .split_once(')')
                .and_then(|(offset, _)| offset.parse().ok());
            if let Some(offset) = offset.filter(|offset| *offset >= 0) {
                let mut seen = self.seen();
                let verdict = seen.records.acknowledged(0, (0, offset), value);
                seen.note(verdict);
                seen.placed += 1;
            }
        }
    }

    /// Starts the live consumer unless it is running. kcat exits if its first request gets no response.
    pub fn follow(&self, addresses: &str, nameserver: Option<IpAddr>) -> Result<()> {
        let mut seen = self.seen();
        if seen.follower.is_some() {
            return Ok(());
        }
        let mut child = reader(addresses, nameserver, seen.followed)
            .arg("-E")
            .spawn()?;
        let output = child.stdout.take().context("kcat has no stdout")?;
        seen.follower = Some(child);
        let witness = self.clone();
        std::thread::spawn(move || {
            for (offset, value) in lines(output).map(|line| record(&line)) {
                let mut seen = witness.seen();
                let next = std::mem::replace(&mut seen.followed, offset + 1);
                let verdict = seen.records.read(next, (0, offset), value);
                seen.note(verdict);
            }
            witness.dismiss();
        });
        Ok(())
    }

    /// Stops the live consumer.
    pub fn dismiss(&self) {
        let follower = self.seen().follower.take();
        if let Some(mut child) = follower {
            let _ = child.kill();
            let _ = child.wait();
        }
    }

    /// Reads the whole topic and checks it against all observations and the number of records written. Returns a summary.
    pub fn judge(
        &self,
        addresses: &str,
        nameserver: Option<IpAddr>,
        written: u64,
    ) -> Result<String> {
        self.dismiss();
        let mut seen = self.seen();
        seen.anomaly.map_or(Ok(()), Err)?;
        let mut reader = reader(addresses, nameserver, 0).arg("-e").spawn()?;
        let mut next = 0;
        for line in lines(reader.stdout.take().context("kcat has no stdout")?) {
            let (offset, value) = record(&line);
            seen.records.read(next, (0, offset), value)?;
            seen.records.once((0, offset), value)?;
            ensure!(
                value == next as u64,
                "read {line}, expected the value {next}"
            );
            next += 1;
        }
        let ended = reader.wait()?;
        ensure!(ended.success(), "kcat: {ended}");
        seen.records.ends_at((0, next))?;
        ensure!(
            next as u64 == written,
            "{next} of {written} records are read"
        );
        let (placed, followed) = (seen.placed, seen.followed);
        ensure!(
            placed > 0 && followed > 0,
            "too few observations: {placed} acknowledged offsets and {followed} live reads"
        );
        Ok(format!(
            "all {written} records are there, once and in order: {placed} checked against acknowledged offsets, {followed} against a live consumer"
        ))
    }

    fn seen(&self) -> MutexGuard<'_, Seen> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn reader(addresses: &str, nameserver: Option<IpAddr>, from: i64) -> Command {
    let mut kcat = program("kcat", nameserver);
    kcat.args(["-b", addresses, "-C", "-t", TOPIC, "-p", "0", "-q"])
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
