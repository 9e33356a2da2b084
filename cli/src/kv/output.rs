//! The output of `quorate kv`.

use std::io::{ErrorKind, Write, stdout};

use anyhow::Result;
use quorate_kind_clients::kv::{decode, printable};
use serde_json::Value;

pub(super) fn pair(entry: &Value) -> Result<String> {
    Ok(format!(
        "{}\t{}",
        printable(&decode(&entry["key"])?),
        printable(&decode(&entry["value"])?)
    ))
}

/// The reader of the output has gone, as after `| head`. It ends the command without an error.
#[derive(Debug)]
pub(super) struct OutputClosed;

impl std::fmt::Display for OutputClosed {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("standard output is closed")
    }
}

pub(super) fn emit(bytes: impl AsRef<[u8]>) -> Result<()> {
    match stdout()
        .write_all(bytes.as_ref())
        .and_then(|()| stdout().flush())
    {
        Err(error) if error.kind() == ErrorKind::BrokenPipe => {
            Err(anyhow::Error::msg(OutputClosed))
        }
        result => Ok(result?),
    }
}

pub(super) fn progress(line: &str) {
    // A closed pipe must not leave a copy unfinished.
    let _ = writeln!(std::io::stderr(), "{line}");
}
