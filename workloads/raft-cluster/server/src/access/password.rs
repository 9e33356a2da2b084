//! Hashes and verifies the passwords of stored users.

use std::collections::HashSet;
use std::num::NonZeroU32;
use std::sync::Mutex;

use aws_lc_rs::hmac;
use aws_lc_rs::pbkdf2::{self, PBKDF2_HMAC_SHA256};
use aws_lc_rs::rand::{SecureRandom, SystemRandom};
use quorate_raft_cluster_core::auth::PasswordHash;
use tokio::sync::Semaphore;

use crate::mutex::lock;

const ITERATIONS: NonZeroU32 = NonZeroU32::new(100_000).expect("it is not zero");
const MAX_VERIFIED: usize = 32_768;

/// Hashing uses one processor at most, so that logins cannot starve Raft.
static PERMIT: Semaphore = Semaphore::const_new(1);

/// Hashes a password with a new salt.
pub async fn hash(password: String) -> PasswordHash {
    run(move || {
        let (mut salt, mut hash) = (vec![0; 16], vec![0; 32]);
        SystemRandom::new()
            .fill(&mut salt)
            .expect("the system has a random source");
        pbkdf2::derive(
            PBKDF2_HMAC_SHA256,
            ITERATIONS,
            &salt,
            password.as_bytes(),
            &mut hash,
        );
        PasswordHash {
            iterations: ITERATIONS.get(),
            salt: salt.into(),
            hash: hash.into(),
        }
    })
    .await
}

/// Remembers digests of correct passwords, because Basic authentication sends one with each request.
#[derive(Default)]
pub struct Verifier(Mutex<HashSet<Vec<u8>>>);

impl Verifier {
    pub async fn verify(&self, stored: &PasswordHash, password: &[u8]) -> bool {
        let digest = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &stored.hash), password);
        if lock(&self.0).contains(digest.as_ref()) {
            return true;
        }
        let (
            PasswordHash {
                iterations,
                salt,
                hash,
            },
            password,
        ) = (stored.clone(), password.to_vec());
        let matches =
            move |count| pbkdf2::verify(PBKDF2_HMAC_SHA256, count, &salt, &password, &hash).is_ok();
        if !run(move || NonZeroU32::new(iterations).is_some_and(matches)).await {
            return false;
        }
        let mut verified = lock(&self.0);
        if verified.len() >= MAX_VERIFIED {
            verified.clear();
        }
        verified.insert(digest.as_ref().into());
        true
    }
}

async fn run<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    let permit = PERMIT.acquire().await;
    let task = tokio::task::spawn_blocking(move || {
        let _permit = permit;
        work()
    });
    task.await.expect("hashing does not panic")
}
