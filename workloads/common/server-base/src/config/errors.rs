//! A server's configuration errors, collected so that all are reported at once.

use super::names::SettingNames;

/// Collects configuration errors.
#[derive(Debug, Default)]
pub struct ConfigErrors(Vec<String>);

impl ConfigErrors {
    /// Adds an error for the setting with field name `id`. The message is printed after the setting's names.
    pub fn add(&mut self, id: &str, what: impl std::fmt::Display) {
        self.0.push(format!("{}: {what}", SettingNames::of(id)));
    }

    /// Adds an error that belongs to no single setting.
    pub fn other(&mut self, what: impl Into<String>) {
        self.0.push(what.into());
    }

    /// Whether there are no errors so far.
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Fails if any error was added.
    pub(super) fn finish(&mut self) -> Result<(), ConfigError> {
        match self.0.is_empty() {
            true => Ok(()),
            false => Err(ConfigError(std::mem::take(&mut self.0))),
        }
    }
}

/// An invalid configuration, with one line per error.
#[derive(Debug, PartialEq, Eq)]
pub struct ConfigError(pub Vec<String>);

impl ConfigError {
    pub(super) fn new(what: String) -> Self {
        Self(vec![what])
    }
}

impl std::error::Error for ConfigError {}

impl std::fmt::Display for ConfigError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let count = self.0.len();
        write!(
            f,
            "the configuration has {count} error{}; correct {} and start again:",
            if count == 1 { "" } else { "s" },
            if count == 1 { "it" } else { "them" }
        )?;
        self.0.iter().try_for_each(|error| write!(f, "\n  {error}"))
    }
}
