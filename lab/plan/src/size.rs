//! Sizes as plans and flags write them: `512Mi`, `1.5Gi`, `4G`, `4GB`.

const UNITS: [(&str, u64); 12] = [
    ("", 1),
    ("k", 1_000),
    ("K", 1_000),
    ("M", 1_000_000),
    ("G", 1_000_000_000),
    ("T", 1_000_000_000_000),
    ("P", 1_000_000_000_000_000),
    ("Ki", 1 << 10),
    ("Mi", 1 << 20),
    ("Gi", 1 << 30),
    ("Ti", 1 << 40),
    ("Pi", 1 << 50),
];

/// Parses a positive size into bytes. The units are those of Kubernetes, with an optional `B`.
pub fn parse_bytes(text: &str) -> Result<u64, String> {
    bytes(text)
        .filter(|bytes| *bytes > 0)
        .ok_or_else(|| format!("`{text}` is not a size; write it as 256Mi or 2Gi"))
}

/// Parses an amount of memory or disk. Less than 1M is taken for a forgotten unit.
pub(crate) fn parse(text: &str) -> Result<u64, String> {
    match parse_bytes(text)? {
        ..1_000_000 => Err(format!(
            "`{text}` is less than 1M; write it as 256Mi or 2Gi"
        )),
        bytes => Ok(bytes),
    }
}

fn bytes(text: &str) -> Option<u64> {
    let text = text.strip_suffix('B').unwrap_or(text);
    let number = text.trim_end_matches(char::is_alphabetic);
    let (_, unit) = UNITS
        .iter()
        .find(|(name, _)| *name == &text[number.len()..])?;
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let digits: u64 = format!("{whole}{fraction}").parse().ok()?;
    let scale = 10_u128.checked_pow(u32::try_from(fraction.len()).ok()?)?;
    u64::try_from((u128::from(digits) * u128::from(*unit)).div_ceil(scale)).ok()
}
