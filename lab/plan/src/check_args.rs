//! The arguments of `quorate lab check`.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use quorate_history::Checker;
use serde_json::Value;

use crate::{duration, size};

/// The file to check, the checkers and their budget.
#[derive(Clone, Debug, Args)]
pub struct CheckArgs {
    /// The history: JSON Lines, Elle's JSON, or Jepsen's history.edn, history.txt or log lines.
    /// `-` is standard input.
    pub file: PathBuf,
    /// The checkers, such as linearizable, sequential, causal, read-committed, snapshot-isolation
    /// or serializable. By default the operations select one.
    #[arg(long = "checker", value_name = "NAME", value_delimiter = ',')]
    pub checkers: Vec<Checker>,
    /// Your own checker, as a shell command. It reads JSON Lines from standard input or from the
    /// file "$1", and exits with 0 (valid), 1 (invalid) or 2 (unknown).
    #[arg(long = "command", value_name = "COMMAND")]
    pub commands: Vec<String>,
    /// The value with which every register starts, as JSON, such as 0. [default: null]
    #[arg(long, value_name = "JSON", allow_negative_numbers = true, value_parser = json)]
    pub initial_value: Option<Value>,
    /// The time for reading and checking. After it the verdict is `unknown`.
    #[arg(long, value_name = "DURATION", default_value = "60s", value_parser = duration::parse_flag)]
    pub time_limit: Duration,
    /// The memory for the history and the checkers. Beyond it the verdict is `unknown`.
    #[arg(long, value_name = "SIZE", default_value = "2Gi", value_parser = size::parse)]
    pub memory_limit: u64,
    /// Writes the HTML, Markdown and JUnit reports to this folder.
    #[arg(short, long, value_name = "DIR")]
    pub out: Option<PathBuf>,
}

fn json(text: &str) -> Result<Value, &'static str> {
    text.parse()
        .map_err(|_| r#"write JSON, such as 0, null or '"text"'"#)
}
