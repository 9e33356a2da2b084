//! Validates a store's URL before `object_store` uses it.

use anyhow::{Result, ensure};
use quorate_wire::is_store_endpoint;

/// `object_store` panics when it signs an invalid URL.
pub(super) fn check_url(endpoint: &str, bucket: &str) -> Result<()> {
    ensure!(
        !bucket.is_empty() && is_store_endpoint(&format!("{endpoint}/{bucket}")),
        "the store's endpoint, region or bucket is invalid; an endpoint is like https://store.example.com:9000"
    );
    Ok(())
}
