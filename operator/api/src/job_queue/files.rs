//! The store for the files and complete logs of a JobQueue's jobs.

use schemars::{JsonSchema, Schema};
use serde::{Deserialize, Serialize};

use crate::rules::{Rule, attach};
use crate::{AzureLocation, GcsLocation, S3Location, StoreLocation, VolumeLocation};

const ONE_STORE: Rule = (
    "(has(self.s3) ? 1 : 0) + (has(self.gcs) ? 1 : 0) + (has(self.azure) ? 1 : 0) + (has(self.volume) ? 1 : 0) <= 1",
    "files takes only one of s3, gcs, azure and volume",
);

/// An external file store. Only the schedulers access it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(transform = rules)]
pub struct JobQueueFiles {
    /// An S3-compatible store.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub s3: Option<S3Location>,
    /// Google Cloud Storage.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gcs: Option<GcsLocation>,
    /// Azure Blob Storage.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub azure: Option<AzureLocation>,
    /// A volume.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub volume: Option<VolumeLocation>,
}

impl JobQueueFiles {
    /// The block that is set.
    #[must_use]
    pub fn location(&self) -> Option<StoreLocation<'_>> {
        StoreLocation::first(&self.s3, &self.gcs, &self.azure, &self.volume)
    }
}

fn rules(schema: &mut Schema) {
    attach(schema, &[ONE_STORE]);
}
