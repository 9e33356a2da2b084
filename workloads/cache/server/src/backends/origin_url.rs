//! Builds the URL of a key at its origin. No key can change the host, or leave the path of the base URL.

use http::Uri;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode, percent_encode};

const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'_')
    .remove(b'.')
    .remove(b'~');
/// Longer URLs are refused by most servers.
const MAX_NAME_BYTES: usize = 2048;

/// Whether whatever is appended to this URL becomes part of its path.
pub fn is_base(url: &str) -> bool {
    let is_http = url
        .parse::<Uri>()
        .is_ok_and(|uri| matches!(uri.scheme_str(), Some("http" | "https")));
    is_http && url.ends_with('/') && !url.contains(['?', '#', '@'])
}

/// Appends a name as one path segment. Dot segments are refused even behind an escaped slash, because some proxies decode a
/// path before they normalise it.
pub fn join(base: &str, name: &[u8]) -> Option<Uri> {
    if name.len() > MAX_NAME_BYTES {
        return None;
    }
    let decoded: Vec<u8> = percent_decode(name).collect();
    let mut segments = decoded.split(|byte| matches!(byte, b'/' | b'\\' | b';' | b'?' | b'#' | 0));
    if segments.clone().all(<[u8]>::is_empty)
        || segments.any(|segment| matches!(segment.trim_ascii(), b"." | b".."))
    {
        return None;
    }
    format!("{base}{}", percent_encode(name, ESCAPED))
        .parse()
        .ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_stays_below_the_base() {
        let url =
            |name: &str| join("http://origin/items/", name.as_bytes()).map(|uri| uri.to_string());
        assert_eq!(
            url("a.b/c?d#@ %\r\n").unwrap(),
            "http://origin/items/a.b%2Fc%3Fd%23%40%20%25%0D%0A"
        );
        for name in [
            "",
            "/",
            ".",
            "..",
            "../a",
            "a/../..",
            "..\\a",
            "..;/a",
            "%2e%2e%2fa",
        ] {
            assert_eq!(url(name), None, "{name}");
        }
        assert!(is_base("https://origin:8443/"));
        for base in [
            "http://origin",
            "http://",
            "ftp://origin/",
            "http://origin/?a=/",
            "http://user@origin/",
        ] {
            assert!(!is_base(base), "{base}");
        }
    }
}
