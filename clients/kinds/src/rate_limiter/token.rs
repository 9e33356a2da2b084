//! Reads the token that the operator generates for a RateLimiter's administrator.

use anyhow::{Context, Result};
use quorate_resource_client::Access;

/// The token that lists the limited keys.
pub async fn admin_token(access: &Access) -> Result<String> {
    let name = access.resource()["metadata"]["name"].as_str();
    let name = format!(
        "{}-rlm-admin-token",
        name.context("the resource has no name")?
    );
    let token = access.secret(&name).await?.remove("token");
    let token = token.with_context(|| format!("Secret {name} has no token"))?;
    Ok(String::from_utf8(token)?)
}
