//! The credentials of a resource's clients.

use anyhow::{Context, Result};
use base64::prelude::{BASE64_STANDARD, Engine};
use quorate_resource_client::Access;

/// A password or token. It has no `Debug`, to keep it out of messages.
pub struct Credentials {
    /// `None` for a shared password or a token.
    pub user: Option<String>,
    /// The password or the token.
    pub secret: String,
}

impl Credentials {
    /// The generated password, or that in `spec.auth.secretName`.
    pub async fn shared_password(access: &Access) -> Result<Option<Self>> {
        let Some(password) = access.password().await? else {
            return Ok(None);
        };
        let secret = String::from_utf8(password)
            .ok()
            .context("the password is not UTF-8")?;
        Ok(Some(Self { user: None, secret }))
    }

    /// The value of the `Authorization` header.
    pub fn authorization(&self) -> String {
        let secret = &self.secret;
        // Not every password is valid in a header without encoding.
        if self.user.is_none() && secret.bytes().all(|byte| byte.is_ascii_graphic()) {
            return format!("Bearer {secret}");
        }
        let user = self.user.as_deref().unwrap_or("default");
        format!(
            "Basic {}",
            BASE64_STANDARD.encode(format!("{user}:{secret}"))
        )
    }
}
