//! Metrics that mirror the fields of a core's status.

use prometheus::core::{Atomic, AtomicU64, GenericGauge, Number};
use prometheus::{IntCounter, Result};

use super::registrar::Registrar;

/// A metric's name without its namespace, its help text and its value in a status.
pub type Row<S, T = u64> = (&'static str, &'static str, fn(&S) -> T);

type GaugeRow<S, P> = (GenericGauge<P>, Row<S, <P as Atomic>::T>);

pub struct Table<S, P: Atomic = AtomicU64> {
    counters: Vec<(IntCounter, Row<S>)>,
    gauges: Vec<GaugeRow<S, P>>,
}

impl<S, P: Atomic + 'static> Table<S, P> {
    pub fn new(add: &Registrar<'_>, counters: &[Row<S>], gauges: &[Row<S, P::T>]) -> Result<Self> {
        let counters = counters
            .iter()
            .map(|it| Ok((add.counter(it.0, it.1)?, *it)));
        let gauges = gauges.iter().map(|it| Ok((add.gauge(it.0, it.1)?, *it)));
        Ok(Self {
            counters: counters.collect::<Result<_>>()?,
            gauges: gauges.collect::<Result<_>>()?,
        })
    }

    pub fn update(&self, status: &S) {
        for (counter, (.., total)) in &self.counters {
            counter.inc_by(total(status).saturating_sub(counter.get()));
        }
        for (gauge, (.., value)) in &self.gauges {
            gauge.set(value(status));
        }
    }

    pub fn clear_gauges(&self) {
        for (gauge, _) in &self.gauges {
            gauge.set(Number::from_i64(0));
        }
    }
}
