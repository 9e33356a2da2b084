//! Azure Blob Storage, with an account key, a shared access signature or Entra Workload ID.

use std::sync::Arc;

use anyhow::{Context, Result, bail};
use object_store::StaticCredentialProvider;
use object_store::azure::{
    AzureAccessKey, AzureCredential, MicrosoftAzure, MicrosoftAzureBuilder, split_sas,
};
use quorate_wire::AzureContainer;

use super::credentials::StoreCredentials;
use super::endpoint::check_url;
use super::provider::Provider;
use super::rotation::rotating;
use super::settings::ClientSettings;

const KEY: &str = "AZURE_STORAGE_ACCOUNT_KEY";
const SAS: &str = "AZURE_STORAGE_SAS_TOKEN";

pub(super) fn connect(
    container: &AzureContainer,
    credentials: &StoreCredentials,
    settings: &ClientSettings,
) -> Result<MicrosoftAzure> {
    check_url(&container.url(), &container.container)?;
    // The signer also puts the account's name into a header.
    check_url(&container.url(), &container.account)?;
    let builder = MicrosoftAzureBuilder::new()
        .with_endpoint(container.url())
        .with_account(&container.account)
        .with_container_name(&container.container)
        .with_retry(settings.retry());
    let template = builder.clone();
    let provider = rotating(credentials, settings, move |credentials, settings| {
        if settings.uses_identity {
            identity(template.clone(), credentials, settings)
        } else {
            keys(credentials)
        }
    })?;
    let builder = builder.with_credentials(provider);
    Ok(builder
        .with_http_connector(settings.store_transport())
        .build()?)
}

fn keys(credentials: &StoreCredentials) -> Result<Provider<AzureCredential>> {
    // The decoders' errors may quote a part of the secret.
    let credential = match (credentials.get(KEY), credentials.get(SAS)) {
        (Some(key), None) => {
            let key = AzureAccessKey::try_new(key).ok();
            AzureCredential::AccessKey(key.with_context(|| format!("{KEY} must be in base64"))?)
        }
        (None, Some(token)) => {
            let pairs = split_sas(token).ok();
            let invalid = || format!("{SAS} must be a query string, such as sv=...&sig=...");
            AzureCredential::SASToken(pairs.with_context(invalid)?)
        }
        _ => bail!("the store's credentials need exactly one of {KEY} and {SAS}"),
    };
    Ok(Arc::new(StaticCredentialProvider::new(credential)))
}

/// The node's managed identity is never used.
fn identity(
    mut builder: MicrosoftAzureBuilder,
    credentials: &StoreCredentials,
    settings: &ClientSettings,
) -> Result<Provider<AzureCredential>> {
    credentials.refuse_keys(&[KEY, SAS])?;
    let variable = |name: &str| {
        credentials.get(name).with_context(|| {
            format!(
                "there is no Azure identity in {name}: enable workload identity in the cluster, and \
                 annotate the ServiceAccount with azure.workload.identity/client-id"
            )
        })
    };
    builder = builder
        .with_credential_type("workload_identity")
        .with_federated_token_file(variable("AZURE_FEDERATED_TOKEN_FILE")?)
        .with_client_id(variable("AZURE_CLIENT_ID")?)
        .with_tenant_id(variable("AZURE_TENANT_ID")?)
        .with_http_connector(settings.transport());
    if let Some(host) = credentials.get("AZURE_AUTHORITY_HOST") {
        // The webhook's value ends in a slash, and `object_store` adds another.
        builder = builder.with_authority_host(host.trim_end_matches('/'));
    }
    Ok(builder.build()?.credentials().clone())
}
