//! Encoding of CommitLog's metadata commands and inter-broker messages: Kafka's encoding, with a format version in front and a
//! type tag for enums.

use bytes::Bytes;
use quorate_kafka::{DecodeError, Reader, Value, Version, Writer};

use crate::document;

/// The format version that is written. A later field declares its first version, as in a Kafka message.
const FORMAT: i16 = document::FORMAT as i16;
/// Limit on the array elements in one message.
const MAX_ELEMENTS: usize = 10_000_000;

const fn version(format: i16) -> Version {
    Version::new(format, i16::MAX)
}

/// Encodes a value after the format version.
pub fn encode(value: &impl Value) -> Bytes {
    let mut writer = Writer::default();
    FORMAT.write(&mut writer, version(FORMAT));
    value.write(&mut writer, version(FORMAT));
    writer.content().into()
}

/// Decodes the output of [`encode`], in this or an earlier format.
pub fn decode<T: Value>(bytes: Bytes) -> Result<T, DecodeError> {
    let mut reader = Reader::new(bytes, MAX_ELEMENTS);
    let format = i16::read(&mut reader, version(FORMAT))?;
    if !(1..=FORMAT).contains(&format) {
        return Err(DecodeError::UnknownType);
    }
    let value = T::read(&mut reader, version(format))?;
    reader.end()?;
    Ok(value)
}

/// Declares an enum that is encoded as a one-byte tag followed by the variant's message.
macro_rules! choice {
    (
        $(#[$about:meta])*
        enum $name:ident { $($(#[$doc:meta])* $number:literal $kind:ident($message:ty),)* }
    ) => {
        $(#[$about])*
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub enum $name { $($(#[$doc])* $kind($message),)* }

        impl quorate_kafka::Value for $name {
            fn read(
                reader: &mut quorate_kafka::Reader,
                version: quorate_kafka::Version,
            ) -> Result<Self, quorate_kafka::DecodeError> {
                match i8::read(reader, version)? {
                    $($number => quorate_kafka::Value::read(reader, version).map(Self::$kind),)*
                    _ => Err(quorate_kafka::DecodeError::UnknownType),
                }
            }

            fn write(&self, writer: &mut quorate_kafka::Writer, version: quorate_kafka::Version) {
                match self {
                    $(Self::$kind(message) => {
                        let number: i8 = $number;
                        number.write(writer, version);
                        message.write(writer, version);
                    })*
                }
            }
        }
    };
}
pub(crate) use choice;
