//! Connects `object_store` to S3, Google Cloud Storage or Azure Blob Storage, over the HTTP and TLS
//! stack that the members already link.
//!
//! Without credentials, each builder of `object_store` falls back to the machine's metadata service.
//! So every builder here gets either keys or one kind of workload identity, as the location says.

mod azure;
mod content_md5;
mod credentials;
mod endpoint;
#[cfg(test)]
mod fake;
mod gcs;
mod provider;
mod renewal;
mod rotation;
mod s3;
mod settings;
#[cfg(test)]
mod tests;
mod transport;

use std::sync::Arc;

use anyhow::{Result, bail};
use object_store::ObjectStore;
use quorate_outbound::{Outbound, Trust, client_config};
use quorate_wire::BackupLocation;

pub use credentials::StoreCredentials;
use settings::ClientSettings;
pub(crate) use settings::Timeouts;

/// Checks the settings, without a request.
pub(crate) fn connect(
    location: &BackupLocation,
    credentials: &StoreCredentials,
    timeouts: Timeouts,
) -> Result<Arc<dyn ObjectStore>> {
    let mut trust = Trust::PublicAnd(credentials.authority());
    if !location.workload_identity {
        trust = trust.for_url(&location.url().unwrap_or_default());
    }
    let settings = ClientSettings {
        outbound: Outbound {
            tls: client_config(trust)?,
            proxies: credentials.proxies.clone(),
        },
        timeouts,
        uses_identity: location.workload_identity,
        is_rejected: Arc::default(),
    };
    Ok(match (&location.s3, &location.gcs, &location.azure) {
        (Some(bucket), None, None) => Arc::new(s3::connect(bucket, credentials, &settings)?),
        (None, Some(bucket), None) => Arc::new(gcs::connect(bucket, credentials, &settings)?),
        (None, None, Some(it)) => Arc::new(azure::connect(it, credentials, &settings)?),
        _ => bail!("the location needs exactly one of s3, gcs and azure"),
    })
}
