//! The tokens of etcd's `Authenticate`: `base64(signature, time of issue, user)`.
//!
//! A token is signed with its user's secret, so every member accepts it, and a new password revokes
//! it. Each use extends it on that member, because some clients never ask for another.

use std::collections::HashMap;
use std::sync::Mutex;
use std::time::{Duration, SystemTime};

use aws_lc_rs::hmac;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::Bytes;

use super::Identity;
use crate::mutex::lock;

/// Tokens beyond this number are not extended.
const MAX_EXTENDED: usize = 100_000;

pub struct Tokens {
    cluster: String,
    ttl_ms: u64,
    uses: Mutex<Uses>,
}

/// Times are Unix milliseconds.
#[derive(Default)]
struct Uses {
    latest: HashMap<[u8; 32], u64>,
    pruned: u64,
}

impl Tokens {
    pub fn new(cluster: &str, ttl: Duration) -> Self {
        Self {
            cluster: cluster.into(),
            ttl_ms: ttl.as_millis() as u64,
            uses: Mutex::default(),
        }
    }

    pub fn issue(&self, user: &str, secret: &[u8]) -> String {
        let claims = [&now_ms().to_be_bytes(), user.as_bytes()].concat();
        URL_SAFE_NO_PAD.encode([hmac::sign(&self.key(secret), &claims).as_ref(), &claims].concat())
    }

    /// The holder of a token. `signer` looks up a user and the user's secret.
    pub fn verify(
        &self,
        token: &[u8],
        signer: impl FnOnce(&str) -> Option<(Identity, Bytes)>,
    ) -> Option<Identity> {
        let token = URL_SAFE_NO_PAD.decode(token).ok()?;
        let (signature, claims) = token.split_first_chunk::<32>()?;
        let (issued, user) = claims.split_first_chunk()?;
        let (identity, secret) = signer(str::from_utf8(user).ok()?)?;
        hmac::verify(&self.key(&secret), claims, signature).ok()?;
        self.extend(*signature, u64::from_be_bytes(*issued), now_ms())
            .then_some(identity)
    }

    /// Records a use. False if the token has expired.
    fn extend(&self, signature: [u8; 32], issued: u64, now: u64) -> bool {
        let is_recent = |time: u64| now.saturating_sub(time) < self.ttl_ms;
        let Uses { latest, pruned } = &mut *lock(&self.uses);
        if !is_recent(*pruned) {
            latest.retain(|_, used| is_recent(*used));
            *pruned = now;
        }
        let used = latest.get(&signature).copied();
        let is_valid = is_recent(used.unwrap_or(issued));
        if is_valid && (used.is_some() || latest.len() < MAX_EXTENDED) {
            latest.insert(signature, now);
        }
        is_valid
    }

    fn key(&self, secret: &[u8]) -> hmac::Key {
        hmac::Key::new(
            hmac::HMAC_SHA256,
            &[self.cluster.as_bytes(), secret].concat(),
        )
    }
}

fn now_ms() -> u64 {
    SystemTime::UNIX_EPOCH
        .elapsed()
        .map_or(0, |time| time.as_millis() as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_needs_its_secret_and_its_cluster() {
        let tokens = |cluster| Tokens::new(cluster, Duration::from_secs(3600));
        let token = tokens("a").issue("user", b"secret");
        for (cluster, secret, expected) in [
            ("a", "secret", true),
            ("a", "other", false),
            ("b", "secret", false),
        ] {
            let holder = tokens(cluster)
                .verify(token.as_bytes(), |_| Some((Identity::Admin, secret.into())));
            assert_eq!(holder.is_some(), expected);
        }
    }

    #[test]
    fn only_an_idle_token_expires() {
        let tokens = Tokens::new("a", Duration::from_millis(10));
        let results = [9, 18, 27, 37, 38].map(|now| tokens.extend([0; 32], 0, now));
        assert_eq!(results, [true, true, true, false, false]);
    }
}
