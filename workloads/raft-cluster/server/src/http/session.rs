//! The HTTP headers that make the retry of a RaftCluster write safe: `Quorate-Session` and `Quorate-Seq`.

use http::HeaderMap;
use quorate_server_base::http::problem::{ApiError, bad_request};

/// The header with the session ID.
pub const SESSION: &str = "quorate-session";
/// The header with the write's sequence number.
pub const SEQUENCE: &str = "quorate-seq";

/// Parses the session ID and sequence number of a write. It needs both headers or neither.
pub fn of_write(headers: &HeaderMap) -> Result<Option<(u64, u64)>, ApiError> {
    match (number(headers, SESSION)?, number(headers, SEQUENCE)?) {
        (None, None) => Ok(None),
        (Some(session), Some(sequence)) => Ok(Some((session, sequence))),
        (Some(_), None) => Err(bad_request(
            SEQUENCE,
            "Quorate-Session needs Quorate-Seq: the write's sequence number.",
        )),
        (None, Some(_)) => Err(bad_request(
            SESSION,
            "Quorate-Seq needs Quorate-Session: the id that POST /sessions returned.",
        )),
    }
}

/// A session's id in a path.
pub fn id(text: &str) -> Result<u64, ApiError> {
    decimal(text).ok_or_else(|| {
        bad_request(
            "session",
            "It must be a session id: the decimal number that POST /sessions returned.",
        )
    })
}

fn number(headers: &HeaderMap, name: &'static str) -> Result<Option<u64>, ApiError> {
    let mut values = headers.get_all(name).iter();
    let Some(value) = values.next() else {
        return Ok(None);
    };
    let number = value.to_str().ok().and_then(decimal);
    match number.filter(|_| values.next().is_none()) {
        Some(number) => Ok(Some(number)),
        None => Err(bad_request(
            name,
            "It must be a single decimal number, at least 1.",
        )),
    }
}

/// Only digits (`parse` alone takes `+7` too), and not 0.
fn decimal(text: &str) -> Option<u64> {
    let text = text.trim();
    let digits = text.bytes().all(|byte| byte.is_ascii_digit());
    text.parse().ok().filter(|number| digits && *number > 0)
}

#[cfg(test)]
mod tests {
    use http::HeaderValue;

    use super::*;

    fn of(
        session: Option<&'static str>,
        sequence: Option<&'static str>,
    ) -> Result<Option<(u64, u64)>, Option<String>> {
        let mut headers = HeaderMap::new();
        session.map(|value| headers.append(SESSION, HeaderValue::from_static(value)));
        sequence.map(|value| headers.append(SEQUENCE, HeaderValue::from_static(value)));
        of_write(&headers).map_err(|refusal| refusal.problem.field)
    }

    #[test]
    fn both_or_none() {
        assert_eq!(of(None, None), Ok(None));
        assert_eq!(of(Some("17"), Some("1")), Ok(Some((17, 1))));
        assert_eq!(of(Some("17"), None), Err(Some(SEQUENCE.into())));
        assert_eq!(of(None, Some("1")), Err(Some(SESSION.into())));
    }

    #[test]
    fn only_numbers_from_one_on() {
        for bad in ["0", "-1", "+1", "1.0", "", "x", "18446744073709551616"] {
            assert_eq!(
                of(Some("1"), Some(bad)),
                Err(Some(SEQUENCE.into())),
                "{bad:?}"
            );
            assert!(id(bad).is_err(), "{bad:?}");
        }
        assert_eq!(
            of(Some("18446744073709551615"), Some("1")),
            Ok(Some((u64::MAX, 1)))
        );
    }
}
