//! S3-compatible stores, with keys, a web identity (IRSA) or EKS Pod Identity.

use std::sync::Arc;

use anyhow::{Context, Result, bail, ensure};
use object_store::StaticCredentialProvider;
use object_store::aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey as Key, AwsCredential};
use quorate_wire::S3Bucket;

use super::content_md5::ContentMd5;
use super::credentials::StoreCredentials;
use super::endpoint::check_url;
use super::provider::Provider;
use super::rotation::rotating;
use super::settings::ClientSettings;

pub(super) fn connect(
    bucket: &S3Bucket,
    credentials: &StoreCredentials,
    settings: &ClientSettings,
) -> Result<AmazonS3> {
    let base = bucket.endpoint.as_deref().unwrap_or("https://aws");
    check_url(&format!("{base}/{}", bucket.region), &bucket.bucket)?;
    let url = bucket.url().context("a virtual-hosted address needs an endpoint with a host name, and a bucket name that is valid in DNS")?;
    let builder = AmazonS3Builder::new()
        .with_endpoint(url)
        .with_virtual_hosted_style_request(bucket.virtual_hosted)
        .with_bucket_name(&bucket.bucket)
        .with_region(&bucket.region)
        // Some stores lack DeleteObjects.
        .with_disable_bulk_delete(true)
        .with_retry(settings.retry());
    let template = builder.clone();
    let provider = rotating(credentials, settings, move |credentials, settings| {
        if settings.uses_identity {
            identity(template.clone(), credentials, settings)
        } else {
            keys(credentials)
        }
    })?;
    let transport = settings.store_transport().with_checksum(ContentMd5 {
        provider: provider.clone(),
        region: bucket.region.clone(),
    });
    let builder = builder.with_credentials(provider);
    Ok(builder.with_http_connector(transport).build()?)
}

fn keys(credentials: &StoreCredentials) -> Result<Provider<AwsCredential>> {
    let key = AwsCredential {
        key_id: credentials.require("AWS_ACCESS_KEY_ID")?.into(),
        secret_key: credentials.require("AWS_SECRET_ACCESS_KEY")?.into(),
        token: credentials.get("AWS_SESSION_TOKEN").map(Into::into),
    };
    let headers = key.key_id.clone() + key.token.as_deref().unwrap_or_default();
    ensure!(
        headers.bytes().all(|byte| byte.is_ascii_graphic()),
        "the S3 credentials must be printable ASCII"
    );
    Ok(Arc::new(StaticCredentialProvider::new(key)))
}

/// A web identity takes precedence, as in AWS's SDKs. The node's own role is never used.
fn identity(
    mut builder: AmazonS3Builder,
    credentials: &StoreCredentials,
    settings: &ClientSettings,
) -> Result<Provider<AwsCredential>> {
    credentials.refuse_keys(&["AWS_ACCESS_KEY_ID"])?;
    if let Some(file) = credentials.get("AWS_WEB_IDENTITY_TOKEN_FILE") {
        let session = credentials.get("AWS_ROLE_SESSION_NAME");
        builder = builder
            .with_config(Key::WebIdentityTokenFile, file)
            .with_config(Key::RoleArn, credentials.require("AWS_ROLE_ARN")?)
            .with_config(Key::RoleSessionName, session.unwrap_or("quorate"))
            .with_http_connector(settings.transport());
        if let Some(url) = credentials.get("AWS_ENDPOINT_URL_STS") {
            builder = builder.with_config(Key::StsEndpoint, url);
        }
    } else if let Some(url) = credentials.get("AWS_CONTAINER_CREDENTIALS_FULL_URI") {
        let file = credentials.require("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE")?;
        builder = builder
            .with_config(Key::ContainerCredentialsFullUri, url)
            .with_config(Key::ContainerAuthorizationTokenFile, file)
            .with_http_connector(settings.direct_transport());
    } else {
        bail!(
            "there is no AWS identity in AWS_WEB_IDENTITY_TOKEN_FILE or AWS_CONTAINER_CREDENTIALS_FULL_URI: \
             annotate the ServiceAccount with eks.amazonaws.com/role-arn, or create a Pod Identity \
             association and then restart the pod"
        );
    }
    Ok(builder.build()?.credentials().clone())
}
