//! Sizes as plans and flags write them.

/// Parses a positive size such as `256Mi` into bytes.
pub(crate) fn parse(text: &str) -> Result<u64, String> {
    let units = [("Mi", 1 << 20), ("Gi", 1 << 30)];
    let bytes = units.into_iter().find_map(|(suffix, unit)| {
        text.strip_suffix(suffix)?
            .parse::<u64>()
            .ok()?
            .checked_mul(unit)
    });
    bytes
        .filter(|bytes| *bytes > 0)
        .ok_or_else(|| format!("`{text}` is not a size; write it as 256Mi or 2Gi"))
}
