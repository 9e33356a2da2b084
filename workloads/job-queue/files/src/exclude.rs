//! Patterns that leave files out of an input folder.

use std::path::Path;
use std::str::FromStr;

use glob::{MatchOptions, Pattern};

/// A glob over paths in the job's folder. As in `.gitignore`, one without a leading or inner slash
/// matches at any depth.
#[derive(Clone, Debug)]
pub struct Exclude(Pattern);

impl FromStr for Exclude {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let text = text.trim_end_matches('/');
        if text.is_empty() {
            return Err("the pattern is empty");
        }
        let pattern = if text.contains('/') {
            Pattern::new(text.trim_start_matches("./").trim_start_matches('/'))
        } else {
            Pattern::new(&format!("**/{text}"))
        };
        pattern.map(Self).map_err(|error| error.msg)
    }
}

impl Exclude {
    pub(crate) fn matches(&self, name: &Path) -> bool {
        let options = MatchOptions {
            require_literal_separator: true,
            ..MatchOptions::new()
        };
        self.0.matches_with(&name.to_string_lossy(), options)
    }
}
