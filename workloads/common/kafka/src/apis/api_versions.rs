//! Kafka's ApiVersions API: the APIs and versions that a broker supports.
//!
//! An unsupported request version gets a version 0 response with an error and the supported ranges, so that a newer client can
//! retry. For that reason the response header never has tagged fields.

use std::ops::RangeInclusive;

use crate::error::ErrorCode;
use crate::frame::Request;
use crate::reader::{DecodeError, Reader};
use crate::value::Value;
use crate::version::Version;
use crate::writer::Writer;

impl Request for ApiVersionsRequest {
    const KEY: i16 = 18;
    const VERSIONS: RangeInclusive<i16> = 0..=4;
    const FLEXIBLE: i16 = 3;
    const HAS_V0_RESPONSE_HEADER: bool = true;
    type Response = ApiVersionsResponse;
}

crate::message! {
    /// Asks for the supported APIs.
    struct ApiVersionsRequest {
        /// The name of the client library.
        software: String [3..],
        /// The version of the client library.
        software_version: String [3..],
    }

    /// A feature that is supported and finalized at one level (KIP-584).
    struct Feature {
        /// The name.
        name: String,
        /// The lowest level.
        min_level: i16,
        /// The highest level, which must equal the lowest: the two lists of features order them differently.
        max_level: i16,
    }

    /// The supported version range of one API.
    struct ApiVersion {
        /// The API key.
        key: i16,
        /// The minimum version.
        min_version: i16,
        /// The maximum version.
        max_version: i16,
    }
}

/// The supported APIs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ApiVersionsResponse {
    /// The error code.
    pub error: ErrorCode,
    /// All APIs.
    pub apis: Vec<ApiVersion>,
    /// Quota throttle time in milliseconds.
    pub throttle_ms: i32,
    /// The features. They are tagged fields, which are written but not read.
    pub features: Vec<Feature>,
}

impl Value for ApiVersionsResponse {
    fn read(reader: &mut Reader, version: Version) -> Result<Self, DecodeError> {
        let mut response = Self {
            error: Value::read(reader, version)?,
            apis: Value::read(reader, version)?,
            ..Self::default()
        };
        if version.is_in(1..) {
            response.throttle_ms = Value::read(reader, version)?;
        }
        reader.skip_tags(version)?;
        Ok(response)
    }

    fn write(&self, writer: &mut Writer, version: Version) {
        self.error.write(writer, version);
        self.apis.write(writer, version);
        if version.is_in(1..) {
            self.throttle_ms.write(writer, version);
        }
        if self.features.is_empty() || !version.is_flexible() {
            return writer.no_tags(version);
        }
        let mut features = Writer::default();
        self.features.write(&mut features, version);
        let (features, epoch) = (features.content(), 1_i64.to_be_bytes());
        writer.tags(&[features.clone(), epoch.into(), features]);
    }
}
