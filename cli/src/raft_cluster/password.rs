//! Finds the password that `quorate kv` sends.

use anyhow::{Context, Result};
use base64::prelude::{BASE64_STANDARD, Engine};
use http::HeaderValue;
use quorate_local::{Control, resource_types};
use serde_json::Value;

/// A flag would show the password in the process list.
pub(super) const VARIABLE: &str = "QUORATE_KV_PASSWORD";

/// The `Authorization` header for the password in [`VARIABLE`], if it is set.
pub(super) fn from_environment() -> Option<HeaderValue> {
    let password = std::env::var_os(VARIABLE).filter(|it| !it.is_empty())?;
    Some(header(password.into_encoded_bytes()))
}

/// The `Authorization` header for a resource of the running `up`, if its Secret has a password.
pub(super) async fn from_secret(
    control: &Control,
    resource: &Value,
) -> Result<Option<HeaderValue>> {
    let Some(name) = resource["spec"]["auth"]["secretName"].as_str() else {
        return Ok(None);
    };
    let secrets = resource_types()
        .named("secrets")
        .context("this build has no Secrets")?;
    let namespace = resource["metadata"]["namespace"]
        .as_str()
        .unwrap_or("default");
    let secret = control.find(secrets, namespace, name).await?;
    let encoded = secret
        .as_ref()
        .and_then(|it| it["data"]["password"].as_str());
    encoded
        .map(|it| Ok(header(BASE64_STANDARD.decode(it)?)))
        .transpose()
}

/// Basic can carry any byte, unlike Bearer. Members ignore a password's trailing newlines.
fn header(mut password: Vec<u8>) -> HeaderValue {
    while password.pop_if(|last| b"\r\n".contains(last)).is_some() {}
    let pair = BASE64_STANDARD.encode([b"default:", &password[..]].concat());
    HeaderValue::try_from(format!("Basic {pair}")).expect("base64 is ASCII")
}
