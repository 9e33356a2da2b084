//! Amounts of compute resources by name, written as Kubernetes quantities.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::quantity;

/// Counted in thousandths of a core.
pub const CPU: &str = "cpu";
/// Counted in bytes.
pub const MEMORY: &str = "memory";
/// Counted in thousandths of a device.
pub const GPU: &str = "gpu";
/// The most GPUs in one node.
pub const MAX_GPUS: usize = 16;
/// The largest amount. Sums over thousands of nodes cannot overflow.
pub const MAX_AMOUNT: u64 = 1 << 50;

/// Amounts by resource name: thousandths for [`CPU`] and [`GPU`], and whole units for all others.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(
    try_from = "BTreeMap<String, Value>",
    into = "BTreeMap<String, String>"
)]
pub struct Amounts(pub BTreeMap<String, u64>);

fn nanos_per_unit(name: &str) -> u128 {
    match name {
        CPU | GPU => 1_000_000,
        _ => 1_000_000_000,
    }
}

impl Amounts {
    /// Parses pairs of a name and a quantity. Amounts are rounded up to their unit.
    ///
    /// # Errors
    /// The message names the invalid resource.
    pub fn parse<'a>(pairs: impl IntoIterator<Item = (&'a str, &'a str)>) -> Result<Self, String> {
        let parse = |(name, text): (&str, &str)| {
            let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-_./".contains(c);
            if name.len() > 316
                || !name.starts_with(|c: char| c.is_ascii_alphanumeric())
                || !name.chars().all(is_allowed)
            {
                return Err(format!(
                    "{name:?} is not a resource name: use letters, digits, '-', '_', '.' and '/'"
                ));
            }
            let nanos = quantity::nanos(text).ok_or_else(|| {
                format!("{name} must be a quantity such as 2, 500m or 1Gi, not {text:?}")
            })?;
            match u64::try_from(nanos.div_ceil(nanos_per_unit(name))) {
                Ok(amount) if amount <= MAX_AMOUNT => Ok((name.to_owned(), amount)),
                _ => Err(format!(
                    "{name} must be at most {}",
                    Self::format(name, MAX_AMOUNT)
                )),
            }
        };
        pairs
            .into_iter()
            .map(parse)
            .collect::<Result<_, _>>()
            .map(Self)
    }

    /// An amount of the named resource as a quantity.
    pub fn format(name: &str, amount: u64) -> String {
        quantity::format(u128::from(amount) * nanos_per_unit(name))
    }

    /// An amount in cores, devices or whole units.
    pub fn units(name: &str, amount: u128) -> f64 {
        amount as f64 / (1_000_000_000 / nanos_per_unit(name)) as f64
    }

    /// The amount of a resource, or 0.
    pub fn get(&self, name: &str) -> u64 {
        self.0.get(name).copied().unwrap_or(0)
    }

    /// Whether no resource is listed.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl TryFrom<BTreeMap<String, Value>> for Amounts {
    type Error = String;

    fn try_from(values: BTreeMap<String, Value>) -> Result<Self, String> {
        let text = |value: &Value| {
            value
                .as_str()
                .map_or_else(|| value.to_string(), str::to_owned)
        };
        let texts: Vec<_> = values
            .iter()
            .map(|(name, value)| (name, text(value)))
            .collect();
        Self::parse(
            texts
                .iter()
                .map(|(name, text)| (name.as_str(), text.as_str())),
        )
    }
}

impl From<Amounts> for BTreeMap<String, String> {
    fn from(amounts: Amounts) -> Self {
        let pairs = amounts.0.iter();
        pairs
            .map(|(name, amount)| (name.clone(), Amounts::format(name, *amount)))
            .collect()
    }
}

/// As `cpu=2,memory=1Gi`.
impl fmt::Display for Amounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let pairs = self
            .0
            .iter()
            .map(|(name, amount)| format!("{name}={}", Self::format(name, *amount)));
        f.write_str(&pairs.collect::<Vec<_>>().join(","))
    }
}

/// Parses the [`fmt::Display`] form.
impl std::str::FromStr for Amounts {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let pairs = text.split(',').filter(|pair| !pair.is_empty());
        Self::parse(pairs.map(|pair| pair.split_once('=').unwrap_or((pair, ""))))
    }
}
