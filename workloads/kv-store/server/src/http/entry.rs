//! An item in a JSON response.

use bytes::Bytes;
use quorate_kv_store_core::api::{ABSENT, Item};
use quorate_kv_store_core::keys::{is_mixed, split_table_key};
use quorate_server_base::http::base64::Base64;
use serde::Serialize;
use utoipa::ToSchema;

use super::context;

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Entry {
    key: Base64,
    value: Base64,
    /// Absent for an eventual write that is not yet in the range's log.
    #[serde(skip_serializing_if = "Option::is_none")]
    version: Option<u64>,
    /// Milliseconds since the Unix epoch.
    #[serde(skip_serializing_if = "Option::is_none")]
    expires_at_ms: Option<u64>,
    /// The causal context, in a Mixed table.
    #[serde(skip_serializing_if = "Option::is_none")]
    context: Option<String>,
}

impl From<Item> for Entry {
    fn from(item: Item) -> Self {
        Self {
            key: client_key(&item.key),
            value: Base64(item.value),
            version: (item.version != ABSENT).then_some(item.version),
            expires_at_ms: item.expires_at_ms,
            context: is_mixed(&item.key).then(|| context::encode(item.stamp)),
        }
    }
}

/// A key without its table.
pub fn client_key(key: &Bytes) -> Base64 {
    let (_, rest) = split_table_key(key).expect("a request stays within its table");
    Base64(key.slice_ref(rest))
}
