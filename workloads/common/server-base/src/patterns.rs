//! Host and origin patterns, for the HTTP settings `allowed-hosts` and `allowed-origins`.

use std::fmt;
use std::str::FromStr;

use serde::{Serialize, Serializer};

/// Matches subdomains: `*.example.com` matches `a.example.com` and `b.a.example.com`, but not `example.com`.
const WILDCARD: &str = "*.";

/// A comma-separated list of hosts (`store.example.com,*.shop.example.com`) or origins (`https://panel.example.com`), stored
/// in lower case.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Patterns(Vec<String>);

impl FromStr for Patterns {
    type Err = std::convert::Infallible;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let patterns = text.split(',').map(str::trim);
        let patterns = patterns.filter(|pattern| !pattern.is_empty());
        Ok(Self(patterns.map(str::to_ascii_lowercase).collect()))
    }
}

impl fmt::Display for Patterns {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.join(","))
    }
}

impl Serialize for Patterns {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl Patterns {
    /// Whether the list has no pattern.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether any pattern matches `text`, which must be in lower case.
    pub fn matches(&self, text: &str) -> bool {
        self.0.iter().any(|pattern| pattern_matches(pattern, text))
    }

    /// Describes the first pattern that is not a valid host.
    pub fn host_error(&self) -> Option<String> {
        let wrong = self.0.iter().find(|pattern| !is_host(pattern))?;
        Some(format!(
            "{wrong} is not a valid host: write a name without a port, such as store.example.com or *.example.com"
        ))
    }

    /// Describes the first pattern that is not a valid origin.
    pub fn origin_error(&self) -> Option<String> {
        let wrong = self.0.iter().find(|pattern| !is_origin(pattern))?;
        Some(format!(
            "{wrong} is not a valid origin: write scheme, name and any non-default port, such as https://panel.example.com"
        ))
    }
}

fn pattern_matches(pattern: &str, text: &str) -> bool {
    let Some((before, after)) = pattern.split_once(WILDCARD) else {
        return pattern == text;
    };
    let rest = text.strip_prefix(before);
    let label = rest.and_then(|rest| rest.strip_suffix(after)?.strip_suffix('.'));
    label.is_some_and(|label| !label.is_empty())
}

fn is_host(pattern: &str) -> bool {
    let name = pattern.strip_prefix(WILDCARD).unwrap_or(pattern);
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
    !name.is_empty() && name.bytes().all(is_allowed)
}

fn is_origin(pattern: &str) -> bool {
    let name = ["http://", "https://"]
        .iter()
        .find_map(|scheme| pattern.strip_prefix(scheme));
    name.is_some_and(|name| match name.split_once(':') {
        Some((host, port)) => is_host(host) && port.parse::<u16>().is_ok(),
        None => is_host(name),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_match_whole_labels() {
        let hosts: Patterns = "Store.example, *.shop.example,".parse().unwrap();
        assert_eq!(hosts.to_string(), "store.example,*.shop.example");
        for (host, fits) in [
            ("store.example", true),
            ("a.shop.example", true),
            ("b.a.shop.example", true),
            ("shop.example", false),
            (".shop.example", false),
            ("ashop.example", false),
            ("a.store.example", false),
        ] {
            assert_eq!(hosts.matches(host), fits, "{host}");
        }
        let origins: Patterns = "https://*.panel.example:8443".parse().unwrap();
        assert!(origins.matches("https://a.panel.example:8443"));
        assert!(!origins.matches("http://a.panel.example:8443"));
    }

    #[test]
    fn invalid_patterns_are_reported() {
        let error_of = |text: &str, of: fn(&Patterns) -> Option<String>| of(&text.parse().unwrap());
        for wrong in ["http://a", "a:7070", "a/b", "a.*.b", "*"] {
            let message = error_of(wrong, Patterns::host_error).unwrap();
            assert!(message.starts_with(wrong), "{message}");
        }
        for wrong in [
            "a",
            "ftp://a",
            "https://a/",
            "https://a:port",
            "https://",
            "null",
        ] {
            let message = error_of(wrong, Patterns::origin_error).unwrap();
            assert!(message.starts_with(wrong), "{message}");
        }
        assert_eq!(error_of("a.b,*.c", Patterns::host_error), None);
        assert_eq!(
            error_of("http://a:80,https://*.c", Patterns::origin_error),
            None
        );
    }
}
