//! Parses and formats the text of Kubernetes quantities (`10Gi`, `500m`, `1e3`).

const BILLION: u128 = 1_000_000_000;

/// From the smallest to the largest.
const DECIMAL: [(&str, i32); 10] = [
    ("n", -9),
    ("u", -6),
    ("m", -3),
    ("", 0),
    ("k", 3),
    ("M", 6),
    ("G", 9),
    ("T", 12),
    ("P", 15),
    ("E", 18),
];
const BINARY: [&str; 6] = ["Ki", "Mi", "Gi", "Ti", "Pi", "Ei"];

/// The value in billionths, the smallest unit of a quantity. `None` if it is invalid, negative or overflows.
///
/// Grammar: `k8s.io/apimachinery/pkg/api/resource`, the comment on `Quantity`.
pub fn nanos(text: &str) -> Option<u128> {
    let text = text.strip_prefix('+').unwrap_or(text);
    let end = text
        .find(|c: char| !c.is_ascii_digit() && c != '.')
        .unwrap_or(text.len());
    let (number, suffix) = text.split_at(end);
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    if whole.is_empty() && fraction.is_empty() || fraction.len() > 9 {
        return None;
    }
    let digits: u128 = format!("{whole}{fraction}").parse().ok()?;
    // A number of `fraction.len()` decimals, in billionths.
    let scale = 9 - i32::try_from(fraction.len()).ok()?;
    if let Some(power) = BINARY.iter().position(|binary| *binary == suffix) {
        let factor = 1024_u128.checked_pow(u32::try_from(power).ok()? + 1)?;
        return scaled(digits.checked_mul(factor)?, scale);
    }
    let exponent = match suffix.strip_prefix(['e', 'E']) {
        Some(exponent) if !exponent.is_empty() => exponent.parse::<i8>().ok()?.into(),
        _ => DECIMAL.iter().find(|(name, _)| *name == suffix)?.1,
    };
    scaled(digits, scale + exponent)
}

/// The shortest exact text of a value in billionths.
pub fn format(nanos: u128) -> String {
    if nanos == 0 {
        return "0".into();
    }
    let binary = nanos.is_multiple_of(BILLION).then(|| {
        let powers = BINARY
            .iter()
            .zip(1..)
            .map(|(name, power)| (*name, 1024_u128.pow(power)));
        format_in_largest_unit(nanos / BILLION, powers)
    });
    let decimal = DECIMAL
        .iter()
        .zip(0..)
        .map(|((name, _), step)| (*name, 1000_u128.pow(step)));
    let texts = binary
        .flatten()
        .into_iter()
        .chain(format_in_largest_unit(nanos, decimal));
    texts.min_by_key(String::len).unwrap_or_default()
}

/// Formats an amount in the largest unit that divides it.
fn format_in_largest_unit<'n>(
    amount: u128,
    units: impl Iterator<Item = (&'n str, u128)>,
) -> Option<String> {
    let fitting = units.filter(|(_, size)| amount.is_multiple_of(*size));
    let (name, size) = fitting.last()?;
    Some(format!("{}{name}", amount / size))
}

fn scaled(digits: u128, exponent: i32) -> Option<u128> {
    let factor = 10_u128.checked_pow(exponent.unsigned_abs())?;
    if exponent >= 0 {
        digits.checked_mul(factor)
    } else {
        Some(digits.div_ceil(factor))
    }
}
