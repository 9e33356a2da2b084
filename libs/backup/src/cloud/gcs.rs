//! Google Cloud Storage, with a service account's key or GKE's workload identity.

use anyhow::{Context, Result};
use object_store::gcp::{GcpCredential, GoogleCloudStorage, GoogleCloudStorageBuilder};
use quorate_wire::GcsBucket;

use super::credentials::StoreCredentials;
use super::endpoint::check_url;
use super::provider::Provider;
use super::rotation::rotating;
use super::settings::ClientSettings;

const KEY: &str = "GOOGLE_SERVICE_ACCOUNT_KEY";

pub(super) fn connect(
    bucket: &GcsBucket,
    credentials: &StoreCredentials,
    settings: &ClientSettings,
) -> Result<GoogleCloudStorage> {
    check_url(&bucket.url(), &bucket.bucket)?;
    let builder = GoogleCloudStorageBuilder::new()
        .with_base_url(&bucket.url())
        .with_bucket_name(&bucket.bucket)
        // Batches belong to the JSON API. An `endpoint` may serve only the XML API, which every other request uses.
        .with_disable_bulk_delete(true)
        .with_retry(settings.retry())
        .with_http_connector(settings.transport());
    let template = builder.clone();
    let provider = rotating(credentials, settings, move |credentials, settings| {
        provider(template.clone(), credentials, settings)
    })?;
    let builder = builder.with_http_connector(settings.store_transport());
    Ok(builder.with_credentials(provider).build()?)
}

fn provider(
    builder: GoogleCloudStorageBuilder,
    credentials: &StoreCredentials,
    settings: &ClientSettings,
) -> Result<Provider<GcpCredential>> {
    let store = if settings.uses_identity {
        credentials.refuse_keys(&[KEY])?;
        // Without a key, the builder asks the metadata server, which GKE answers for the pod.
        let transport = settings.direct_transport();
        builder.with_http_connector(transport).build()?
    } else {
        let built = builder
            .with_service_account_key(credentials.require(KEY)?)
            .build();
        // The parser's error may quote the key.
        built
            .ok()
            .with_context(|| format!("{KEY} must be the JSON key of a service account"))?
    };
    Ok(store.credentials().clone())
}
