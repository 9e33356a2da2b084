//! URL functions, after Java's `URL`, `URLEncoder` and `URLDecoder`.

use std::fmt::Write;

use super::Result;
use super::size::check_size;

/// Java takes a URL as malformed if it has no handler for the scheme.
const SCHEMES: [&str; 4] = ["http", "https", "ftp", "file"];

/// A part of a URL, or a parameter of its query. Neither is decoded.
pub(super) fn part<'a>(url: &'a str, name: &str, key: Option<&str>) -> Option<&'a str> {
    let (scheme, rest) = url.trim_matches(|letter| letter <= ' ').split_once(':')?;
    let scheme = SCHEMES
        .into_iter()
        .find(|known| known.eq_ignore_ascii_case(scheme))?;
    let (rest, fragment) = split(rest, '#');
    let (authority, file) = rest.strip_prefix("//").map_or((None, rest), |rest| {
        let (authority, file) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
        (Some(authority), file)
    });
    let (user, address) = match split(authority.unwrap_or(""), '@') {
        (_, Some(address)) if address.contains('@') => (None, ""),
        (user, Some(address)) => (Some(user), address),
        (address, None) => (None, address),
    };
    let (host, (path, query)) = (host(address)?, split(file, '?'));
    match (name, key) {
        ("PROTOCOL", None) => Some(scheme),
        ("AUTHORITY", None) => authority,
        ("USERINFO", None) => user,
        ("HOST", None) => Some(host),
        ("FILE", None) => Some(file),
        ("PATH", None) => Some(path),
        ("REF", None) => fragment,
        ("QUERY", None) => query,
        ("QUERY", Some(key)) => query?
            .split('&')
            .find_map(|pair| pair.strip_prefix(key)?.strip_prefix('=')),
        _ => None,
    }
}

/// The host of `host[:port]`, if the port is a number.
fn host(address: &str) -> Option<&str> {
    let end = if address.starts_with('[') {
        address.find(']')? + 1
    } else {
        address.find(':').unwrap_or(address.len())
    };
    let (host, port) = address.split_at(end);
    (matches!(port, "" | ":") || port.strip_prefix(':')?.parse::<i32>().ok()? >= -1).then_some(host)
}

fn split(text: &str, separator: char) -> (&str, Option<&str>) {
    text.split_once(separator)
        .map_or((text, None), |(before, after)| (before, Some(after)))
}

pub(super) fn encode(text: &str) -> Result<String> {
    let mut encoded = String::with_capacity(text.len());
    for byte in text.bytes() {
        match byte {
            b' ' => encoded.push('+'),
            _ if byte.is_ascii_alphanumeric() || b"-_.*".contains(&byte) => {
                encoded.push(byte.into())
            }
            _ => write!(encoded, "%{byte:02X}").expect("writing to a string succeeds"),
        }
        check_size(encoded.len())?;
    }
    Ok(encoded)
}

pub(super) fn decode(text: &str) -> Option<String> {
    let (mut bytes, mut decoded) = (text.bytes(), Vec::with_capacity(text.len()));
    while let Some(byte) = bytes.next() {
        let mut digit = || char::from(bytes.next()?).to_digit(16);
        decoded.push(match byte {
            b'+' => b' ',
            b'%' => (digit()? * 16 + digit()?) as u8,
            _ => byte,
        });
    }
    Some(String::from_utf8_lossy(&decoded).into_owned())
}
