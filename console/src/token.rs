//! The secret in the console's URL.
//!
//! It is the first segment of every path, and not a cookie: a browser would send a cookie to every
//! other server on the loopback address.

use anyhow::{Result, anyhow, ensure};
use aws_lc_rs::hmac;
use aws_lc_rs::rand::{SecureRandom, SystemRandom};
use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use serde::{Deserialize, Serialize};
use subtle::ConstantTimeEq;

const TOKEN_BYTES: usize = 18;

/// A random secret. It has no `Debug`, to keep it out of messages.
#[derive(Clone, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct Token(String);

impl Token {
    /// A new token.
    pub fn generate() -> Result<Self> {
        let mut bytes = [0; TOKEN_BYTES];
        let filled = SystemRandom::new().fill(&mut bytes);
        filled.map_err(|_| anyhow!("the system has no random numbers for the console's token"))?;
        Ok(Self(BASE64_URL_SAFE_NO_PAD.encode(bytes)))
    }

    /// The token that opens only lab reports. A report's script can read its own URL.
    pub(crate) fn for_reports(&self) -> Self {
        let key = hmac::Key::new(hmac::HMAC_SHA256, self.0.as_bytes());
        let tag = hmac::sign(&key, b"reports");
        Self(BASE64_URL_SAFE_NO_PAD.encode(&tag.as_ref()[..TOKEN_BYTES]))
    }

    pub(crate) fn matches(&self, text: &str) -> bool {
        self.0.as_bytes().ct_eq(text.as_bytes()).into()
    }

    /// The path under which everything that this token opens is served.
    pub(crate) fn base(&self) -> String {
        format!("/{}", self.0)
    }
}

impl TryFrom<String> for Token {
    type Error = anyhow::Error;

    fn try_from(text: String) -> Result<Self> {
        let bytes = BASE64_URL_SAFE_NO_PAD.decode(&text);
        ensure!(
            bytes.is_ok_and(|bytes| bytes.len() == TOKEN_BYTES),
            "it is not a token of the console"
        );
        Ok(Self(text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stored_token_must_be_complete() {
        let token = Token::generate().unwrap();
        let stored = serde_json::to_string(&token).unwrap();
        assert!(
            serde_json::from_str::<Token>(&stored)
                .unwrap()
                .matches(&token.0)
        );
        for short in ["\"\"", "\"abcd\""] {
            assert!(serde_json::from_str::<Token>(short).is_err());
        }
    }
}
