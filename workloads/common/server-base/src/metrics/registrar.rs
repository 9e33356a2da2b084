//! Creates and registers metrics.

use prometheus::core::{Atomic, Collector, GenericGauge, GenericGaugeVec};
use prometheus::{Histogram, HistogramOpts, IntCounter, IntCounterVec, Opts, Result};
use quorate_telemetry::metrics::Registry;

/// Registers a newly constructed metric and returns it.
pub fn register<C: Collector + Clone + 'static>(
    registry: &Registry,
    metric: Result<C>,
) -> Result<C> {
    let metric = metric?;
    registry.register(Box::new(metric.clone()))?;
    Ok(metric)
}

/// Registers metrics whose names start with a namespace and an underscore.
pub struct Registrar<'a> {
    registry: &'a Registry,
    namespace: &'static str,
}

impl<'a> Registrar<'a> {
    pub fn new(registry: &'a Registry, namespace: &'static str) -> Self {
        Self {
            registry,
            namespace,
        }
    }

    pub fn counter(&self, name: &str, help: &str) -> Result<IntCounter> {
        register(self.registry, IntCounter::with_opts(self.opts(name, help)))
    }

    pub fn counters(&self, name: &str, help: &str, labels: &[&str]) -> Result<IntCounterVec> {
        let counters = IntCounterVec::new(self.opts(name, help), labels);
        register(self.registry, counters)
    }

    pub fn gauge<P: Atomic + 'static>(&self, name: &str, help: &str) -> Result<GenericGauge<P>> {
        let gauge = GenericGauge::with_opts(self.opts(name, help));
        register(self.registry, gauge)
    }

    pub fn gauges<P: Atomic + 'static>(
        &self,
        name: &str,
        help: &str,
        labels: &[&str],
    ) -> Result<GenericGaugeVec<P>> {
        let gauges = GenericGaugeVec::new(self.opts(name, help), labels);
        register(self.registry, gauges)
    }

    /// A histogram with `count` buckets, whose bounds double from `first` on.
    pub fn histogram(&self, name: &str, help: &str, first: f64, count: usize) -> Result<Histogram> {
        let buckets = prometheus::exponential_buckets(first, 2.0, count)?;
        let opts = HistogramOpts::from(self.opts(name, help)).buckets(buckets);
        register(self.registry, Histogram::with_opts(opts))
    }

    fn opts(&self, name: &str, help: &str) -> Opts {
        Opts::new(name, help).namespace(self.namespace)
    }
}
