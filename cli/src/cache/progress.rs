//! The progress lines on standard error.

use std::io::Write;
use std::time::{Duration, Instant};

use quorate_kind_clients::table::printable;

const INTERVAL: Duration = Duration::from_secs(2);

pub(super) fn say(line: &str) {
    let _ = writeln!(std::io::stderr(), "{}", printable(line));
}

/// Prints at most one line per interval, and none twice in a row.
pub(super) struct Progress {
    updated: Instant,
    line: String,
}

impl Progress {
    pub fn new() -> Self {
        Self {
            updated: Instant::now(),
            line: String::new(),
        }
    }

    pub fn update(&mut self, line: impl FnOnce() -> String) {
        if self.updated.elapsed() >= INTERVAL {
            self.updated = Instant::now();
            if std::mem::replace(&mut self.line, line()) != self.line {
                say(&self.line);
            }
        }
    }
}

pub(super) fn key_name(database: u64, key: &[u8]) -> String {
    full_key_name(database, &key[..key.len().min(100)])
}

pub(super) fn full_key_name(database: u64, key: &[u8]) -> String {
    format!("\"{}\" in database {database}", key.escape_ascii())
}
