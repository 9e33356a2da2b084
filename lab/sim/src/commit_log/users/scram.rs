//! The client's side of SCRAM (RFC 5802). The salted password is made up, because PBKDF2 would take
//! longer than the rest of a seed. A broker never sees how it was derived.

use quorate_kafka::scram::{Credential, Hash};

use super::state::Password;

/// The only mechanism of a user.
pub fn hash_of(user: usize) -> Hash {
    Hash::ALL[user % Hash::ALL.len()]
}

pub fn salted_password(hash: Hash, password: Password) -> Vec<u8> {
    hash.hmac(b"salted", &password.to_be_bytes())
}

/// The client's last message, which proves that it knows the password.
pub fn client_final(hash: Hash, password: Password, first: &str, challenge: &str) -> String {
    let salted = salted_password(hash, password);
    let (nonce, _) = challenge.split_once(',').expect("the salt follows");
    let unproven = format!("c=biws,{nonce}");
    let transcript = format!("{},{challenge},{unproven}", first.trim_start_matches("n,,"));
    let stored_key = Credential::from_salted(hash, &salted).stored_key;
    let signature = hash.hmac(&stored_key, transcript.as_bytes());
    let key = hash.hmac(&salted, b"Client Key");
    let proof = Vec::from_iter(key.iter().zip(signature).map(|(one, other)| one ^ other));
    format!("{unproven},p={}", base64(&proof))
}

fn base64(bytes: &[u8]) -> String {
    const DIGITS: &[u8] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    let mut text = String::new();
    for chunk in bytes.chunks(3) {
        let bits = chunk
            .iter()
            .fold(0, |bits, it| bits << 8 | usize::from(*it));
        let bits = bits << (8 * (3 - chunk.len()));
        for digit in 0..4 {
            text.push(if digit <= chunk.len() {
                DIGITS[(bits >> (18 - 6 * digit)) & 63].into()
            } else {
                '='
            });
        }
    }
    text
}
