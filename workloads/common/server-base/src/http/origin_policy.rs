//! CSRF and DNS rebinding protection. A web page can make the browser send requests to any reachable address, including a
//! member on a developer's laptop.
//!
//! Cross-origin requests are recognized by `Sec-Fetch-Site` or `Origin`, which a page cannot omit or forge. DNS rebinding is
//! recognized by `Host`. With TLS any host is safe, because the certificate does not cover the attacker's name.

use std::collections::BTreeSet;
use std::net::IpAddr;

use axum::extract::Request;
use axum::response::{IntoResponse, Response};
use http::header::ORIGIN;
use http::uri::Authority;
use http::{HeaderMap, Method, StatusCode};

use super::problem::ApiError;
use super::{grpc, strict};
use crate::patterns::Patterns;

/// The header in which a browser reports how a request's origin relates to its target (W3C Fetch Metadata).
const SEC_FETCH_SITE: &str = "sec-fetch-site";

/// The hosts and origins that a listener accepts.
#[derive(Clone, Debug)]
pub struct OriginPolicy {
    /// The listener's own host names. `None` accepts any host.
    names: Option<BTreeSet<String>>,
    hosts: Patterns,
    origins: Patterns,
}

impl OriginPolicy {
    /// Accepts any `Host`. For TLS listeners.
    pub fn any_host(origins: Patterns) -> Self {
        Self {
            names: None,
            hosts: Patterns::default(),
            origins,
        }
    }

    /// Accepts IP addresses, `localhost`, `names` and the `hosts` patterns.
    pub fn new(
        names: impl IntoIterator<Item = String>,
        hosts: Patterns,
        origins: Patterns,
    ) -> Self {
        let names = names.into_iter().map(|name| name.to_ascii_lowercase());
        Self {
            names: Some(names.collect()),
            hosts,
            origins,
        }
    }

    /// The error response for a request that is invalid or not allowed, or `None` to serve it.
    pub fn rejection(&self, request: &Request) -> Option<Response> {
        // gRPC clients choose the authority freely: Envoy sends the name of its upstream cluster.
        if grpc::is_call(request) && !request.headers().contains_key(ORIGIN) {
            let validated = strict::validate_except_authority(request);
            return validated.err().map(IntoResponse::into_response);
        }
        if grpc::is_call_over_http1(request) {
            let detail = "gRPC needs HTTP/2, but this call came over HTTP/1. Configure the proxy in \
                          between to use HTTP/2 for this port. Nothing was done.";
            let error = forbidden("grpc-over-http1", "HTTP/2 required", "content-type", detail);
            return Some(error.into_response());
        }
        let authority = match strict::validate(request) {
            Ok(authority) => authority,
            Err(invalid) => return Some(invalid.into_response()),
        };
        let checked = self.check(request.method(), authority.as_ref(), request.headers());
        checked.err().map(IntoResponse::into_response)
    }

    /// Checks the host and origin of a request.
    fn check(
        &self,
        method: &Method,
        authority: Option<&Authority>,
        headers: &HeaderMap,
    ) -> Result<(), ApiError> {
        if let Some(authority) = authority.filter(|authority| !self.allows_host(authority.host())) {
            let detail = format!(
                "The host {} is not allowed. Use an IP address, `localhost` or a name of this member, or add the host \
                 to allowed-hosts. Nothing was done.",
                authority.host()
            );
            return Err(forbidden("foreign-host", "Foreign host", "host", detail));
        }
        if method.is_safe() || !self.is_cross_origin(authority, headers) {
            return Ok(());
        }
        let detail = "Cross-origin request rejected. To allow it, add its origin to allowed-origins. \
                      Nothing was done.";
        Err(forbidden(
            "foreign-origin",
            "Foreign origin",
            "origin",
            detail,
        ))
    }

    fn allows_host(&self, host: &str) -> bool {
        let Some(names) = &self.names else {
            return true;
        };
        let host = host.to_ascii_lowercase();
        // The name with a dot at its end is the same one.
        let host = host.strip_suffix('.').unwrap_or(&host);
        let bare = host
            .strip_prefix('[')
            .and_then(|host| host.strip_suffix(']'))
            .unwrap_or(host);
        bare.parse::<IpAddr>().is_ok()
            || host == "localhost"
            || host.ends_with(".localhost")
            || names.contains(host)
            || self.hosts.matches(host)
    }

    fn is_cross_origin(&self, authority: Option<&Authority>, headers: &HeaderMap) -> bool {
        let text = |name: &str| {
            let mut values = headers.get_all(name).iter();
            let value = values.next()?.to_str().unwrap_or_default();
            // A repeated header is not trusted.
            Some(if values.next().is_some() { "" } else { value })
        };
        let origin = text(ORIGIN.as_str());
        if origin.is_some_and(|origin| self.origins.matches(&origin.to_ascii_lowercase())) {
            return false;
        }
        match (text(SEC_FETCH_SITE), origin) {
            // `none`: the user typed the address.
            (Some(site), _) => !matches!(site, "same-origin" | "none"),
            (None, Some(origin)) => {
                let of = origin.split_once("://").map(|(_, of)| of);
                let own = authority.map(Authority::as_str);
                !of.zip(own)
                    .is_some_and(|(of, own)| of.eq_ignore_ascii_case(own))
            }
            // Not a browser.
            (None, None) => false,
        }
    }
}

fn forbidden(kind: &str, title: &str, field: &str, detail: impl Into<String>) -> ApiError {
    ApiError::new(StatusCode::FORBIDDEN, kind, title, detail).field(field)
}

#[cfg(test)]
mod tests {
    use http::HeaderValue;

    use super::*;

    fn callers() -> OriginPolicy {
        let patterns = |text: &str| text.parse().unwrap();
        OriginPolicy::new(
            ["m-0.peers.test".into(), "m-0".into()],
            patterns("store.example,*.shop.example"),
            patterns("https://panel.example"),
        )
    }

    fn rejected_field(
        callers: &OriginPolicy,
        method: Method,
        host: &str,
        more: &[(&'static str, &'static str)],
    ) -> Option<String> {
        let mut headers = HeaderMap::new();
        for (name, value) in more {
            headers.append(*name, HeaderValue::from_static(value));
        }
        let authority = Authority::try_from(host).unwrap();
        let refusal = callers.check(&method, Some(&authority), &headers).err()?;
        assert_eq!(refusal.problem.status, 403);
        refusal.problem.field
    }

    #[test]
    fn unknown_host_is_rejected() {
        for (host, served) in [
            ("127.0.0.1:7070", true),
            ("[::1]:7070", true),
            ("localhost:8080", true),
            ("a.localhost", true),
            ("M-0:7070", true),
            ("m-0.peers.test.", true),
            ("store.example", true),
            ("eu.shop.example:80", true),
            ("shop.example", false),
            ("evilshop.example", false),
            ("m-0.peers.test.evil.example", false),
            ("evil.example", false),
            ("127.0.0.1.evil.example", false),
        ] {
            for method in [Method::GET, Method::PUT] {
                let field = rejected_field(&callers(), method, host, &[]);
                assert_eq!(field.is_none(), served, "{host}: {field:?}");
            }
        }
        let any = OriginPolicy::any_host(Patterns::default());
        assert_eq!(rejected_field(&any, Method::PUT, "evil.example", &[]), None);
    }

    #[test]
    fn grpc_is_exempt_but_its_content_type_alone_is_not() {
        for (version, served) in [
            (http::Version::HTTP_2, true),
            (http::Version::HTTP_11, false),
        ] {
            let request = Request::post("http://upstream/a.B/C")
                .version(version)
                .header("host", "upstream")
                .header("content-type", "application/grpc");
            let rejection = callers().rejection(&request.body(axum::body::Body::empty()).unwrap());
            assert_eq!(
                rejection.map(|it| it.status().as_u16()),
                (!served).then_some(403)
            );
        }
    }

    #[test]
    fn cross_origin_writes_are_rejected() {
        type Headers = &'static [(&'static str, &'static str)];
        let table: [(Headers, bool); 14] = [
            (&[], true),
            (&[("sec-fetch-site", "same-origin")], true),
            (&[("sec-fetch-site", "none")], true),
            (&[("sec-fetch-site", "same-site")], false),
            (&[("sec-fetch-site", "cross-site")], false),
            (&[("sec-fetch-site", "")], false),
            (
                &[("sec-fetch-site", "none"), ("sec-fetch-site", "none")],
                false,
            ),
            (&[("origin", "http://127.0.0.1:7070")], true),
            (&[("origin", "http://127.0.0.1:8080")], false),
            (&[("origin", "http://evil.example")], false),
            (&[("origin", "null")], false),
            (&[("origin", "https://panel.example")], true),
            (
                &[
                    ("origin", "https://panel.example"),
                    ("sec-fetch-site", "cross-site"),
                ],
                true,
            ),
            (
                &[
                    ("origin", "http://127.0.0.1:7070"),
                    ("sec-fetch-site", "cross-site"),
                ],
                false,
            ),
        ];
        for (headers, served) in table {
            for method in [Method::PUT, Method::POST, Method::DELETE] {
                let field = rejected_field(&callers(), method, "127.0.0.1:7070", headers);
                assert_eq!(field.is_none(), served, "{headers:?}: {field:?}");
            }
            let read = rejected_field(&callers(), Method::GET, "127.0.0.1:7070", headers);
            assert_eq!(read, None, "its page cannot see the response");
        }
    }
}
