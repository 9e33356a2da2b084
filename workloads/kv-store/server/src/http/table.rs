//! The `table` parameter, and the mapping between a client's keys and the keyspace.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorate_kv_store_core::keys::{Class, table_key};
use quorate_server_base::http::keys::check_key;
use quorate_server_base::http::parameters::Parameters;
use quorate_server_base::http::problem::{ApiError, bad_request};

pub const DEFAULT: &str = "default";
/// The longest key of a client.
pub const MAX_KEY_BYTES: usize = 4096;

/// The table of a request.
#[derive(Clone, Copy)]
pub struct Table<'a> {
    name: &'a str,
    class: Class,
}

impl<'a> Table<'a> {
    pub fn of(
        parameters: &Parameters,
        tables: &'a BTreeMap<String, Class>,
    ) -> Result<Self, ApiError> {
        let name = parameters
            .value("table")
            .map_or(DEFAULT.into(), String::from_utf8_lossy);
        // A 404 would read as an absent key.
        let (name, &class) = tables.get_key_value(&*name).ok_or_else(|| {
            bad_request("table", "The table does not exist. Add it to spec.tables.")
        })?;
        Ok(Self { name, class })
    }

    pub fn is_mixed(self) -> bool {
        self.class == Class::Mixed
    }

    /// The position of a client's key or scan bound in the keyspace.
    pub fn key(self, key: &[u8]) -> Bytes {
        table_key(self.class, self.name, key)
    }

    /// Like [`Self::key`], for the key in this field of a body.
    pub fn checked_key(self, key: &[u8], field: &str) -> Result<Bytes, ApiError> {
        check_key(key, field, MAX_KEY_BYTES)?;
        Ok(self.key(key))
    }
}
