//! History files: our JSON Lines, and Jepsen's events as EDN, JSON or columns.

mod columns;
mod edn;
mod events;
mod json;
mod literals;
mod maps;
mod numbers;
#[cfg(test)]
mod tests;

use std::io::{self, BufRead, BufWriter, Read, Write};

use anyhow::{Context, Result, anyhow, bail, ensure};
use serde_json::Value;

pub use self::numbers::normalize_numbers;
use crate::history::{FaultRecord, History};
use crate::operation::Operation;

impl History {
    /// Reads a history, and detects its format from the first line.
    pub fn read(mut input: impl BufRead) -> Result<Self> {
        let head = input.fill_buf()?;
        if head.starts_with(b"\xff\xfe") || head.starts_with(b"\xfe\xff") {
            bail!("the file is UTF-16; convert it to UTF-8");
        }
        let mut text = String::new();
        input.read_line(&mut text)?;
        if text.starts_with('\u{feff}') {
            text.remove(0);
        }
        while text.trim().is_empty() && input.read_line(&mut text)? > 0 {}
        if json::is_lab_line(&text) {
            return read_jsonl(text.as_bytes().chain(input));
        }
        let first_line = text.trim_start();
        let is_log =
            !first_line.starts_with(['{', '[', '(', '#', ';']) && first_line.contains("jepsen.");
        let is_plain_log = first_line.starts_with("INFO") && first_line.contains("jepsen.util - ");
        input.read_to_string(&mut text)?;
        if json::opens_object(text.trim_start().strip_prefix('[').unwrap_or(&text)) {
            maps::read(&text, json::next_value)
        } else if columns::opens_event(&text) {
            columns::read_txt(&text)
        } else if is_plain_log {
            columns::read_log(&text)
        } else if is_log {
            bail!("a jepsen.log with timestamps is not supported; use the history.edn beside it")
        } else {
            text = literals::normalize(&text);
            maps::read(&text, edn::next_value)
        }
    }

    /// Writes one line for each operation, and then one for each fault.
    pub fn write_jsonl(&self, mut output: impl Write) -> io::Result<()> {
        self.write_lines(&mut output)
    }

    // Not generic, so that it is compiled with this crate's optimisation and not the caller's.
    fn write_lines(&self, output: &mut dyn Write) -> io::Result<()> {
        let mut output = BufWriter::new(output);
        for operation in &self.operations {
            serde_json::to_writer(&mut output, operation)?;
            output.write_all(b"\n")?;
        }
        for fault in &self.faults {
            serde_json::to_writer(&mut output, fault)?;
            output.write_all(b"\n")?;
        }
        output.flush()
    }
}

fn read_jsonl(input: impl BufRead) -> Result<History> {
    let mut history = History::default();
    for (index, line) in input.lines().enumerate() {
        let place = || format!("line {}", index + 1);
        add_line(&mut history, &line.with_context(place)?).with_context(place)?;
    }
    Ok(history)
}

fn add_line(history: &mut History, line: &str) -> Result<()> {
    let has = |field| serde_json::from_str::<Value>(line).is_ok_and(|v| v.get(field).is_some());
    let reword = |error: serde_json::Error| {
        anyhow!(
            error
                .to_string()
                .replace(" at line 1 column", " at column")
                .replace(char::is_control, " ")
        )
    };
    match serde_json::from_str::<Operation>(line) {
        Ok(mut operation) => {
            ensure!(
                operation.invoked <= operation.returned,
                "`returned` is before `invoked`"
            );
            ensure!(
                operation.returned <= i64::MAX as u64,
                "`returned` is out of range"
            );
            // Otherwise the answer would be ignored, and the operation would have found nothing.
            ensure!(
                !has_misplaced_answer(&operation) || has("result"),
                "this `{}` has a `value` and no `result`; its answer belongs in `result`",
                operation.f
            );
            normalize_numbers(&mut operation.value)?;
            normalize_numbers(&mut operation.result)?;
            history.operations.push(operation);
        }
        Err(_) if line.trim().is_empty() => {}
        Err(_) if has("fault") => {
            let fault: FaultRecord = serde_json::from_str(line).map_err(reword)?;
            ensure!(fault.started <= fault.ended, "`ended` is before `started`");
            history.faults.push(fault);
        }
        Err(error) => return Err(reword(error)),
    }
    Ok(())
}

/// Whether a successful operation that takes no argument has one, and no result.
fn has_misplaced_answer(operation: &Operation) -> bool {
    let takes_no_argument = matches!(
        operation.f.as_str(),
        "read" | "get" | "eventual-read" | "quorum-read" | "committed" | "dequeue" | "drain"
    );
    takes_no_argument
        && operation.is_ok()
        && !operation.value.is_null()
        && operation.result.is_null()
}
