//! Rewrites the literals that Clojure prints and the EDN parser rejects.

/// Drops the marks of `3N`, `1.5M` and `##Inf`, and decodes `\u00e9`, `\b` and `\f` in strings.
pub(super) fn normalize(mut rest: &str) -> String {
    let mut out = String::with_capacity(rest.len());
    let is_boundary = |c: char| c.is_whitespace() || "\",;()[]{}".contains(c);
    while let Some(first) = rest.chars().next() {
        let length = match first {
            '"' => string_length(rest),
            ';' => rest.find('\n').unwrap_or(rest.len()),
            '\\' => rest.chars().take(2).map(char::len_utf8).sum(),
            _ => rest
                .find(is_boundary)
                .unwrap_or(rest.len())
                .max(first.len_utf8()),
        };
        let (token, after) = rest.split_at(length);
        rest = after;
        // EDN's escapes are those of JSON.
        if first == '"'
            && token.contains('\\')
            && let Ok(text) = serde_json::from_str::<String>(token)
        {
            let text = text
                .replace('\\', r"\\")
                .replace('"', "\\\"")
                .replace('\n', r"\n");
            out.extend(["\"", &text, "\""]);
        } else if token
            .trim_start_matches(['-', '+'])
            .starts_with(|c: char| c.is_ascii_digit())
        {
            out += token.strip_suffix(['N', 'M']).unwrap_or(token);
        } else {
            out += token.strip_prefix("##").unwrap_or(token);
        }
    }
    out
}

/// The bytes of the string literal with which `text` begins, including its quotes.
fn string_length(text: &str) -> usize {
    let mut is_escaped = true;
    for (at, byte) in text.bytes().enumerate() {
        if byte == b'"' && !is_escaped {
            return at + 1;
        }
        is_escaped = byte == b'\\' && !is_escaped;
    }
    text.len()
}
