//! Framing: request and response headers, and length-prefixed frames.

use std::ops::RangeInclusive;

use bytes::Bytes;

use crate::reader::{Malformed, Reader};
use crate::value::Value;
use crate::version::Version;
use crate::writer::Writer;

/// A Kafka API, identified by its request type.
pub trait Request: Value {
    /// The API key.
    const KEY: i16;
    /// The versions that can be read and written.
    const VERSIONS: RangeInclusive<i16>;
    /// The first flexible version; see [`Version::new`].
    const FLEXIBLE: i16;
    /// Whether the response header never has tagged fields.
    const IS_ANSWERED_PLAINLY: bool = false;
    /// The response type.
    type Answer: Value;

    /// The encoding of this API at a version number.
    #[must_use]
    fn version(number: i16) -> Version {
        Version::new(number, Self::FLEXIBLE)
    }
}

/// The request header.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RequestHead {
    /// The API key.
    pub api: i16,
    /// The API version.
    pub version: i16,
    /// The correlation id, echoed in the response.
    pub correlation: i32,
    /// `client.id`.
    pub client: Option<String>,
}

impl RequestHead {
    /// These header fields are non-flexible in every API version.
    const VERSION: Version = Version::new(0, 1);

    /// Decodes the header.
    ///
    /// # Errors
    /// The bytes are malformed.
    pub fn read(reader: &mut Reader) -> Result<Self, Malformed> {
        Ok(Self {
            api: Value::read(reader, Self::VERSION)?,
            version: Value::read(reader, Self::VERSION)?,
            correlation: Value::read(reader, Self::VERSION)?,
            client: Value::read(reader, Self::VERSION)?,
        })
    }
}

/// Decodes the request body after the header. Trailing bytes are ignored, as in Kafka: librdkafka 2.12 sends extra bytes when it
/// asks for all topics.
///
/// # Errors
/// The bytes are malformed.
pub fn read_request<R: Request>(reader: &mut Reader, version: i16) -> Result<R, Malformed> {
    let version = R::version(version);
    reader.skip_tags(version)?;
    R::read(reader, version)
}

/// Encodes a response as a length-prefixed frame.
#[must_use]
pub fn answer<R: Request>(correlation: i32, version: i16, answer: &R::Answer) -> Vec<Bytes> {
    let (mut writer, version) = (Writer::default(), R::version(version));
    correlation.write(&mut writer, version);
    if !R::IS_ANSWERED_PLAINLY {
        writer.no_tags(version);
    }
    answer.write(&mut writer, version);
    writer.frame()
}

/// Encodes a request as a length-prefixed frame.
#[must_use]
pub fn call<R: Request>(correlation: i32, version: i16, client: &str, request: &R) -> Vec<Bytes> {
    let (mut writer, head) = (Writer::default(), RequestHead::VERSION);
    R::KEY.write(&mut writer, head);
    version.write(&mut writer, head);
    correlation.write(&mut writer, head);
    client.to_owned().write(&mut writer, head);
    let version = R::version(version);
    writer.no_tags(version);
    request.write(&mut writer, version);
    writer.frame()
}

/// Decodes a response frame without its length prefix. Returns the correlation id and the response.
///
/// # Errors
/// The bytes are malformed.
pub fn read_answer<R: Request>(
    reader: &mut Reader,
    version: i16,
) -> Result<(i32, R::Answer), Malformed> {
    let version = R::version(version);
    let correlation = i32::read(reader, version)?;
    if !R::IS_ANSWERED_PLAINLY {
        reader.skip_tags(version)?;
    }
    let answer = R::Answer::read(reader, version)?;
    reader.end()?;
    Ok((correlation, answer))
}
