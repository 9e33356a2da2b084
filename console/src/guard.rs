//! Admission of a request: its `Host`, its `Origin` and its token.

use http::header::{HOST, ORIGIN};
use http::request::Parts;
use http::uri::Authority;
use http::{Method, StatusCode};

use crate::token::Token;

/// A page of another site can reach this port only under a name of its own (DNS rebinding).
const LOOPBACK_NAMES: [&str; 3] = ["127.0.0.1", "localhost", "[::1]"];

pub(crate) struct Guard {
    console: Token,
    reports: Token,
}

/// What the request's token opens.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Scope {
    Console,
    Reports,
}

type Refusal = (StatusCode, &'static str);

impl Guard {
    pub fn new(token: &Token) -> Self {
        Self {
            console: token.clone(),
            reports: token.for_reports(),
        }
    }

    pub fn admit(&self, request: &Parts) -> Result<Scope, Refusal> {
        let host = request.headers.get(HOST).and_then(|it| it.to_str().ok());
        // Any port is accepted, because an SSH tunnel may change it.
        let is_loopback = |host: &&str| {
            let authority = host.parse::<Authority>();
            !host.contains('@') && authority.is_ok_and(|it| LOOPBACK_NAMES.contains(&it.host()))
        };
        let host = host.filter(is_loopback).ok_or((
            StatusCode::FORBIDDEN,
            "The Host header must be 127.0.0.1 or localhost.",
        ))?;
        // Browsers omit `Origin` only from reads.
        let is_own_origin = match request.headers.get(ORIGIN) {
            Some(origin) => *origin == format!("http://{host}"),
            None => matches!(request.method, Method::GET | Method::HEAD),
        };
        if !is_own_origin {
            return Err((
                StatusCode::FORBIDDEN,
                "The Origin header must be the console's own.",
            ));
        }
        match request.uri.path().split('/').nth(1) {
            Some(token) if self.console.matches(token) => Ok(Scope::Console),
            Some(token) if self.reports.matches(token) => Ok(Scope::Reports),
            _ => Err((
                StatusCode::UNAUTHORIZED,
                "The token is missing or out of date. Open the URL that `quorate up` or `quorate console` printed.",
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use http::Request;

    use super::*;

    #[test]
    fn host_origin_and_token_must_all_be_right() {
        let token = Token::generate().unwrap();
        let (guard, own) = (Guard::new(&token), token.base());
        let admit = |method: &str, path: &str, host: &str, origin: Option<&str>| {
            let mut request = Request::builder()
                .method(method)
                .uri(path)
                .header(HOST, host);
            if let Some(origin) = origin {
                request = request.header(ORIGIN, origin);
            }
            let admitted = guard.admit(&request.body(()).unwrap().into_parts().0);
            admitted.map_err(|(status, _)| status.as_u16())
        };
        let host = "127.0.0.1:80";
        assert_eq!(admit("GET", &own, "localhost:1", None), Ok(Scope::Console));
        assert_eq!(
            admit("POST", &own, host, Some("http://127.0.0.1:80")),
            Ok(Scope::Console)
        );
        assert_eq!(
            admit("GET", &token.for_reports().base(), host, None),
            Ok(Scope::Reports)
        );
        for path in [
            "/",
            &own[..own.len() - 1],
            &format!("{own}x"),
            &format!("/a{own}"),
        ] {
            assert_eq!(admit("GET", path, host, None), Err(401));
        }
        for host in ["", "a.test", "localhost.a.test", "a.test@localhost"] {
            assert_eq!(admit("GET", &own, host, None), Err(403), "{host}");
        }
        for origin in [None, Some("null"), Some("http://127.0.0.1:81")] {
            assert_eq!(admit("POST", &own, host, origin), Err(403), "{origin:?}");
        }
        assert_eq!(admit("GET", &own, host, Some("http://a.test")), Err(403));
    }
}
