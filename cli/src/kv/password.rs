//! Finds the password that `quorate kv` sends.

use anyhow::{Context, Result};
use base64::prelude::{BASE64_STANDARD, Engine};
use http::HeaderValue;
use quorate_resource_client::Access;

/// A flag would show the password in the process list.
pub(super) const VARIABLE: &str = "QUORATE_KV_PASSWORD";

/// The `Authorization` header for the password in [`VARIABLE`], if it is set.
pub(super) fn from_environment() -> Option<HeaderValue> {
    let password = std::env::var_os(VARIABLE).filter(|it| !it.is_empty())?;
    Some(header(password.into_encoded_bytes()))
}

/// The `Authorization` header for the password in a resource's Secret, if it has one.
pub(super) async fn from_secret(access: &Access) -> Result<Option<HeaderValue>> {
    let password = access.password().await;
    let password =
        password.with_context(|| format!("cannot read the password ({VARIABLE} can supply it)"))?;
    Ok(password.map(header))
}

/// Basic can carry any byte, unlike Bearer. Members ignore a password's trailing newlines.
fn header(mut password: Vec<u8>) -> HeaderValue {
    while password.pop_if(|last| b"\r\n".contains(last)).is_some() {}
    let pair = BASE64_STANDARD.encode([b"default:", &password[..]].concat());
    HeaderValue::try_from(format!("Basic {pair}")).expect("base64 is ASCII")
}
