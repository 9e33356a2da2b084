//! The parser of the `Authorization` header.

use bytes::Bytes;
use http::HeaderMap;
use http::header::AUTHORIZATION;

use crate::http::base64;

/// The holder of a password that all clients share, as in Redis.
pub const DEFAULT_USER: &str = "default";

/// What a client presents. It has no `Debug`, which keeps it out of logs.
pub struct Credentials {
    /// `None` for a bearer token, and for Basic with an empty user.
    pub user: Option<Bytes>,
    /// The password or token.
    pub secret: Bytes,
}

impl Credentials {
    /// Parses Basic (RFC 7617) or Bearer (RFC 6750). `None` if the header is absent or malformed.
    pub fn from_headers(headers: &HeaderMap) -> Option<Self> {
        let header = headers.get(AUTHORIZATION)?.as_bytes();
        // HTTP drops the space before an empty token.
        let mut parts = header.splitn(2, |byte| *byte == b' ');
        let (scheme, value) = (parts.next()?, parts.next().unwrap_or(b""));
        if scheme.eq_ignore_ascii_case(b"bearer") {
            return Some(Self {
                user: None,
                secret: Bytes::copy_from_slice(value),
            });
        }
        if !scheme.eq_ignore_ascii_case(b"basic") {
            return None;
        }
        let pair = base64::decode(str::from_utf8(value).ok()?.trim())?;
        let colon = pair.iter().position(|byte| *byte == b':')?;
        Some(Self {
            user: (colon > 0).then(|| pair.slice(..colon)),
            secret: pair.slice(colon + 1..),
        })
    }
}
