//! Removes a request's credentials from the text of its error response.
//!
//! Servers quote what they reject. S3 returns an expired session token in `<Token-0>`. After a wrong
//! signature, AWS returns the signed headers, and S3 does so in hexadecimal too. Error texts reach
//! logs, events and other users, so they must not keep these.

use hyper::Request;
use percent_encoding::percent_decode_str;

const HEADERS: [&str; 3] = [
    "authorization",
    "proxy-authorization",
    "x-amz-security-token",
];
/// Azure's shared access signature, and the token that AWS STS exchanges.
const QUERY_PARAMETERS: [&str; 2] = ["sig", "WebIdentityToken"];
/// No real token is shorter, and a shorter value would match ordinary words.
const MIN_SECRET_BYTES: usize = 8;

/// The credentials that a request carries.
pub struct RequestSecrets(Vec<String>);

impl RequestSecrets {
    /// Finds them in the request's headers and query.
    pub fn of<B>(request: &Request<B>) -> Self {
        let mut secrets = Vec::new();
        for name in HEADERS {
            if let Some(value) = request.headers().get(name) {
                // Without a scheme such as `Bearer`.
                let value = String::from_utf8_lossy(value.as_bytes());
                secrets.extend(value.rsplit(' ').next().map(str::to_owned));
            }
        }
        let pairs = request
            .uri()
            .query()
            .into_iter()
            .flat_map(|it| it.split('&'));
        for (name, value) in pairs.filter_map(|pair| pair.split_once('=')) {
            if QUERY_PARAMETERS.contains(&name) {
                secrets.push(value.into());
                secrets.push(percent_decode_str(value).decode_utf8_lossy().into());
            }
        }
        secrets.retain(|secret| secret.len() >= MIN_SECRET_BYTES);
        Self(secrets)
    }

    /// The text with `REDACTED` in place of each secret.
    pub fn redact(&self, text: &str) -> String {
        let mut text = text.to_owned();
        for secret in &self.0 {
            let bytes = Vec::from_iter(secret.bytes().map(|byte| format!("{byte:02x}")));
            for quoted in [secret, &bytes.join(" ")] {
                text = text.replace(quoted, "REDACTED");
            }
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_are_redacted_in_each_form_and_the_cause_stays() {
        let request = Request::get("https://store.test/a?prefix=backups1&sig=c2ln%2Bbg%3D")
            .header("authorization", "Bearer ya29.bearer")
            .header("proxy-authorization", "Basic of")
            .header("x-amz-security-token", "FwoG/token")
            .body(());
        let secrets = RequestSecrets::of(&request.unwrap());
        for (text, expected) in [
            (
                "<Token-0>FwoG/token</Token-0>",
                "<Token-0>REDACTED</Token-0>",
            ),
            ("3a 46 77 6f 47 2f 74 6f 6b 65 6e 0a", "3a REDACTED 0a"),
            ("Bearer ya29.bearer", "Bearer REDACTED"),
            ("c2ln%2Bbg%3D or c2ln+bg=", "REDACTED or REDACTED"),
            ("no list of backups1", "no list of backups1"),
        ] {
            assert_eq!(secrets.redact(text), expected);
        }
    }
}
