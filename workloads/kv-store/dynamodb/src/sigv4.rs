//! Verification of AWS Signature Version 4 in the `Authorization` header.

use std::fmt::Write;
use std::time::SystemTime;

use aws_lc_rs::digest::{SHA256, digest};
use aws_lc_rs::hmac::{self, HMAC_SHA256, Key};
use http::request::Parts;
use jiff::civil::DateTime;
use jiff::tz::Offset;
use jiff::{SignedDuration, Timestamp};

use crate::error::{Error, Result};

const ALGORITHM: &str = "AWS4-HMAC-SHA256";
const MAX_CLOCK_SKEW: SignedDuration = SignedDuration::from_mins(15);
/// Unsigned, these would let a captured request be sent to another host or as another operation.
const REQUIRED_HEADERS: [&str; 2] = ["host", "x-amz-target"];

/// A signature whose headers are acceptable. It proves nothing until [`Self::verify`] succeeds.
pub struct Signature {
    keys: Vec<Key>,
    /// The string to sign, up to the hash of the canonical request.
    preamble: String,
    /// The canonical request, up to the hash of the body.
    canonical_head: String,
    claimed: Vec<u8>,
}

impl Signature {
    /// Checks all that needs no body. `secrets_of` maps an access key ID to its valid secret keys.
    pub fn parse<S: IntoIterator<Item = Vec<u8>>>(
        request: &Parts,
        now: SystemTime,
        secrets_of: impl FnOnce(&str) -> S,
    ) -> Result<Self> {
        let Some(authorization) = header(request, "authorization") else {
            return Err(Error::new(
                "MissingAuthenticationTokenException",
                "The request has no Authorization header. Sign it with the keys of the resource's \
                 binding, or use `quorate connect`",
            ));
        };
        let fields = authorization
            .strip_prefix(ALGORITHM)
            .ok_or_else(|| incomplete(ALGORITHM))?;
        let field = |name| {
            fields
                .split([',', ' '])
                .find_map(|field| field.strip_prefix(name))
                .ok_or_else(|| incomplete(name))
        };
        let (access_key, scope) = field("Credential=")?
            .split_once('/')
            .ok_or_else(|| incomplete("a credential scope"))?;
        let claimed =
            from_hex(field("Signature=")?).ok_or_else(|| incomplete("a hexadecimal value"))?;
        let canonical_head = canonical_head(request, field("SignedHeaders=")?)?;

        let time = header(request, "x-amz-date").ok_or_else(|| incomplete("X-Amz-Date"))?;
        let signed_at = DateTime::strptime("%Y%m%dT%H%M%SZ", &time)
            .and_then(|time| Offset::UTC.to_timestamp(time));
        let signed_at =
            signed_at.map_err(|_| incomplete("an X-Amz-Date such as 20260131T235959Z"))?;
        let now = Timestamp::try_from(now).map_err(Error::internal)?;
        if now.duration_since(signed_at).abs() > MAX_CLOCK_SKEW {
            return Err(invalid(&format!(
                "Signature expired: {signed_at} is more than 15 minutes from {now:.0}"
            )));
        }
        let parts: Vec<&str> = scope.split('/').collect();
        if !matches!(parts[..], [date, _region, "dynamodb", "aws4_request"] if time.get(..8) == Some(date))
        {
            return Err(invalid(
                "The credential scope must be DATE/REGION/dynamodb/aws4_request",
            ));
        }
        let signing_key = |secret: Vec<u8>| {
            let root = Key::new(HMAC_SHA256, &[b"AWS4", secret.as_slice()].concat());
            parts.iter().fold(root, |key, part| {
                Key::new(HMAC_SHA256, hmac::sign(&key, part.as_bytes()).as_ref())
            })
        };
        let keys: Vec<_> = secrets_of(access_key)
            .into_iter()
            .map(signing_key)
            .collect();
        if keys.is_empty() {
            return Err(Error::new(
                "UnrecognizedClientException",
                "The access key ID is unknown",
            ));
        }
        Ok(Self {
            keys,
            preamble: format!("{ALGORITHM}\n{time}\n{scope}\n"),
            canonical_head,
            claimed,
        })
    }

    /// Compares the signature in constant time.
    pub fn verify(self, body: &[u8]) -> Result<()> {
        let canonical_request = self.canonical_head + &sha256_hex(body);
        let signed = self.preamble + &sha256_hex(canonical_request.as_bytes());
        let matches = |key: &Key| hmac::verify(key, signed.as_bytes(), &self.claimed).is_ok();
        self.keys.iter().any(matches).then_some(()).ok_or_else(|| {
            invalid("The signature does not match the request; check the secret access key")
        })
    }
}

fn canonical_head(request: &Parts, signed_headers: &str) -> Result<String> {
    if request.uri.query().is_some_and(|query| !query.is_empty()) {
        return Err(invalid("A signed request must have no query string"));
    }
    let names: Vec<&str> = signed_headers.split(';').collect();
    if !names.is_sorted_by(|one, two| one < two)
        || signed_headers.bytes().any(|byte| byte.is_ascii_uppercase())
    {
        return Err(incomplete("sorted, distinct, lowercase SignedHeaders"));
    }
    if let Some(name) = REQUIRED_HEADERS.iter().find(|name| !names.contains(name)) {
        return Err(incomplete(&format!("{name} in SignedHeaders")));
    }
    let mut head = format!("{}\n{}\n\n", request.method, request.uri.path());
    for name in names {
        let value = header(request, name)
            .ok_or_else(|| incomplete(&format!("the signed header {name}")))?;
        head.extend([name, ":", &value, "\n"]);
    }
    head.extend(["\n", signed_headers, "\n"]);
    Ok(head)
}

/// A header's canonical value: repeated headers are joined, and runs of spaces are collapsed.
fn header(request: &Parts, name: &str) -> Option<String> {
    let mut values = Vec::new();
    for value in request.headers.get_all(name) {
        values.push(Vec::from_iter(value.to_str().ok()?.split_ascii_whitespace()).join(" "));
    }
    if values.is_empty() {
        // HTTP/2 has the host in `:authority`.
        return request
            .uri
            .authority()
            .filter(|_| name == "host")
            .map(ToString::to_string);
    }
    Some(values.join(","))
}

fn sha256_hex(bytes: &[u8]) -> String {
    let mut hex = String::with_capacity(64);
    for byte in digest(&SHA256, bytes).as_ref() {
        write!(hex, "{byte:02x}").expect("writing to a string succeeds");
    }
    hex
}

fn from_hex(hex: &str) -> Option<Vec<u8>> {
    (0..hex.len())
        .step_by(2)
        .map(|at| u8::from_str_radix(hex.get(at..at + 2)?, 16).ok())
        .collect()
}

fn incomplete(what: &str) -> Error {
    Error::new(
        "IncompleteSignatureException",
        format!("The signature needs {what}"),
    )
}

fn invalid(message: &str) -> Error {
    Error::new("InvalidSignatureException", message)
}
