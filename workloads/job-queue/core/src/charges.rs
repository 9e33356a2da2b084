//! Usage by calendar month, with the prices at which it was metered.

use std::ops::Range;

use jiff::tz::Offset;
use jiff::{Timestamp, ToSpan};
use quorate_wire::job_queue::{Amounts, MEMORY, Policy};
use serde::{Deserialize, Serialize};

use crate::resources::Resources;
use crate::scheduler::Millis;

/// The usage of one queue in one month. Its key is `TENANT/MONTH/QUEUE`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Charges(pub Vec<Charge>);

/// The usage of one resource at one price. It holds integers, so that short jobs add up exactly.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct Charge {
    pub resource: String,
    pub currency: String,
    /// Millionths of the currency for an hour.
    price: u64,
    /// Amount times milliseconds.
    resource_time: u128,
}

impl Charges {
    pub fn add(&mut self, resources: &Resources, duration: Millis, policy: &Policy) {
        for (resource, amount) in resources.iter() {
            let price = policy.prices.get(resource).copied().unwrap_or(0);
            let resource_time = u128::from(amount) * u128::from(duration);
            let same = self.0.iter_mut().find(|it| {
                it.resource == resource && it.price == price && it.currency == policy.currency
            });
            match same {
                Some(charge) => charge.resource_time += resource_time,
                None => self.0.push(Charge {
                    resource: resource.into(),
                    currency: policy.currency.clone(),
                    price,
                    resource_time,
                }),
            }
        }
    }
}

impl Charge {
    /// Core-, GiB- or unit-hours.
    pub fn hours(&self) -> f64 {
        let unit = if self.resource == MEMORY { 1 << 30 } else { 1 };
        Amounts::units(&self.resource, self.resource_time) / f64::from(unit) / 3_600_000.0
    }

    pub fn cost(&self) -> f64 {
        (self.hours() * self.price as f64).round() / 1e6
    }
}

/// Splits a period into its parts in each month (`YYYY-MM`, in UTC).
pub(crate) fn by_month(mut period: Range<Millis>) -> impl Iterator<Item = (String, Millis)> {
    std::iter::from_fn(move || {
        if period.is_empty() {
            return None;
        }
        let start = Timestamp::from_millisecond(period.start.cast_signed()).ok()?;
        let month = Offset::UTC.to_datetime(start).date().first_of_month();
        let next = month.checked_add(1.month()).ok()?;
        let next = Offset::UTC.to_timestamp(next.into()).ok()?;
        let duration = period.end.min(next.as_millisecond().unsigned_abs()) - period.start;
        period.start += duration;
        Some((month.strftime("%Y-%m").to_string(), duration))
    })
}
