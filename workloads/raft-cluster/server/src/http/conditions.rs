//! Conditional writes in RaftCluster's HTTP API: `If-Match` and `If-None-Match`. An entity tag is the key's revision in quotes.

use http::header::{HeaderMap, IF_MATCH, IF_NONE_MATCH};
use quorate_raft_cluster_core::Expect;
use quorate_server_base::http::etags::{Tag, Tags, invalid_header};
use quorate_server_base::http::problem::{ApiError, bad_request};

/// The entity tag of a revision.
pub fn tag(revision: u64) -> String {
    format!("\"{revision}\"")
}

/// The revision in an entity tag. Only the exact form that [`tag`] writes counts: `"07"` is not `"7"`.
fn revision(given: &Tag) -> Option<u64> {
    let revision = given.opaque.trim_matches('"').parse().ok()?;
    (tag(revision) == given.opaque).then_some(revision)
}

/// The conditions of a write with the header that each comes from, in the order of RFC 9110, section 13.2.2.
pub fn of_write(headers: &HeaderMap) -> Result<Vec<(&'static str, Expect)>, ApiError> {
    let mut conditions = Vec::new();
    match Tags::of(headers, &IF_MATCH)? {
        Some(Tags::Any) => conditions.push(("if-match", Expect::Exists)),
        Some(Tags::List(tags)) => {
            conditions.push(("if-match", Expect::Revision(only_strong(&tags)?)));
        }
        None => {}
    }
    match Tags::of(headers, &IF_NONE_MATCH)? {
        Some(Tags::Any) => conditions.push(("if-none-match", Expect::Missing)),
        Some(Tags::List(_)) => {
            return Err(bad_request(
                IF_NONE_MATCH.as_str(),
                "On a write it can only be `*`: the key must not exist.",
            ));
        }
        None => {}
    }
    Ok(conditions)
}

/// The revision that a write expects. A write has one condition per key, so a list is rejected. A tag that no key can have is
/// rejected too: it is a client error, not a conflict.
fn only_strong(tags: &[Tag]) -> Result<u64, ApiError> {
    let why = match tags {
        [tag] if tag.is_weak => "A write cannot use a weak tag.",
        [tag] => match revision(tag) {
            Some(revision) => return Ok(revision),
            None => "It is not an entity tag of this service.",
        },
        _ => "A write cannot use a list of tags.",
    };
    Err(invalid_header(&IF_MATCH, why))
}

#[cfg(test)]
mod tests {
    use http::header::HeaderName;

    use super::*;

    fn headers(pairs: &[(&'static str, &'static str)]) -> HeaderMap {
        let pair = |(name, value): &(&'static str, &'static str)| {
            (
                HeaderName::from_static(name),
                http::HeaderValue::from_static(value),
            )
        };
        let mut headers = HeaderMap::new();
        for (name, value) in pairs.iter().map(pair) {
            headers.append(name, value);
        }
        headers
    }

    #[test]
    fn conditions_of_writes() {
        type Pairs = &'static [(&'static str, &'static str)];
        let table: [(Pairs, &[Expect]); 6] = [
            (&[], &[]),
            (&[("if-match", "\"7\"")], &[Expect::Revision(7)]),
            (&[("if-match", "*")], &[Expect::Exists]),
            (&[("if-none-match", "*")], &[Expect::Missing]),
            (
                &[("if-none-match", "*"), ("if-match", "\"7\"")],
                &[Expect::Revision(7), Expect::Missing],
            ),
            // No key has revision 0, so this never holds. It does not mean "missing".
            (&[("if-match", "\"0\"")], &[Expect::Revision(0)]),
        ];
        for (given, expected) in table {
            let conditions: Vec<_> = of_write(&headers(given))
                .unwrap()
                .into_iter()
                .map(|(_, expect)| expect)
                .collect();
            assert_eq!(conditions, expected, "{given:?}");
        }
    }

    #[test]
    fn writes_reject_lists_weak_and_foreign_tags() {
        for (name, value) in [
            ("if-match", "\"1\", \"2\""),
            ("if-match", "W/\"1\""),
            ("if-match", "7"),
            ("if-match", "\"abc\""),
            ("if-match", "\"07\""),
            ("if-match", "\"+7\""),
            ("if-match", ""),
            ("if-match", "\"99999999999999999999\""),
            ("if-none-match", "*, \"1\""),
            ("if-none-match", "\"1\""),
            ("if-none-match", "W/\"1\""),
        ] {
            let refusal = of_write(&headers(&[(name, value)])).unwrap_err();
            assert_eq!(
                (refusal.problem.status, refusal.problem.field.as_deref()),
                (400, Some(name)),
                "{name}: {value}"
            );
        }
        assert!(
            of_write(&headers(&[("if-match", "\"1\""), ("if-match", "\"2\"")])).is_err(),
            "two headers are a list"
        );
    }
}
