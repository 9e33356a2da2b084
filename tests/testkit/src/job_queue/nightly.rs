//! Runs `examples/job-queue/nightly` on either host, through an upgrade and a lost scratch disk.

use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use super::webhook_receiver::WebhookReceiver;
use crate::command::output;

const DEADLINE: Duration = Duration::from_secs(600);
const DATE: &str = "2027-01-31";
/// Puts a file in the place of the worker's scratch folder. The worker recreates a missing one.
const BREAK_SCRATCH: &str = r#"test $QUORATE_ATTEMPT = 1 || exit 0
    scratch=$(realpath "$HOME/../..")
    until [ -f "$scratch" ]; do mv "$scratch" "$scratch.lost$((n+=1))"; true >"$scratch"; done"#;
/// Turns the last input into a FIFO, so that the run lasts until the test writes its content.
const HOLD_INPUT: &str = r#"mkfifo "$QUORATE_VOLUMES_DIR/orders/2027-01-31/held.txt""#;
const RELEASE_INPUT: &str = r#"echo 100 >"$QUORATE_VOLUMES_DIR/orders/2027-01-31/held.txt""#;

/// A host on which the example's JobQueue is Ready.
pub struct Nightly<'a> {
    /// The example's folder.
    pub example: &'a Path,
    /// The destination in [`Self::manifest`].
    pub receiver: &'a WebhookReceiver,
    /// Runs `quorate jobs` as the tenant `default`, and returns its standard output.
    pub jobs: &'a dyn Fn(&[&str]) -> Result<String>,
    /// Changes the pods' template, and returns once the first worker drains or has been replaced.
    pub start_upgrade: &'a dyn Fn() -> Result<()>,
    /// Waits until every pod is replaced.
    pub finish_upgrade: &'a dyn Fn() -> Result<()>,
}

impl Nightly<'_> {
    /// The example's Secret and JobQueue `demo`, with the receiver's URL. It ends within `spec`.
    pub fn manifest(example: &Path, receiver: &WebhookReceiver) -> Result<String> {
        let text = std::fs::read_to_string(example.join("queue.yaml"))?;
        let placeholder = "http://localhost:8099/alerts";
        ensure!(text.contains(placeholder), "the example has another URL");
        Ok(text.replace(placeholder, &receiver.url))
    }

    /// Runs the scenario on this many files.
    pub fn check(&self, files: usize) -> Result<()> {
        let script = std::fs::read_to_string(self.example.join("sample-data.sh"))?;
        self.shell(&[&script, "sh", DATE, &(files - 1).to_string()])?;
        self.shell(&[HOLD_INPUT])?;
        let workflow = self.example.join("workflow.yaml");
        (self.jobs)(&["submit", "-f", &workflow.to_string_lossy()])?;
        // The test may run at 02:30.
        (self.jobs)(&["pause-cron", "nightly"])?;

        let run = self.trigger(DATE)?;
        self.shell(&[BREAK_SCRATCH])?;
        wait("a worker is reported", || {
            Ok((self.jobs)(&["top"])?.find("Unhealthy"))
        })?;
        (self.start_upgrade)()?;
        self.shell(&[RELEASE_INPUT])?;
        (self.jobs)(&["wait", &run])?;
        (self.finish_upgrade)()?;
        self.check_report(&run, files)?;
        self.check_parallelism()?;
        self.check_webhook()
    }

    fn shell(&self, arguments: &[&str]) -> Result<String> {
        let submit = [
            "submit",
            "--cpu=20m",
            "--priority=high",
            "--deadline=600",
            "--volume=orders",
            "--",
            "sh",
            "-c",
        ];
        (self.jobs)(&[&submit, arguments].concat())
    }

    fn trigger(&self, date: &str) -> Result<String> {
        let parameter = format!("--param=date={date}");
        Ok(
            (self.jobs)(&["trigger", "nightly", "--detach", &parameter])?
                .trim()
                .into(),
        )
    }

    fn check_report(&self, run: &str, files: usize) -> Result<()> {
        let folder = tempfile::tempdir()?;
        (self.jobs)(&[
            "download",
            run,
            "--task=merge",
            "--to",
            &folder.path().to_string_lossy(),
        ])?;
        let report = std::fs::read_to_string(folder.path().join("report.csv"))?;
        let totals = report
            .lines()
            .map(|line| line.split_once(',')?.1.parse().ok());
        let mut totals: Vec<usize> = totals.collect::<Option<_>>().context("a malformed line")?;
        totals.sort_unstable();
        ensure!(totals == Vec::from_iter(100..100 + files), "{totals:?}");
        let hash = "printf replace-mecustomer-1.txt | sha256sum";
        let line = format!(
            "{},101",
            &output(Command::new("sh").args(["-c", hash]))?[..64]
        );
        ensure!(report.contains(&line), "the script did not get the Secret");
        Ok(())
    }

    fn check_parallelism(&self) -> Result<()> {
        let records = (self.jobs)(&["usage", "--records", "-o=csv"])?;
        let mut rows = records.lines().map(|line| Vec::from_iter(line.split(',')));
        let header = rows.next().context("no header")?;
        let column = |name| header.iter().position(|it| *it == name).context(name);
        let (name, start, end) = (column("name")?, column("startedAt")?, column("finishedAt")?);
        let attempts = rows.filter(|row| row[name] == "process");
        let mut changes: Vec<_> = attempts
            .flat_map(|row| [(row[start], 1), (row[end], -1)])
            .collect();
        changes.sort_unstable();
        let (mut running, mut most) = (0, 0);
        for (_, change) in changes {
            running += change;
            most = most.max(running);
        }
        ensure!((2..=20).contains(&most), "{most} items ran at once");
        Ok(())
    }

    /// Only the failed run calls. The call is repeated after a 503, and a redirect ends it.
    fn check_webhook(&self) -> Result<()> {
        let run: Value = self.trigger("1999-01-01")?.parse()?;
        for status in [503, 307] {
            let call = wait("a webhook call", || self.receiver.respond(status))?;
            ensure!(
                call["data"]["id"] == run && call["data"]["state"] == "Failed",
                "{call}"
            );
        }
        let result = || Ok((self.jobs)(&["audit"])?.find("dropped: status 307"));
        wait("the call's audit record", result).map(drop)
    }
}

fn wait<T>(what: &str, mut poll: impl FnMut() -> Result<Option<T>>) -> Result<T> {
    let started = Instant::now();
    loop {
        if let Some(value) = poll()? {
            return Ok(value);
        }
        ensure!(
            started.elapsed() < DEADLINE,
            "timed out waiting for: {what}"
        );
        std::thread::sleep(Duration::from_millis(200));
    }
}
