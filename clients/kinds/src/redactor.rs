//! Removes secrets from a report in three ways: by field, by known value and by pattern.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::LazyLock;

use base64::Engine;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use regex_lite::Regex;
use serde_json::Value;

const MASK: &str = "REDACTED";
/// A shorter value would match all over the report.
const MIN_SECRET_BYTES: usize = 4;
/// The same for a value that is only possibly secret, such as a segment of a URL's path.
const MIN_SUSPECT_BYTES: usize = 12;
const SAFE_ANNOTATIONS: [&str; 4] = [
    "quorate.dev/",
    "prometheus.io/",
    "pv.kubernetes.io/",
    "volume.kubernetes.io/",
];
const HEALTH_PATHS: [&str; 4] = ["/livez", "/readyz", "/status", "/metrics"];
const URL_RESERVED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'_')
    .remove(b'.')
    .remove(b'~');
/// The endings of the names of credentials.
const SENSITIVE: [&str; 20] = [
    "password",
    "passwd",
    "passphrase",
    "secret",
    "token",
    "credential",
    "credentials",
    "signature",
    "apikey",
    "api_key",
    "api-key",
    "accesskey",
    "access_key",
    "access-key",
    "secretkey",
    "secret_key",
    "privatekey",
    "private_key",
    "authorization",
    "cookie",
];

fn regex(pattern: &str) -> Regex {
    Regex::new(pattern).expect("the pattern is valid")
}

/// Captures the user information, the host, and the rest.
static URL: LazyLock<Regex> = LazyLock::new(|| {
    regex(
        r#"://(?:([^\s"/?#]*|[^\s"/?#:]*:[^\s"/?#]*[^\s"/?#\d][^\s"]*)@)?([^\s"/?#\\]*)([/?#][^\s"\\]*)?"#,
    )
});
/// Captures a sensitive name with its separator, and the value.
static ASSIGNMENT: LazyLock<Regex> = LazyLock::new(|| {
    let names = SENSITIVE.join("|");
    let name = format!(r#"(?:{names})\\?["']? *[=:] *|--[a-z-]*(?:{names}) +"#);
    let value = r#""(?:[^"\\]|\\.)*"|\\".*?\\"|'[^']*'|(?:(?:bearer|basic|token) +)?"?[^\s"]+"#;
    regex(&format!("(?i)({name})({value})"))
});
/// Bearer tokens, JSON web tokens and AWS access key IDs.
static TOKEN: LazyLock<Regex> = LazyLock::new(|| {
    regex(r"[Bb]earer +[\w.~+/=-]{8,}|eyJ[\w-]{8,}\.[\w-]+\.[\w-]*|A[KS]IA[A-Z0-9]{16}")
});
static PRIVATE_KEY: LazyLock<Regex> = LazyLock::new(|| {
    regex(r"-----BEGIN [A-Z ]*PRIVATE KEY-----(?:(?s:.*?)-----END [A-Z ]*-----|[\w\s+/=\\]*)")
});

/// Masks secrets in texts and documents.
#[derive(Default)]
pub struct Redactor {
    /// The known secrets, in every encoding.
    values: BTreeSet<String>,
}

impl Redactor {
    /// Learns a value of a Secret, and the credentials inside it.
    pub fn learn_secret(&mut self, value: &str) {
        self.learn(value, MIN_SECRET_BYTES);
        if value.contains("-----BEGIN ") {
            if value.contains("PRIVATE KEY") {
                let body = value
                    .lines()
                    .filter(|it| !it.starts_with('-') && it.len() >= MIN_SUSPECT_BYTES);
                self.values.extend(body.map(str::to_owned));
            }
            return;
        }
        self.learn_from_urls(value);
        // The passwords of a Redis ACL file.
        for password in value
            .split_whitespace()
            .filter_map(|word| word.strip_prefix('>'))
        {
            self.learn(password, MIN_SECRET_BYTES);
        }
        // The values of a list such as `NAME=VALUE,NAME=Bearer VALUE`.
        for word in value.split([',', ' ', '\n', '"']) {
            let value = word
                .trim_end_matches('=')
                .split_once('=')
                .map_or(word, |(_, value)| value);
            self.learn(value, MIN_SUSPECT_BYTES);
        }
    }

    /// Learns the credentials in an object, which a log or an event may repeat.
    pub fn learn_from(&mut self, object: &Value) {
        visit(&mut object.clone(), Field::Text, &mut |text, field| {
            self.learn_from_urls(text);
            match field {
                Field::Secret => self.learn(text, MIN_SECRET_BYTES),
                Field::Suspect => self.learn(text, MIN_SUSPECT_BYTES),
                Field::Masked | Field::Text => {}
            }
        });
    }

    fn learn_from_urls(&mut self, text: &str) {
        if !text.contains("://") {
            return;
        }
        for url in URL.captures_iter(text) {
            let [user, rest] = [1, 3].map(|group| url.get(group).map_or("", |it| it.as_str()));
            self.learn(user, MIN_SUSPECT_BYTES);
            if let Some((_, password)) = user.split_once(':') {
                self.learn(password, MIN_SECRET_BYTES);
            }
            for part in rest.split(['/', '?', '#', '&', '=']) {
                // Words such as `statefulsets` and the names of objects are no tokens.
                if part.contains(char::is_uppercase) || part.matches(char::is_numeric).count() > 3 {
                    self.learn(part, MIN_SUSPECT_BYTES);
                }
            }
        }
    }

    fn learn(&mut self, value: &str, min_bytes: usize) {
        let trimmed = value.trim();
        if trimmed.len() < min_bytes {
            return;
        }
        let quoted = Value::from(trimmed).to_string();
        self.values.extend([
            trimmed.to_owned(),
            quoted[1..quoted.len() - 1].to_owned(),
            STANDARD_NO_PAD.encode(value),
            STANDARD_NO_PAD.encode(trimmed),
            utf8_percent_encode(trimmed, NON_ALPHANUMERIC).to_string(),
            utf8_percent_encode(trimmed, URL_RESERVED).to_string(),
            percent_decode_str(trimmed).decode_utf8_lossy().into_owned(),
        ]);
    }

    /// Masks the secrets in every string of a document.
    pub fn document(&self, document: &mut Value) {
        visit(document, Field::Text, &mut |text, field| {
            *text = if field == Field::Text {
                self.text(text)
            } else {
                MASK.into()
            };
        });
    }

    /// All matches are found in the original text, so that one replacement cannot hide another.
    pub fn text(&self, text: &str) -> String {
        let mut spans = Vec::new();
        for value in self
            .values
            .iter()
            .filter(|value| text.contains(value.as_str()))
        {
            spans.extend(
                text.match_indices(value.as_str())
                    .map(|(at, _)| at..at + value.len()),
            );
        }
        if text.contains("PRIVATE KEY") {
            spans.extend(PRIVATE_KEY.find_iter(text).map(|key| key.range()));
        }
        let mut offset = 0;
        for line in text.split_inclusive('\n') {
            spans.extend(
                pattern_spans(line)
                    .into_iter()
                    .map(|it| offset + it.start..offset + it.end),
            );
            offset += line.len();
        }
        spans.retain(|span| !span.is_empty());
        spans.sort_by_key(|span| span.start);
        let (mut redacted, mut end) = (String::new(), 0);
        for span in spans {
            if span.start >= end {
                redacted.extend([&text[end..span.start], MASK]);
            }
            end = end.max(span.end);
        }
        redacted + &text[end..]
    }
}

/// The parts of a line that look like credentials. Substring checks spare most lines the regexes.
fn pattern_spans(line: &str) -> Vec<Range<usize>> {
    let mut spans = Vec::new();
    if line.contains("://") {
        for url in URL.captures_iter(line) {
            spans.extend(url.get(1).map(|user| user.range()));
            // The path of a webhook is its credential.
            let rest = url
                .get(3)
                .filter(|it| !HEALTH_PATHS.contains(&it.as_str().trim_end_matches(':')));
            spans.extend(rest.map(|rest| rest.start() + 1..rest.end()));
        }
    }
    let lowercase = line.to_ascii_lowercase();
    if SENSITIVE.iter().any(|name| lowercase.contains(name)) {
        for value in ASSIGNMENT.captures_iter(line).filter_map(|it| it.get(2)) {
            let quote = ["\"", "\\\"", "'"]
                .into_iter()
                .find(|quote| value.as_str().starts_with(quote) && value.as_str().ends_with(quote));
            let quote = quote.map_or(0, str::len);
            spans.push(value.start() + quote..value.end() - quote);
        }
    }
    if ["earer ", "eyJ", "AKIA", "ASIA"]
        .iter()
        .any(|start| line.contains(start))
    {
        spans.extend(TOKEN.find_iter(line).map(|token| token.range()));
    }
    spans
}

/// How a string in a document is treated.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Field {
    /// It is searched for secrets.
    Text,
    /// It is masked in this place.
    Masked,
    /// It is also masked elsewhere, if it is long.
    Suspect,
    /// It is masked everywhere.
    Secret,
}

fn is_sensitive(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    SENSITIVE.iter().any(|ending| name.ends_with(ending))
}

/// Calls `action` with every string of a document, and drops `managedFields`.
fn visit(value: &mut Value, field: Field, action: &mut dyn FnMut(&mut String, Field)) {
    match value {
        Value::String(text) => {
            // `status.internal` and the last-applied annotation hold documents.
            if text.starts_with('{')
                && let Ok(mut nested) = serde_json::from_str::<Value>(text)
            {
                visit(&mut nested, Field::Text, action);
                if field == Field::Text {
                    *text = nested.to_string();
                    return;
                }
            }
            action(text, field);
        }
        Value::Array(items) => items.iter_mut().for_each(|item| visit(item, field, action)),
        Value::Object(fields) => {
            fields.remove("managedFields");
            let is_matcher = fields.contains_key("key");
            for (key, value) in fields {
                match (key.as_str(), value) {
                    ("annotations", Value::Object(annotations)) => {
                        for (name, value) in annotations {
                            visit(value, annotation_field(name), action);
                        }
                    }
                    ("env" | "httpHeaders", Value::Array(variables)) => {
                        for variable in variables {
                            let field =
                                variable_field(variable["name"].as_str().unwrap_or_default());
                            if let Some(value) = variable.get_mut("value") {
                                visit(value, field, action);
                            }
                        }
                    }
                    ("command" | "args", value @ Value::Array(_)) => {
                        visit(value, Field::Masked, action)
                    }
                    // A rate limit rule may match on an API key.
                    ("value" | "prefix", value) if is_matcher => {
                        visit(value, Field::Suspect, action)
                    }
                    (key, value) if is_sensitive(key) && value.is_string() => {
                        visit(value, Field::Masked, action)
                    }
                    (_, value) => visit(value, field, action),
                }
            }
        }
        _ => {}
    }
}

fn annotation_field(name: &str) -> Field {
    if is_sensitive(name) {
        Field::Suspect
    } else if SAFE_ANNOTATIONS
        .iter()
        .any(|prefix| name.starts_with(prefix))
    {
        Field::Text
    } else {
        Field::Masked
    }
}

fn variable_field(name: &str) -> Field {
    if is_sensitive(name) {
        Field::Secret
    } else if ["QUORATE_", "OTEL_SERVICE_"]
        .iter()
        .any(|own| name.starts_with(own))
    {
        // Paths and host names, which the rest of the report needs.
        Field::Masked
    } else {
        Field::Suspect
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn credentials_are_recognized_by_pattern() {
        for (text, expected) in [
            ("at redis://:p@ss@db:6379 now", "at redis://*@db:6379 now"),
            ("https://u:a/b@h/", "https://*@h/"),
            ("https://h/services/T0/x?sig=1 failed", "https://h/* failed"),
            ("https://h:8/a@b?k=1", "https://h:8/*"),
            ("DB_PASSWORD=a,b next", "DB_PASSWORD=* next"),
            (r#"{"token":"a \" b","n":1}"#, r#"{"token":"*","n":1}"#),
            (r#""{\"apiKey\": \"a b\"}""#, r#""{\"apiKey\": \"*\"}""#),
            ("Authorization: Basic dTpw", "Authorization: *"),
            ("run --db-password hunter2 -v", "run --db-password * -v"),
            ("got eyJhbGciOiJub25l.e30.c2ln ü", "got * ü"),
            (
                "a\n-----BEGIN EC PRIVATE KEY-----\nAA\n-----END EC PRIVATE KEY-----\nb",
                "a\n*\nb",
            ),
            (
                "secretName: tls, http://10.0.0.1:7070",
                "secretName: tls, http://10.0.0.1:7070",
            ),
        ] {
            assert_eq!(Redactor::default().text(text).replace(MASK, "*"), expected);
        }
    }

    #[test]
    fn known_values_are_removed_in_every_encoding_and_when_they_overlap() {
        let mut redactor = Redactor::default();
        for secret in [
            "a\"b c-d\n",
            "user app on >acl-pass",
            "x=header-value-1,y=2",
            "pass-on",
            "word",
        ] {
            redactor.learn_secret(secret);
        }
        let text =
            r#"a"b c-d a\"b c-d a%22b%20c-d YSJiIGMtZA acl-pass-on header-value-1 password=x"#;
        assert_eq!(
            redactor.text(text).replace(MASK, "*"),
            "* * * * * * pass*=*"
        );
    }

    #[test]
    fn objects_lose_every_field_that_may_hold_a_secret() {
        let spec = json!({
            "secretName": "kept",
            "url": "https://u:LEAK1@origin/LEAK2",
            "service": { "annotations": { "lb/auth": "LEAK3" } },
            "match": [{ "key": "api_key", "value": "LEAK4" }],
            "env": [{ "name": "A", "value": "LEAK5" }, { "name": "A_TOKEN", "value": "LEAK6" }],
            "args": ["-p", "LEAK7"],
        });
        let annotations =
            json!({ "kubectl.kubernetes.io/last-applied-configuration": r#"{"a":"LEAK8"}"# });
        let mut object = json!({
            "metadata": { "annotations": annotations, "managedFields": ["LEAK9"] },
            "spec": spec,
            "status": { "internal": { "stableSpec": spec.to_string() }, "message": "refused LEAK1 and LEAK6" },
        });
        let mut redactor = Redactor::default();
        redactor.learn_from(&object);
        redactor.document(&mut object);
        assert!(!object.to_string().contains("LEAK"), "{object}");
        assert_eq!(object["spec"]["secretName"], "kept");
    }
}
