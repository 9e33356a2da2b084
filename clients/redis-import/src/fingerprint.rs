//! What a comparison keeps of one copy of a key.
//!
//! The two sides are read at different times, so a field of a hash may expire in between. Each
//! field therefore has its own digest, and the others can still be compared.

use std::collections::HashSet;
use std::io::{self, Read, Write};

use quorate_cache_formats::Value;
use quorate_cache_formats::file::KeyValue;

use crate::digest::{digest, hash};

/// The expiry of a key or a field without one. Redis's times end at `i64::MAX`.
pub(crate) const NEVER: u64 = u64::MAX;

#[derive(Default)]
pub(crate) struct Fingerprint {
    pub digest: u64,
    pub expires_at_ms: u64,
    /// Empty unless the value is a hash.
    pub fields: Vec<Field>,
}

pub(crate) struct Field {
    /// A hash of the name.
    pub name: u64,
    digest: u64,
    expires_at_ms: u64,
}

impl Field {
    pub fn new(name: &[u8], value: &[u8], expires_at_ms: Option<u64>) -> Self {
        Self {
            name: hash(name),
            digest: hash((name, value, expires_at_ms)),
            expires_at_ms: expires_at_ms.unwrap_or(NEVER),
        }
    }
}

impl Fingerprint {
    pub fn of(entry: &KeyValue) -> Self {
        let fields = match &entry.value {
            Value::Hash(all) => all
                .iter()
                .map(|(name, value)| Field::new(name, value, None))
                .collect(),
            Value::VolatileHash(all) => all
                .iter()
                .map(|(name, value, at)| Field::new(name, value, *at))
                .collect(),
            _ => Vec::new(),
        };
        Self {
            digest: digest(&entry.value),
            expires_at_ms: entry.expires_at_ms.unwrap_or(NEVER),
            fields,
        }
    }

    /// The digest without the fields that expire until `time_ms`, and without those whose names are
    /// in `deleted`. `None` if no field remains, because the key is then gone too.
    pub fn remaining(&self, time_ms: u64, deleted: &HashSet<u64>) -> Option<u64> {
        if self.fields.is_empty() {
            return Some(self.digest);
        }
        self.fields
            .iter()
            .filter(|it| it.expires_at_ms > time_ms && !deleted.contains(&it.name))
            .map(|it| it.digest)
            .reduce(u64::wrapping_add)
    }

    pub fn write(&self, out: &mut impl Write) -> io::Result<()> {
        write_numbers(
            out,
            [self.digest, self.expires_at_ms, self.fields.len() as u64],
        )?;
        let mut fields = self.fields.iter();
        fields.try_for_each(|it| write_numbers(out, [it.name, it.digest, it.expires_at_ms]))
    }

    pub fn read(input: &mut impl Read) -> io::Result<Self> {
        let [digest, expires_at_ms, count] = read_numbers(input)?;
        let fields = (0..count).map(|_| {
            let [name, digest, expires_at_ms] = read_numbers(input)?;
            Ok(Field {
                name,
                digest,
                expires_at_ms,
            })
        });
        Ok(Self {
            digest,
            expires_at_ms,
            fields: fields.collect::<io::Result<_>>()?,
        })
    }
}

pub(crate) fn write_numbers<const N: usize>(
    out: &mut impl Write,
    numbers: [u64; N],
) -> io::Result<()> {
    out.write_all(numbers.map(u64::to_le_bytes).as_flattened())
}

pub(crate) fn read_numbers<const N: usize>(input: &mut impl Read) -> io::Result<[u64; N]> {
    let mut numbers = [[0; 8]; N];
    input.read_exact(numbers.as_flattened_mut())?;
    Ok(numbers.map(u64::from_le_bytes))
}
