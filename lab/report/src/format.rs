//! Formatting of numbers and of users' text.

pub(crate) use quorate_durations::precise as duration;

/// A share of requests. It shows 100% only if none is missing.
pub(crate) fn percent(share: Option<f64>) -> String {
    match share {
        None => "no requests".to_owned(),
        Some(1.0) => "100%".to_owned(),
        Some(share) => format!("{:.1}%", (share * 100.0).min(99.9)),
    }
}

/// A number with thousands separators.
pub(crate) fn count(number: usize) -> String {
    match number / 1000 {
        0 => number.to_string(),
        thousands => format!("{},{:03}", count(thousands), number % 1000),
    }
}

/// Replaces the characters that XML forbids or a terminal interprets. Lines and tabs stay.
pub(crate) fn printable(text: &str) -> String {
    let is_forbidden = |c: char| match c {
        '\n' | '\t' => false,
        '\u{fffe}' | '\u{ffff}' => true,
        c => c.is_control(),
    };
    text.replace("\r\n", "\n").replace(is_forbidden, "\u{fffd}")
}

/// Replaces the middle of a text that has more than `limit` characters.
pub(crate) fn shorten(text: &str, limit: usize) -> String {
    let mut characters: Vec<char> = text.chars().collect();
    if characters.len() > limit {
        characters.splice(limit / 2..=characters.len() - limit / 2, ['…']);
    }
    characters.into_iter().collect()
}
