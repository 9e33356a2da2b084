//! Numbers with their nouns, for messages.

use std::fmt::Display;

/// A number with a noun whose plural ends in `s`.
pub(crate) fn counted(number: impl Display, noun: &str) -> String {
    let number = number.to_string();
    let ending = if number == "1" { "" } else { "s" };
    format!("{number} {noun}{ending}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_one_is_singular() {
        let texts = [0, 1, 11].map(|number| counted(number, "pod"));
        assert_eq!(texts, ["0 pods", "1 pod", "11 pods"]);
    }
}
