//! Quoting for the commands that a user pastes into a POSIX shell.

/// Quotes a word, unless the shell takes it literally.
pub fn quote(word: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_./:=@,+".contains(c);
    // zsh expands `=NAME` to the path of that program.
    let is_expanded = word.starts_with('=') || word.contains(":=");
    if !word.is_empty() && !is_expanded && word.chars().all(is_plain) {
        return word.to_owned();
    }
    format!("'{}'", word.replace('\'', r"'\''"))
}

/// A command line that the shell splits into these words.
pub fn shell_words(words: &[String]) -> String {
    Vec::from_iter(words.iter().map(|word| quote(word))).join(" ")
}

#[cfg(test)]
mod tests {
    #[test]
    fn words_are_quoted_only_where_needed() {
        let words = ["a/b.yaml", "=a", "", "it's $HOME"].map(String::from);
        assert_eq!(
            super::shell_words(&words),
            r"a/b.yaml '=a' '' 'it'\''s $HOME'"
        );
    }
}
