//! Terminal output. The verdict goes to standard output, and progress to standard error.

use std::io::{self, ErrorKind, Write};
use std::sync::LazyLock;
use std::time::Instant;

use anyhow::{Context, Result};
use quorate_history::{CheckResult, Verdict};
use quorate_kind_clients::table::{printable, timed};

/// Prints text without adding a newline. A closed pipe must not change the exit code.
pub(crate) fn print(text: &str) -> Result<()> {
    let mut stdout = io::stdout();
    match stdout
        .write_all(printable(text).as_bytes())
        .and_then(|()| stdout.flush())
    {
        Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(()),
        result => result.context("cannot write to standard output"),
    }
}

pub(crate) fn print_results(verdict: Verdict, results: &[CheckResult]) -> Result<()> {
    print(&format!("{verdict}\n"))?;
    results
        .iter()
        .try_for_each(|result| print(&format!("{result}\n")))
}

/// Prints a line with the time since the first one.
pub(crate) fn progress(text: &str) {
    static STARTED: LazyLock<Instant> = LazyLock::new(Instant::now);
    let _ = writeln!(
        io::stderr(),
        "{}",
        timed(STARTED.elapsed(), &printable(text))
    );
}

pub(crate) fn warn(text: &str) {
    progress(&format!("warning: {text}"));
}
