//! SCRAM (RFC 5802) with SHA-256 and SHA-512, for brokers and clients. As in Kafka, there is no channel binding, and passwords
//! are not normalized.

use std::num::NonZeroU32;

use aws_lc_rs::{digest, hmac, pbkdf2};
use base64::prelude::{BASE64_STANDARD, Engine};

/// The PBKDF2 iterations: Kafka's default and minimum.
pub const ITERATIONS: NonZeroU32 = NonZeroU32::new(4096).unwrap();
/// Kafka's maximum.
pub const MAX_ITERATIONS: u32 = 16_384;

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

    /// The mechanism's number in Kafka's admin APIs.
    #[must_use]
    pub fn number(self) -> i8 {
        self as i8 + 1
    }

    /// The size of a hash.
    #[must_use]
    pub fn output_bytes(self) -> usize {
        self.algorithm().digest_algorithm().output_len()
    }

    fn digest(self, message: &[u8]) -> Vec<u8> {
        let digest = digest::digest(self.algorithm().digest_algorithm(), message);
        digest.as_ref().to_vec()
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
    let random = aws_lc_rs::rand::generate(&aws_lc_rs::rand::SystemRandom::new());
    Ok(random
        .map_err(|_| std::io::Error::other("no source of randomness"))?
        .expose())
}

/// The result of PBKDF2, which takes milliseconds. It is enough to log in.
#[must_use]
pub fn salt_password(hash: Hash, password: &[u8], salt: &[u8], iterations: NonZeroU32) -> Vec<u8> {
    let algorithm = match hash {
        Hash::Sha256 => pbkdf2::PBKDF2_HMAC_SHA256,
        Hash::Sha512 => pbkdf2::PBKDF2_HMAC_SHA512,
    };
    let mut salted = vec![0; hash.output_bytes()];
    pbkdf2::derive(algorithm, iterations, salt, password, &mut salted);
    salted
}

/// What a server keeps of a password. It is not enough to log in.
#[derive(Clone)]
pub struct Credential {
    pub hash: Hash,
    pub stored_key: Vec<u8>,
    pub server_key: Vec<u8>,
}

impl Credential {
    /// Derives it, which takes milliseconds.
    #[must_use]
    pub fn new(hash: Hash, password: &[u8], salt: &[u8]) -> Self {
        Self::from_salted(hash, &salt_password(hash, password, salt, ITERATIONS))
    }

    /// Derives it from the result of [`salt_password`].
    #[must_use]
    pub fn from_salted(hash: Hash, salted: &[u8]) -> Self {
        Self {
            hash,
            stored_key: hash.digest(&client_key(hash, salted)),
            server_key: hash.hmac(salted, b"Server Key"),
        }
    }

    /// Turns `ClientKey` into the client's proof, and the proof back into the key.
    fn mask(&self, value: &[u8], transcript: &str) -> Vec<u8> {
        xor(
            value,
            &self.hash.hmac(&self.stored_key, transcript.as_bytes()),
        )
    }

    fn server_final(&self, transcript: &str) -> String {
        let signature = self.hash.hmac(&self.server_key, transcript.as_bytes());
        format!("v={}", BASE64_STANDARD.encode(signature))
    }
}

fn client_key(hash: Hash, salted: &[u8]) -> Vec<u8> {
    hash.hmac(salted, b"Client Key")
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
    /// `salt_of` returns a user's salt and iterations.
    pub fn begin(
        message: &str,
        nonce: &[u8],
        salt_of: impl FnOnce(&str) -> (Vec<u8>, u32),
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
        let (salt, iterations) = salt_of(&user);
        Some(Self {
            challenge: format!(
                "r={nonce},s={},i={iterations}",
                BASE64_STANDARD.encode(salt)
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
        let key = credential.mask(&BASE64_STANDARD.decode(proof).ok()?, &transcript);
        // A client without the password cannot choose this digest, so the time reveals nothing.
        (credential.hash.digest(&key) == credential.stored_key)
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
    let salted = salt_password(hash, password, &salt, iterations);
    let credential = Credential::from_salted(hash, &salted);
    let unproven = format!("c=biws,r={nonce}");
    let transcript = format!("{},{challenge},{unproven}", first.strip_prefix("n,,")?);
    let proof = BASE64_STANDARD.encode(credential.mask(&client_key(hash, &salted), &transcript));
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
            let [exchange, other] = [b"2", b"3"].map(|nonce| {
                ServerExchange::begin(&first, nonce, |_| (b"salt".into(), 4096)).unwrap()
            });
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
        assert!(ServerExchange::begin("n,a=admin,n=a,r=1", b"2", |_| Default::default()).is_none());
    }
}
