//! Query parameters, and links that change them.

use std::collections::BTreeMap;
use std::str::FromStr;

use anyhow::{Result, anyhow};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use quorate_operations::status::format::count;

/// The fields of a query string or of a form. An empty value counts as absent.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Params(BTreeMap<String, String>);

impl Params {
    pub fn parse(query: &str) -> Self {
        let field = |text: &str| decode(&text.replace('+', " "));
        let pairs = query.split('&').filter_map(|pair| pair.split_once('='));
        let pairs = pairs.map(|(name, value)| (field(name), field(value)));
        Self(pairs.filter(|(_, value)| !value.is_empty()).collect())
    }

    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(name, value)| (&**name, &**value))
    }

    /// A parameter that must be a number if it is present.
    pub fn number<T: FromStr>(&self, name: &str) -> Result<Option<T>> {
        let parse = |text: &str| {
            // Pages show numbers with thousands separators, and people copy them.
            let trimmed = text.trim();
            let digits = trimmed.replace(',', "");
            let is_grouped = digits.is_ascii() && count(&digits) == trimmed;
            let number = T::from_str(if is_grouped { &digits } else { trimmed });
            number.map_err(|_| anyhow!("`{text}` is not a valid number for `{name}`"))
        };
        self.get(name).map(parse).transpose()
    }

    /// A relative link to the same page with these changes. An empty value removes a parameter.
    pub fn link_with(&self, changes: &[(&str, &str)]) -> String {
        let kept = self.iter();
        let kept = kept.filter(|(name, _)| changes.iter().all(|(changed, _)| changed != name));
        link(&Vec::from_iter(kept.chain(changes.iter().copied())))
    }
}

/// A relative link to the same page with only these parameters.
pub(crate) fn link(params: &[(&str, &str)]) -> String {
    let present = params.iter().filter(|(_, value)| !value.is_empty());
    let pairs = present.map(|(name, value)| format!("{}={}", encode(name), encode(value)));
    format!("?{}", Vec::from_iter(pairs).join("&"))
}

/// Percent-encodes a path segment or a query value.
pub(crate) fn encode(text: &str) -> String {
    const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_');
    utf8_percent_encode(text, RESERVED).to_string()
}

pub(crate) fn decode(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_text_survives_a_link() {
        let text = "a&b=c+d #ü/%41\"<";
        let params = Params::parse(&link(&[("key", text), ("empty", "")])[1..]);
        assert_eq!((params.get("key"), params.get("empty")), (Some(text), None));
        assert_eq!(Params::parse("q=a+b").get("q"), Some("a b"));
    }

    #[test]
    fn a_link_keeps_changes_and_removes_parameters() {
        let params = Params::parse("a=1&b=2&c=3");
        assert_eq!(params.link_with(&[("b", "x"), ("c", "")]), "?a=1&b=x");
    }

    #[test]
    fn a_number_may_have_thousands_separators() {
        let number = |text| Params::parse(text).number::<u64>("from").ok().flatten();
        assert_eq!(number("from=1,017"), Some(1017));
        assert_eq!(number("from=1,5"), None);
    }

    #[test]
    fn a_bad_number_names_its_parameter() {
        let error = Params::parse("page=-1").number::<usize>("page");
        assert!(error.unwrap_err().to_string().contains("`page`"));
    }
}
