//! Wire encoding of the Kafka protocol's field types. Kafka's messages have no maps or sets; Quorate's metadata files use them
//! with the same encoding.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::{Buf, BufMut, Bytes};

use crate::reader::{DecodeError, Reader};
use crate::version::Version;
use crate::writer::Writer;

/// A type with a wire encoding.
pub trait Value: Sized {
    /// Decodes a value.
    ///
    /// # Errors
    /// The bytes are malformed.
    fn read(reader: &mut Reader, version: Version) -> Result<Self, DecodeError>;
    /// Encodes the value.
    fn write(&self, writer: &mut Writer, version: Version);
}

macro_rules! numbers {
    ($($number:ty: $get:ident, $put:ident;)*) => {$(
        impl Value for $number {
            fn read(reader: &mut Reader, _: Version) -> Result<Self, DecodeError> {
                Ok(reader.rest.$get()?)
            }

            fn write(&self, writer: &mut Writer, _: Version) {
                writer.bytes.$put(*self);
            }
        }
    )*};
}

numbers! {
    i8: try_get_i8, put_i8;
    i16: try_get_i16, put_i16;
    i32: try_get_i32, put_i32;
    i64: try_get_i64, put_i64;
    u128: try_get_u128, put_u128;
}

impl<T: Value> Value for Arc<T> {
    fn read(reader: &mut Reader, version: Version) -> Result<Self, DecodeError> {
        T::read(reader, version).map(Self::new)
    }

    fn write(&self, writer: &mut Writer, version: Version) {
        T::write(self, writer, version);
    }
}

/// A `float64`, as its bits, so that messages can be compared.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Float64(pub u64);

impl Value for Float64 {
    fn read(reader: &mut Reader, _: Version) -> Result<Self, DecodeError> {
        Ok(Self(reader.rest.try_get_u64()?))
    }

    fn write(&self, writer: &mut Writer, _: Version) {
        writer.bytes.put_u64(self.0);
    }
}

/// A nullable struct, which follows a byte that says whether it is present.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Nullable<T>(pub Option<T>);

impl<T: Value> Value for Nullable<T> {
    fn read(reader: &mut Reader, version: Version) -> Result<Self, DecodeError> {
        (i8::read(reader, version)? >= 0)
            .then(|| T::read(reader, version))
            .transpose()
            .map(Self)
    }

    fn write(&self, writer: &mut Writer, version: Version) {
        writer.bytes.put_i8(if self.0.is_some() { 1 } else { -1 });
        self.0.iter().for_each(|value| value.write(writer, version));
    }
}

impl Value for bool {
    fn read(reader: &mut Reader, version: Version) -> Result<Self, DecodeError> {
        Ok(i8::read(reader, version)? != 0)
    }

    fn write(&self, writer: &mut Writer, version: Version) {
        i8::from(*self).write(writer, version);
    }
}

/// A length-prefixed type. It is nullable when wrapped in an [`Option`].
pub trait LengthPrefixed: Sized {
    /// Whether the length has two bytes instead of four in non-flexible versions.
    const IS_SHORT: bool = false;
    /// Its length.
    fn count(&self) -> usize;
    /// Decodes the content after the length.
    ///
    /// # Errors
    /// The bytes are malformed.
    fn read_counted(
        reader: &mut Reader,
        version: Version,
        count: usize,
    ) -> Result<Self, DecodeError>;
    /// Encodes the content after the length.
    fn write_counted(&self, writer: &mut Writer, version: Version);
}

impl<T: LengthPrefixed> Value for Option<T> {
    fn read(reader: &mut Reader, version: Version) -> Result<Self, DecodeError> {
        let count = reader.length(version, T::IS_SHORT)?;
        count
            .map(|count| T::read_counted(reader, version, count))
            .transpose()
    }

    fn write(&self, writer: &mut Writer, version: Version) {
        writer.length(self.as_ref().map(T::count), version, T::IS_SHORT);
        if let Some(value) = self {
            value.write_counted(writer, version);
        }
    }
}

impl<T: LengthPrefixed> Value for T {
    fn read(reader: &mut Reader, version: Version) -> Result<Self, DecodeError> {
        Option::<T>::read(reader, version)?.ok_or(DecodeError::Null)
    }

    fn write(&self, writer: &mut Writer, version: Version) {
        writer.length(Some(self.count()), version, T::IS_SHORT);
        self.write_counted(writer, version);
    }
}

impl LengthPrefixed for String {
    const IS_SHORT: bool = true;

    fn count(&self) -> usize {
        self.len()
    }

    fn read_counted(reader: &mut Reader, _: Version, count: usize) -> Result<Self, DecodeError> {
        let bytes = reader.take(count)?;
        let text = std::str::from_utf8(&bytes).map_err(|_| DecodeError::InvalidUtf8)?;
        Ok(text.to_owned())
    }

    fn write_counted(&self, writer: &mut Writer, _: Version) {
        writer.bytes.put_slice(self.as_bytes());
    }
}

impl LengthPrefixed for Bytes {
    fn count(&self) -> usize {
        self.len()
    }

    fn read_counted(reader: &mut Reader, _: Version, count: usize) -> Result<Self, DecodeError> {
        reader.take(count)
    }

    fn write_counted(&self, writer: &mut Writer, _: Version) {
        writer.put(self);
    }
}

impl<T: Value> LengthPrefixed for Vec<T> {
    fn count(&self) -> usize {
        self.len()
    }

    fn read_counted(
        reader: &mut Reader,
        version: Version,
        count: usize,
    ) -> Result<Self, DecodeError> {
        reader.spend(count)?;
        // No preallocation: `count` is untrusted.
        let mut elements = Vec::new();
        for _ in 0..count {
            elements.push(T::read(reader, version)?);
        }
        Ok(elements)
    }

    fn write_counted(&self, writer: &mut Writer, version: Version) {
        self.iter()
            .for_each(|element| element.write(writer, version));
    }
}

impl<T: Value + Ord> LengthPrefixed for BTreeSet<T> {
    fn count(&self) -> usize {
        self.len()
    }

    fn read_counted(
        reader: &mut Reader,
        version: Version,
        count: usize,
    ) -> Result<Self, DecodeError> {
        Vec::read_counted(reader, version, count).map(Self::from_iter)
    }

    fn write_counted(&self, writer: &mut Writer, version: Version) {
        self.iter()
            .for_each(|element| element.write(writer, version));
    }
}

impl<K: Value + Ord, V: Value> LengthPrefixed for BTreeMap<K, V> {
    fn count(&self) -> usize {
        self.len()
    }

    fn read_counted(
        reader: &mut Reader,
        version: Version,
        count: usize,
    ) -> Result<Self, DecodeError> {
        reader.spend(count)?;
        let mut elements = Self::new();
        for _ in 0..count {
            elements.insert(K::read(reader, version)?, V::read(reader, version)?);
        }
        Ok(elements)
    }

    fn write_counted(&self, writer: &mut Writer, version: Version) {
        for (key, value) in self {
            key.write(writer, version);
            value.write(writer, version);
        }
    }
}
