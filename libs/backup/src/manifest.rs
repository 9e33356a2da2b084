//! The manifest of one part of a backup.

use anyhow::{Context, Result, ensure};
use quorate_wire::{BackupPart, DataSettings};
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The version of the manifest and of the block encoding. Format 1 had no chunks, and format 2 no segments.
pub(crate) const FORMAT: u64 = 3;

/// What a part holds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Contents {
    /// The kind of the resource.
    pub kind: String,
    /// When the snapshot was taken, in Unix seconds.
    pub time: i64,
    /// The partitions that the part has in full. Together the parts must have all.
    pub partitions: Vec<u16>,
    /// The number of partitions of the resource.
    pub partition_count: u16,
    /// Empty in the backups of release 4 and earlier.
    #[serde(default, skip_serializing_if = "DataSettings::is_empty")]
    pub settings: DataSettings,
    /// Whether an attachment follows the last part.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_attachment: bool,
}

impl Contents {
    /// A part with all data of a resource.
    pub fn whole(kind: &str, time: i64) -> Self {
        Self {
            kind: kind.into(),
            time,
            partitions: vec![0],
            partition_count: 1,
            settings: DataSettings::new(),
            has_attachment: false,
        }
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Manifest {
    pub format: u64,
    pub part: BackupPart,
    pub contents: Contents,
    pub bytes: u64,
    pub sha256: String,
    /// The stored size of its chunks, if it is incremental.
    #[serde(rename = "chunkBytes", skip_serializing_if = "Option::is_none")]
    pub chunk_bytes: Option<u64>,
    /// The sizes of the objects that hold its data.
    #[serde(default)]
    pub segments: Vec<u64>,
}

impl Manifest {
    /// Checks the version first, because a newer manifest may have other fields.
    pub fn parse(json: &[u8]) -> Result<Self> {
        let json: Value = serde_json::from_slice(json).context("its manifest is corrupt")?;
        let format = json["format"].as_u64().unwrap_or(FORMAT);
        ensure!(
            format <= FORMAT,
            "it has the newer format {format}, and this version reads up to {FORMAT}; use a newer version"
        );
        let mut manifest: Self = serde_json::from_value(json).context("its manifest is corrupt")?;
        if manifest.segments.is_empty() {
            // Before format 3, the data was in one object.
            manifest.segments = vec![manifest.bytes];
        }
        Ok(manifest)
    }
}
