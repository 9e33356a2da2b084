//! Conditional HTTP requests: `If-Match` and `If-None-Match` (RFC 9110, section 13).

use http::header::{HeaderMap, HeaderName, IF_MATCH, IF_NONE_MATCH};

use super::problem::{ApiError, bad_request};

/// An entity tag of a header.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tag {
    /// Whether it begins with `W/`.
    pub is_weak: bool,
    /// With its quotes.
    pub opaque: String,
}

/// The value of an `If-Match` or `If-None-Match` header.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Tags {
    /// `*`
    Any,
    /// `"7", W/"8"`: at least one.
    List(Vec<Tag>),
}

impl Tags {
    /// Reads a header, all lines of which are one list.
    pub fn of(headers: &HeaderMap, name: &HeaderName) -> Result<Option<Self>, ApiError> {
        let (mut stars, mut tags) = (0, Vec::new());
        for line in headers.get_all(name) {
            let text = std::str::from_utf8(line.as_bytes()).unwrap_or("?");
            if text.trim() == "*" {
                stars += 1;
            } else if list(text, &mut tags).is_none() {
                return Err(invalid_header(name, "It is not a list of entity tags."));
            }
        }
        match (stars, tags.is_empty(), headers.contains_key(name)) {
            (0, true, false) => Ok(None),
            (1, true, _) => Ok(Some(Tags::Any)),
            (0, false, _) => Ok(Some(Tags::List(tags))),
            _ => Err(invalid_header(
                name,
                "It is neither `*` nor a list of entity tags.",
            )),
        }
    }

    /// Whether `tag` matches by strong comparison, in which a weak tag matches nothing.
    pub fn matches(&self, tag: &str) -> bool {
        match self {
            Self::Any => true,
            Self::List(tags) => tags.iter().any(|own| !own.is_weak && own.opaque == tag),
        }
    }

    /// Like [`Tags::matches`], by weak comparison: a compressing proxy turns `"7"` into `W/"7"` for the same value.
    pub fn matches_weakly(&self, tag: &str) -> bool {
        match self {
            Self::Any => true,
            Self::List(tags) => tags.iter().any(|own| own.opaque == tag),
        }
    }
}

/// The 400 error for an invalid conditional header.
pub fn invalid_header(name: &HeaderName, why: &str) -> ApiError {
    let detail = format!("{why} Give `*` or one strong tag, as `\"7\"`.");
    bad_request(name.as_str(), detail)
}

/// The conditions of a request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Conditions {
    if_match: Option<Tags>,
    if_none_match: Option<Tags>,
}

/// The outcome of a conditional read of an existing value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadOutcome {
    /// Send the value.
    Send,
    /// 304: the client has it.
    NotModified,
    /// 412: `If-Match` does not match.
    PreconditionFailed,
}

impl Conditions {
    /// Reads the headers.
    pub fn of(headers: &HeaderMap) -> Result<Self, ApiError> {
        Ok(Self {
            if_match: Tags::of(headers, &IF_MATCH)?,
            if_none_match: Tags::of(headers, &IF_NONE_MATCH)?,
        })
    }

    /// Whether the request has no preconditions.
    pub fn is_empty(&self) -> bool {
        self.if_match.is_none() && self.if_none_match.is_none()
    }

    /// Evaluates the conditions for a read of a value with this tag.
    pub fn check_read(&self, tag: &str) -> ReadOutcome {
        let (wanted, had) = (&self.if_match, &self.if_none_match);
        if wanted.as_ref().is_some_and(|tags| !tags.matches(tag)) {
            ReadOutcome::PreconditionFailed
        } else if had.as_ref().is_some_and(|tags| tags.matches_weakly(tag)) {
            ReadOutcome::NotModified
        } else {
            ReadOutcome::Send
        }
    }

    /// Returns the header whose condition fails for a write, if any. `current` is the existing value's tag.
    pub fn check_write(&self, current: Option<&str>) -> Option<HeaderName> {
        let holds = |tags: &Tags| current.is_some_and(|tag| tags.matches(tag));
        let holds_weakly = |tags: &Tags| current.is_some_and(|tag| tags.matches_weakly(tag));
        if self.if_match.as_ref().is_some_and(|tags| !holds(tags)) {
            Some(IF_MATCH)
        } else if self.if_none_match.as_ref().is_some_and(holds_weakly) {
            Some(IF_NONE_MATCH)
        } else {
            None
        }
    }
}

/// Reads `"7", W/"8"`: a comma within the quotes belongs to the tag (RFC 9110, section 8.8.3).
fn list(text: &str, tags: &mut Vec<Tag>) -> Option<()> {
    let mut rest = text.trim();
    while !rest.is_empty() {
        let strong = rest.strip_prefix("W/");
        let opaque = strong.unwrap_or(rest);
        let end = opaque.strip_prefix('"')?.find('"')? + 2;
        let (opaque, after) = opaque.split_at(end);
        if opaque.contains(char::is_whitespace) {
            return None;
        }
        tags.push(Tag {
            is_weak: strong.is_some(),
            opaque: opaque.to_owned(),
        });
        let after = after.trim_start();
        rest = match after.strip_prefix(',') {
            // Empty elements are skipped (section 5.6.1.2).
            Some(next) => next.trim_start_matches([',', ' ', '\t']),
            None if after.is_empty() => after,
            None => return None,
        };
    }
    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(pairs: &[(&'static str, &'static str)]) -> HeaderMap {
        let mut headers = HeaderMap::new();
        for (name, value) in pairs {
            headers.append(*name, http::HeaderValue::from_static(value));
        }
        headers
    }

    #[test]
    fn conditions_of_reads() {
        let check = |pairs: &[(&'static str, &'static str)]| {
            let conditions = Conditions::of(&headers(pairs)).unwrap();
            conditions.check_read("\"7\"")
        };
        assert_eq!(check(&[]), ReadOutcome::Send);
        assert_eq!(
            check(&[("if-none-match", "\"7\"")]),
            ReadOutcome::NotModified
        );
        assert_eq!(check(&[("if-none-match", "\"6\"")]), ReadOutcome::Send);
        assert_eq!(check(&[("if-none-match", "*")]), ReadOutcome::NotModified);
        assert_eq!(
            check(&[("if-match", "\"6\"")]),
            ReadOutcome::PreconditionFailed
        );
        assert_eq!(check(&[("if-match", "\"7\"")]), ReadOutcome::Send);
        assert_eq!(
            check(&[("if-match", "\"6\""), ("if-none-match", "\"7\"")]),
            ReadOutcome::PreconditionFailed
        );
        for (tags, expected) in [
            ("W/\"7\"", ReadOutcome::NotModified),
            ("\"6\", \"7\"", ReadOutcome::NotModified),
            ("\"6\",,W/\"7\" ,", ReadOutcome::NotModified),
            ("\"a,b\", \"7\"", ReadOutcome::NotModified),
            ("\"a,\"", ReadOutcome::Send),
            ("\"7-gzip\"", ReadOutcome::Send),
            ("\"07\"", ReadOutcome::Send),
            ("\"\"", ReadOutcome::Send),
        ] {
            assert_eq!(check(&[("if-none-match", tags)]), expected, "{tags}");
        }
        let two = &[("if-none-match", "\"6\""), ("if-none-match", "W/\"7\"")];
        assert_eq!(check(two), ReadOutcome::NotModified, "two lines are a list");
        for (tags, expected) in [
            ("W/\"7\"", ReadOutcome::PreconditionFailed),
            ("\"6\", \"7\"", ReadOutcome::Send),
            ("\"abc\"", ReadOutcome::PreconditionFailed),
            ("*", ReadOutcome::Send),
        ] {
            assert_eq!(check(&[("if-match", tags)]), expected, "{tags}");
        }
        for wrong in [
            "7",
            "\"7",
            "w/\"7\"",
            "\"7\" \"8\"",
            "*, \"7\"",
            "",
            "\"a b\"",
            ",",
        ] {
            let refusal = Conditions::of(&headers(&[("if-none-match", wrong)])).unwrap_err();
            let field = refusal.problem.field.as_deref();
            assert_eq!(field, Some("if-none-match"), "{wrong}");
        }
    }

    #[test]
    fn conditions_of_writes() {
        for (name, tags, if_present, if_absent) in [
            ("if-match", "\"7\"", true, false),
            ("if-match", "\"6\", \"7\"", true, false),
            ("if-match", "W/\"7\"", false, false),
            ("if-match", "*", true, false),
            ("if-none-match", "*", false, true),
            ("if-none-match", "\"7\"", false, true),
            ("if-none-match", "\"6\"", true, true),
        ] {
            let conditions = Conditions::of(&headers(&[(name, tags)])).unwrap();
            let allowed = (
                conditions.check_write(Some("\"7\"")).is_none(),
                conditions.check_write(None).is_none(),
            );
            assert_eq!(allowed, (if_present, if_absent), "{name}: {tags}");
        }
        assert_eq!(Conditions::default().check_write(None), None);
    }
}
