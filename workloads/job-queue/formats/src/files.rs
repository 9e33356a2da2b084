//! File metadata and attempt tokens.
//!
//! A file is an immutable blob, identified by its tenant and its SHA-256.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The folder with the outputs of a task's dependencies, within the job's folder.
pub const INPUTS_FOLDER: &str = "inputs";
/// The limit on [`AttemptFiles::note`].
pub const MAX_NOTE_BYTES: usize = 512;
/// The start of an [`AttemptToken`].
pub const TOKEN_PREFIX: &str = "attempt.";

/// A reference to a stored file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Blob {
    /// The digest, in lower-case hexadecimal.
    pub sha256: String,
    /// The size in bytes.
    pub size: u64,
}

/// Whether the text has the form of [`Blob::sha256`].
pub fn is_sha256(text: &str) -> bool {
    text.len() == 64
        && text
            .bytes()
            .all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'))
}

/// Encodes bytes in lower-case hexadecimal.
pub fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// The files that one rank of one attempt has stored.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AttemptFiles {
    /// The attempt, from 1.
    pub attempt: u32,
    /// The rank, from 0.
    pub rank: u32,
    /// A tar archive of its output files.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub outputs: Option<Blob>,
    /// Its complete standard output, unless that is empty.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stdout: Option<Blob>,
    /// Its complete standard error, unless that is empty.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stderr: Option<Blob>,
    /// What was not stored, and why.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
}

/// One of the [`AttemptFiles`].
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    Serialize,
    Deserialize,
    strum::Display,
    strum::EnumString,
    ToSchema,
)]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "lowercase")]
pub enum FileKind {
    /// The archive of output files.
    Outputs,
    /// Standard output.
    Stdout,
    /// Standard error.
    Stderr,
}

/// What an attempt fetches before it starts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct InputList {
    /// The job's `inputArchive`.
    pub archive: Option<Blob>,
    /// The declared outputs of its dependencies.
    pub dependencies: Vec<DependencyOutputs>,
    /// The text outputs that do not fit the environment, by task.
    pub texts: BTreeMap<String, String>,
}

/// The declared outputs of one job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DependencyOutputs {
    /// The job that stored them.
    pub job: u64,
    /// Where they are unpacked, relative to the dependent's folder.
    pub folder: String,
    /// One archive for each rank, in the order of unpacking.
    pub archives: Vec<Blob>,
}

/// The bearer token of one rank of one attempt: `attempt.JOB.ATTEMPT.RANK.MAC`.
#[derive(Clone, Serialize, Deserialize)]
pub struct AttemptToken {
    pub job: u64,
    pub attempt: u32,
    pub rank: u32,
    pub mac: String,
}

impl AttemptToken {
    /// `None` for any other type of token.
    pub fn parse(text: &str) -> Option<Self> {
        let mut parts = text.strip_prefix(TOKEN_PREFIX)?.splitn(4, '.');
        Some(Self {
            job: parts.next()?.parse().ok()?,
            attempt: parts.next()?.parse().ok()?,
            rank: parts.next()?.parse().ok()?,
            mac: parts.next()?.into(),
        })
    }
}

impl fmt::Debug for AttemptToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("AttemptToken")
            .field(&self.job)
            .field(&self.attempt)
            .field(&self.rank)
            .finish()
    }
}

/// A task's output as its file in `$QUORATE_INPUTS_DIR`. Outputs are stored without their last
/// line end, and `while read` would drop such a line.
pub fn output_as_file(output: &str) -> String {
    output
        .split_terminator('\n')
        .flat_map(|line| [line, "\n"])
        .collect()
}

#[cfg(test)]
mod tests {
    use super::output_as_file;

    #[test]
    fn each_line_of_an_input_file_is_terminated() {
        assert_eq!(
            ["", "a\n", "a\n\nb"].map(output_as_file),
            ["", "a\n", "a\n\nb\n"]
        );
    }
}
