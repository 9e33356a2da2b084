//! The messages of an import.

use std::time::{Duration, Instant};

const INTERVAL: Duration = Duration::from_secs(2);

/// Shows messages to the user. They may quote a server, so they can be long and have control
/// characters.
#[derive(Clone, Copy)]
pub struct Reporter {
    say: fn(&str),
    warn: fn(&str),
}

impl Reporter {
    /// `say` gets the progress and the results, and `warn` the warnings.
    pub const fn new(say: fn(&str), warn: fn(&str)) -> Self {
        Self { say, warn }
    }

    pub(crate) fn say(self, line: &str) {
        (self.say)(line);
    }

    pub(crate) fn warn(self, line: &str) {
        (self.warn)(line);
    }
}

/// Reports at most one line per interval, and none twice in a row.
pub(crate) struct Progress {
    reporter: Reporter,
    updated: Instant,
    line: String,
}

impl Progress {
    pub fn new(reporter: Reporter) -> Self {
        Self {
            reporter,
            updated: Instant::now(),
            line: String::new(),
        }
    }

    pub fn update(&mut self, line: impl FnOnce() -> String) {
        if self.updated.elapsed() >= INTERVAL {
            self.updated = Instant::now();
            if std::mem::replace(&mut self.line, line()) != self.line {
                self.reporter.say(&self.line);
            }
        }
    }
}

pub(crate) fn key_name(database: u64, key: &[u8]) -> String {
    full_key_name(database, &key[..key.len().min(100)])
}

pub(crate) fn full_key_name(database: u64, key: &[u8]) -> String {
    format!("\"{}\" in database {database}", key.escape_ascii())
}
