//! The store for the files and complete logs of a JobQueue's jobs.

use schemars::{JsonSchema, Schema};
use serde::{Deserialize, Serialize};

use crate::rules::{Rule, attach};
use crate::{S3Location, VolumeLocation};

const ONE_STORE: Rule = (
    "has(self.s3) != has(self.volume)",
    "files needs exactly one of s3 and volume",
);

/// An external file store. Only the schedulers access it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(transform = rules)]
pub struct JobQueueFiles {
    /// An S3-compatible store.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub s3: Option<S3Location>,
    /// A volume.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub volume: Option<VolumeLocation>,
}

fn rules(schema: &mut Schema) {
    attach(schema, &[ONE_STORE]);
}
