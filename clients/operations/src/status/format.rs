//! Counts, sizes and durations as text.

pub use quorate_durations::approximate as duration;

/// An integer with thousands separators.
pub fn count(number: impl ToString) -> String {
    let text = number.to_string();
    let digits = text.trim_start_matches('-');
    let mut grouped = text[..text.len() - digits.len()].to_owned();
    for (index, digit) in digits.chars().enumerate() {
        if index > 0 && (digits.len() - index).is_multiple_of(3) {
            grouped.push(',');
        }
        grouped.push(digit);
    }
    grouped
}

/// A number with a noun whose plural ends in `s`.
pub fn counted(number: impl ToString, noun: &str) -> String {
    let number = count(number);
    let ending = if number == "1" { "" } else { "s" };
    format!("{number} {noun}{ending}")
}

pub fn bytes(size: u64) -> String {
    const UNITS: [&str; 7] = ["B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"];
    match size.checked_ilog(1024) {
        None | Some(0) => format!("{size} B"),
        Some(power) => {
            let scaled = size as f64 / 1024_u64.pow(power) as f64;
            format!("{scaled:.1} {}", UNITS[power as usize])
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_grouped_and_scaled() {
        assert_eq!(
            [0, 999, -1000, 1234567].map(count),
            ["0", "999", "-1,000", "1,234,567"]
        );
        assert_eq!(
            [0, 1023, 1536, u64::MAX].map(bytes),
            ["0 B", "1023 B", "1.5 KiB", "16.0 EiB"]
        );
    }
}
