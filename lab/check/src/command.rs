//! Runs a user's checker: a shell command that reads the history and answers with its exit code.

use std::io::Read;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use quorate_history::{Anomaly, CheckResult, History};
use rustix::process::{Pid, Signal, kill_process_group};
use tempfile::NamedTempFile;

use crate::budget::Meter;

const NAME: &str = "command";
const MAX_OUTPUT_BYTES: u64 = 4096;
const POLL_INTERVAL: Duration = Duration::from_millis(5);

pub(crate) fn check(command: &str, history: &History, meter: &Meter) -> Result<CheckResult> {
    if command.trim().is_empty() {
        bail!("the command is empty");
    }
    // With files instead of pipes, neither side can block the other.
    let (input, output) = (NamedTempFile::new()?, NamedTempFile::new()?);
    let errors = NamedTempFile::new()?;
    history.write_jsonl(input.as_file())?;
    let mut child = Command::new("sh")
        .args(["-c", command, "checker"])
        .arg(input.path())
        .stdin(input.reopen()?)
        .stdout(output.as_file().try_clone()?)
        .stderr(errors.as_file().try_clone()?)
        .process_group(0)
        .spawn()
        .context("cannot run sh")?;
    let status = loop {
        if let Some(status) = child.try_wait()? {
            break status;
        }
        let printed = output.as_file().metadata()?.len() + errors.as_file().metadata()?.len();
        if let Err(exhausted) = meter.check(printed as usize) {
            kill_process_group(Pid::from_child(&child), Signal::KILL)?;
            child.wait()?;
            return Err(exhausted.into());
        }
        std::thread::sleep(POLL_INTERVAL);
    };
    let mut bytes = Vec::new();
    output
        .reopen()?
        .chain(errors.reopen()?)
        .take(MAX_OUTPUT_BYTES)
        .read_to_end(&mut bytes)?;
    let text = match String::from_utf8_lossy(&bytes).trim() {
        "" => "the command printed nothing".into(),
        text => text.replace(char::is_control, " "),
    };
    Ok(match status.code() {
        Some(0) => CheckResult::new(NAME, text, Vec::new()),
        // Python, Node.js and Java also exit with 1 after an uncaught exception.
        Some(1) if output.as_file().metadata()?.len() == 0 && !bytes.is_empty() => {
            bail!("the command failed, and printed no anomaly on standard output: {text}")
        }
        Some(1) => {
            let numbers = text.split('#').skip(1).filter_map(|rest| {
                rest.split(|c: char| !c.is_ascii_digit())
                    .next()?
                    .parse()
                    .ok()
            });
            let cited = numbers.filter(|&index: &usize| index < history.operations.len());
            CheckResult::new(
                NAME,
                "the command exited with 1",
                vec![Anomaly::new("rejected", &text, cited)],
            )
        }
        Some(2) => CheckResult::unknown(NAME, text),
        _ => bail!("the command ended with {status}, not with 0, 1 or 2: {text}"),
    })
}
