//! SCRAM (RFC 5802) with SHA-256 and SHA-512, for brokers and clients. As in Kafka, there is no channel binding, and passwords
//! are not normalized.

use std::num::NonZeroU32;

use base64::prelude::{BASE64_STANDARD, Engine};
use ring::{digest, hmac, pbkdf2};

/// The PBKDF2 iterations: Kafka's default and minimum.
pub const ITERATIONS: NonZeroU32 = NonZeroU32::new(4096).unwrap();
/// Kafka's maximum.
const MAX_ITERATIONS: u32 = 16_384;

/// The hash function of a SCRAM mechanism.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hash {
    /// `SCRAM-SHA-256`.
    Sha256,
    /// `SCRAM-SHA-512`.
    Sha512,
}

impl Hash {
    /// Both, in the order of their discriminants.
    pub const ALL: [Self; 2] = [Self::Sha256, Self::Sha512];

    /// The name of the mechanism.
    #[must_use]
    pub fn mechanism(self) -> &'static str {
        match self {
            Self::Sha256 => "SCRAM-SHA-256",
            Self::Sha512 => "SCRAM-SHA-512",
        }
    }

    /// HMAC with this hash function.
    #[must_use]
    pub fn hmac(self, key: &[u8], message: &[u8]) -> Vec<u8> {
        hmac::sign(&hmac::Key::new(self.algorithm(), key), message)
            .as_ref()
            .to_vec()
    }

    /// Checks an HMAC in constant time.
    #[must_use]
    pub fn verify(self, key: &[u8], message: &[u8], tag: &[u8]) -> bool {
        hmac::verify(&hmac::Key::new(self.algorithm(), key), message, tag).is_ok()
    }

    fn algorithm(self) -> hmac::Algorithm {
        match self {
            Self::Sha256 => hmac::HMAC_SHA256,
            Self::Sha512 => hmac::HMAC_SHA512,
        }
    }
}

/// Random bytes from the operating system, for nonces and salts.
///
/// # Errors
/// The system has no source of randomness.
pub fn random() -> std::io::Result<[u8; 32]> {
    let random = ring::rand::generate(&ring::rand::SystemRandom::new());
    Ok(random
        .map_err(|_| std::io::Error::other("no source of randomness"))?
        .expose())
}

/// A salted password.
#[derive(Clone)]
pub struct Credential {
    hash: Hash,
    salted: Vec<u8>,
}

impl Credential {
    /// Derives it, which takes milliseconds.
    #[must_use]
    pub fn new(hash: Hash, password: &[u8], salt: &[u8]) -> Self {
        Self::derive(hash, password, salt, ITERATIONS)
    }

    fn derive(hash: Hash, password: &[u8], salt: &[u8], iterations: NonZeroU32) -> Self {
        let algorithm = match hash {
            Hash::Sha256 => pbkdf2::PBKDF2_HMAC_SHA256,
            Hash::Sha512 => pbkdf2::PBKDF2_HMAC_SHA512,
        };
        let mut salted = vec![0; hash.algorithm().digest_algorithm().output_len()];
        pbkdf2::derive(algorithm, iterations, salt, password, &mut salted);
        Self { hash, salted }
    }

    /// `ClientKey` and `StoredKey`.
    fn client_keys(&self) -> (Vec<u8>, digest::Digest) {
        let key = self.hash.hmac(&self.salted, b"Client Key");
        let stored = digest::digest(self.hash.algorithm().digest_algorithm(), &key);
        (key, stored)
    }

    fn server_final(&self, transcript: &str) -> String {
        let key = self.hash.hmac(&self.salted, b"Server Key");
        format!(
            "v={}",
            BASE64_STANDARD.encode(self.hash.hmac(&key, transcript.as_bytes()))
        )
    }
}

/// The server's side of an exchange.
#[derive(Debug)]
pub struct ServerExchange {
    /// The user that the client claims to be.
    pub user: String,
    /// The server's first message.
    pub challenge: String,
    header: String,
    client_first: String,
    nonce: String,
}

impl ServerExchange {
    /// Handles the client's first message; `None` if it is malformed or asks to act as another user.
    pub fn begin(
        message: &str,
        nonce: &[u8],
        salt_of: impl FnOnce(&str) -> Vec<u8>,
    ) -> Option<Self> {
        let (binding, rest) = message.split_once(',')?;
        let (acts_as, bare) = rest.split_once(',')?;
        let (name, _) = bare.strip_prefix("n=")?.split_once(',')?;
        if !["n", "y"].contains(&binding)
            || !acts_as.is_empty() && acts_as.strip_prefix("a=") != Some(name)
        {
            return None;
        }
        let user = name.replace("=2C", ",").replace("=3D", "=");
        let nonce = format!("{}{}", attribute(bare, "r=")?, printable(nonce));
        Some(Self {
            challenge: format!(
                "r={nonce},s={},i={ITERATIONS}",
                BASE64_STANDARD.encode(salt_of(&user))
            ),
            header: BASE64_STANDARD.encode(format!("{binding},{acts_as},")),
            client_first: bare.to_owned(),
            user,
            nonce,
        })
    }

    /// Checks the client's proof, and returns the server's last message.
    #[must_use]
    pub fn finish(&self, message: &str, credential: &Credential) -> Option<String> {
        let (unproven, proof) = message.rsplit_once(",p=")?;
        // Older versions of librdkafka repeat their own nonce in front.
        if attribute(unproven, "c=")? != self.header
            || !attribute(unproven, "r=")?.ends_with(&self.nonce)
        {
            return None;
        }
        let transcript = format!("{},{},{unproven}", self.client_first, self.challenge);
        let (key, stored) = credential.client_keys();
        let signature = xor(&key, &BASE64_STANDARD.decode(proof).ok()?);
        credential
            .hash
            .verify(stored.as_ref(), transcript.as_bytes(), &signature)
            .then(|| credential.server_final(&transcript))
    }
}

/// The client's first message.
#[must_use]
pub fn client_first(user: &str, nonce: &[u8]) -> String {
    format!(
        "n,,n={},r={}",
        user.replace('=', "=3D").replace(',', "=2C"),
        printable(nonce)
    )
}

/// The client's last message, and the response with which the server must prove itself. `None` if the challenge is invalid.
#[must_use]
pub fn client_final(
    hash: Hash,
    password: &[u8],
    first: &str,
    challenge: &str,
) -> Option<(String, String)> {
    let (nonce, salt) = (
        attribute(challenge, "r=")?,
        BASE64_STANDARD.decode(attribute(challenge, "s=")?).ok()?,
    );
    let iterations: NonZeroU32 = attribute(challenge, "i=")?.parse().ok()?;
    if !nonce.starts_with(attribute(first, "r=")?)
        || iterations < ITERATIONS
        || iterations.get() > MAX_ITERATIONS
    {
        return None;
    }
    let credential = Credential::derive(hash, password, &salt, iterations);
    let unproven = format!("c=biws,r={nonce}");
    let transcript = format!("{},{challenge},{unproven}", first.strip_prefix("n,,")?);
    let (key, stored) = credential.client_keys();
    let proof = BASE64_STANDARD.encode(xor(
        &key,
        &hash.hmac(stored.as_ref(), transcript.as_bytes()),
    ));
    Some((
        format!("{unproven},p={proof}"),
        credential.server_final(&transcript),
    ))
}

fn attribute<'m>(message: &'m str, name: &str) -> Option<&'m str> {
    message.split(',').find_map(|part| part.strip_prefix(name))
}

fn printable(nonce: &[u8]) -> String {
    nonce.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn xor(one: &[u8], other: &[u8]) -> Vec<u8> {
    one.iter()
        .zip(other)
        .map(|(one, other)| one ^ other)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_right_password_in_the_same_exchange_is_accepted() {
        for hash in Hash::ALL {
            let (credential, first) = (
                Credential::new(hash, b"right", b"salt"),
                client_first("a,b=", b"1"),
            );
            let [exchange, other] = [b"2", b"3"]
                .map(|nonce| ServerExchange::begin(&first, nonce, |_| b"salt".into()).unwrap());
            assert_eq!(exchange.user, "a,b=");
            let (proof, expected) =
                client_final(hash, b"right", &first, &exchange.challenge).unwrap();
            assert_eq!(exchange.finish(&proof, &credential), Some(expected));
            assert_eq!(other.finish(&proof, &credential), None, "a replay");
            assert!(
                (0..proof.len()).all(|end| exchange.finish(&proof[..end], &credential).is_none())
            );
            let (wrong, _) = client_final(hash, b"wrong", &first, &exchange.challenge).unwrap();
            assert_eq!(exchange.finish(&wrong, &credential), None);
        }
        assert!(ServerExchange::begin("n,a=admin,n=a,r=1", b"2", |_| Vec::new()).is_none());
    }
}
