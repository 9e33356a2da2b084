//! Resource vectors.

use std::collections::BTreeMap;
use std::fmt;

use quorate_wire::job_queue::{Amounts, CPU, GPU, MEMORY};
use serde::{Deserialize, Serialize};

/// One GPU, in the unit of [`GPU`].
pub const WHOLE_GPU: u64 = 1000;
const COMMON: [&str; 3] = [CPU, MEMORY, GPU];

/// [`Amounts`] for arithmetic. The common resources need no allocation, and a missing resource equals zero.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(from = "Amounts", into = "Amounts")]
pub struct Resources {
    common: [u64; 3],
    /// Holds no zeros.
    named: BTreeMap<String, u64>,
}

impl Resources {
    /// The amount of a resource.
    pub fn get(&self, name: &str) -> u64 {
        match COMMON.iter().position(|common| *common == name) {
            Some(index) => self.common[index],
            None => self.named.get(name).copied().unwrap_or(0),
        }
    }

    /// Thousandths of a GPU.
    pub fn gpu(&self) -> u64 {
        self.common[2]
    }

    /// Sets the amount of a resource.
    pub fn set(&mut self, name: &str, amount: u64) {
        match COMMON.iter().position(|common| *common == name) {
            Some(index) => self.common[index] = amount,
            None if amount == 0 => _ = self.named.remove(name),
            None => _ = self.named.insert(name.to_owned(), amount),
        }
    }

    /// The resources with a positive amount.
    pub fn iter(&self) -> impl Iterator<Item = (&str, u64)> {
        let common = COMMON
            .into_iter()
            .zip(self.common)
            .filter(|(_, amount)| *amount > 0);
        common.chain(
            self.named
                .iter()
                .map(|(name, amount)| (name.as_str(), *amount)),
        )
    }

    /// Each positive amount, with the amount of the same resource in `other`.
    fn pairs(&self, other: &Self) -> impl Iterator<Item = (u64, u64)> {
        let common = self
            .common
            .into_iter()
            .zip(other.common)
            .filter(|(own, _)| *own > 0);
        common.chain(self.named.iter().map(|(name, own)| (*own, other.get(name))))
    }

    /// Combines each amount with that of `other`. `combine(x, 0)` must be `x`.
    pub fn merge(&mut self, other: &Self, combine: impl Fn(u64, u64) -> u64) {
        for (own, other) in self.common.iter_mut().zip(other.common) {
            *own = combine(*own, other);
        }
        for (name, other) in &other.named {
            self.set(name, combine(self.get(name), *other));
        }
    }

    /// Adds `other`.
    pub fn add(&mut self, other: &Self) {
        self.merge(other, u64::saturating_add);
    }

    /// Adds `other`, `count` times.
    pub fn add_times(&mut self, other: &Self, count: u64) {
        self.merge(other, |own, other| {
            own.saturating_add(other.saturating_mul(count))
        });
    }

    /// Subtracts `other`, down to zero.
    pub fn subtract(&mut self, other: &Self) {
        self.merge(other, u64::saturating_sub);
    }

    /// Whether this request fits beside `used`. A resource that it does not ask for may be overcommitted.
    pub fn fits_beside(&self, used: &Self, capacity: &Self) -> bool {
        (0..COMMON.len())
            .all(|at| self.common[at] <= capacity.common[at].saturating_sub(used.common[at]))
            && self
                .named
                .iter()
                .all(|(name, amount)| *amount <= capacity.get(name).saturating_sub(used.get(name)))
    }

    /// Whether this request fits into `free`.
    pub fn fits_in(&self, free: &Self) -> bool {
        self.pairs(free).all(|(own, free)| own <= free)
    }

    /// How many times this request fits into `free`.
    pub fn count_in(&self, free: &Self) -> u64 {
        self.pairs(free)
            .map(|(own, free)| free / own)
            .min()
            .unwrap_or(u64::MAX)
    }

    /// The largest fraction of any resource of `total`.
    pub fn dominant_share(&self, total: &Self) -> f64 {
        let pairs = self.pairs(total).filter(|(_, total)| *total > 0);
        pairs
            .map(|(own, total)| own as f64 / total as f64)
            .fold(0.0, f64::max)
    }

    /// The mean fraction over all resources of `total`.
    pub fn mean_share(&self, total: &Self) -> f64 {
        let shares = total
            .pairs(self)
            .map(|(total, own)| own as f64 / total as f64);
        let (sum, count) =
            shares.fold((0.0, 0.0), |(sum, count), share| (sum + share, count + 1.0));
        sum / f64::max(count, 1.0)
    }
}

impl From<Amounts> for Resources {
    fn from(amounts: Amounts) -> Self {
        let mut resources = Self::default();
        for (name, amount) in amounts.0 {
            resources.set(&name, amount);
        }
        resources
    }
}

impl From<Resources> for Amounts {
    fn from(resources: Resources) -> Self {
        Self(
            resources
                .iter()
                .map(|(name, amount)| (name.to_owned(), amount))
                .collect(),
        )
    }
}

impl std::str::FromStr for Resources {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        text.parse::<Amounts>().map(Self::from)
    }
}

impl fmt::Display for Resources {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Amounts::from(self.clone()).fmt(f)
    }
}
