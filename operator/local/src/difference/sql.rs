//! Splits an SQL script into statements for display. The script may be invalid.

/// The statements, each on one line and without `--` comments.
pub(super) fn statements(script: &str) -> Vec<String> {
    let mut statements = Vec::new();
    let mut current = String::new();
    let mut rest = script;
    while let Some(first) = rest.chars().next() {
        // A doubled quote reads as two adjacent strings, which gives the same text.
        let until = |skip: usize, end: &str| {
            let found = rest[skip..].find(end);
            found.map_or(rest.len(), |at| skip + at + end.len())
        };
        let length = match first {
            '\'' => until(1, "'"),
            '`' => until(1, "`"),
            '-' if rest.starts_with("--") => until(2, "\n"),
            '/' if rest.starts_with("/*") => until(2, "*/"),
            _ => first.len_utf8(),
        };
        let token;
        (token, rest) = rest.split_at(length);
        if first == ';' {
            statements.push(std::mem::take(&mut current));
        } else if !first.is_whitespace() && !token.starts_with("--") {
            current += &token.replace('\n', "\\n");
        } else if !current.ends_with(' ') {
            current.push(' ');
        }
    }
    statements.push(current);
    let trimmed = statements.iter().map(|it| it.trim());
    trimmed
        .filter(|it| !it.is_empty())
        .map(str::to_owned)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_semicolon_outside_quotes_and_comments_ends_a_statement() {
        let script =
            "-- it's; here\nSELECT 'a;  ''é', `b;`\n  FROM c;;SELECT /*+ d; */ 1 - 2; 'open;";
        assert_eq!(
            statements(script),
            [
                "SELECT 'a;  ''é', `b;` FROM c",
                "SELECT /*+ d; */ 1 - 2",
                "'open;"
            ]
        );
    }
}
