//! Small metadata files on a broker's disk, replaced atomically and encoded like Kafka messages.

use std::path::Path;

use bytes::Bytes;
use quorate_kafka::{Reader, Value, Version, Writer};
use quorate_store::{FileSystem, LogError, atomic_file};

/// The format version that is written. A later field declares its first version. Format 1 had standalone brokers only, and format
/// 3 added unverified replicas, 4 transactions, ACLs, quotas and reassignments, 5 restored topics, and 6 SCRAM users. Inter-broker
/// messages use the same version numbers. A new format may be written only at a feature level that all brokers support.
pub const FORMAT: u32 = 6;

fn version(format: u32) -> Version {
    Version::new(format as i16, i16::MAX)
}

/// Replaces a document, durably.
pub fn write(disk: &dyn FileSystem, path: &Path, document: &impl Value) -> Result<(), LogError> {
    let mut writer = Writer::default();
    document.write(&mut writer, version(FORMAT));
    Ok(atomic_file::write(disk, path, FORMAT, &writer.content())?)
}

/// Reads a document; `None` if the file does not exist.
pub fn read<T: Value>(disk: &dyn FileSystem, path: &Path) -> Result<Option<T>, LogError> {
    let Some((format, content)) = atomic_file::read(disk, path)? else {
        return Ok(None);
    };
    let corrupt = |reason: String| LogError::Corrupt {
        file: path.display().to_string(),
        offset: 0,
        why: reason,
    };
    if format > FORMAT {
        let reason = format!("format {format} is not supported; a newer build wrote it");
        return Err(corrupt(reason));
    }
    // The checksum is verified, so the lengths can be trusted.
    let mut reader = Reader::new(Bytes::from(content), usize::MAX);
    let document = T::read(&mut reader, version(format));
    let document = document.and_then(|document| reader.end().map(|()| document));
    document
        .map(Some)
        .map_err(|reason| corrupt(reason.to_string()))
}
