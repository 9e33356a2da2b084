//! The metrics of the process's budget.

use prometheus::core::{Collector, Desc};
use prometheus::proto::MetricFamily;
use prometheus::{IntGaugeVec, Opts};

use super::pool::Pool;
use super::{Use, global};
use crate::metrics::Registry;

pub(crate) fn register_metrics(registry: &Registry) -> prometheus::Result<()> {
    let register = |name: &str, help: &str, read: fn(&Pool) -> usize| {
        let gauges = IntGaugeVec::new(Opts::new(name, help), &["use"])?;
        registry.register(Box::new(PoolGauges { gauges, read }))
    };
    register(
        "quorate_client_memory_bytes",
        "Memory reserved for clients. The use is connection, request or reply",
        Pool::used,
    )?;
    register(
        "quorate_client_memory_peak_bytes",
        "The most memory reserved for clients since the member started",
        Pool::peak,
    )?;
    register(
        "quorate_client_memory_limit_bytes",
        "The memory that may be reserved for clients, which follows the memory request",
        Pool::limit,
    )
}

/// Reads one figure of each pool at each scrape.
struct PoolGauges {
    gauges: IntGaugeVec,
    read: fn(&Pool) -> usize,
}

impl Collector for PoolGauges {
    fn desc(&self) -> Vec<&Desc> {
        self.gauges.desc()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        for usage in Use::ALL {
            let bytes = (self.read)(global().pool(usage));
            let gauge = self.gauges.with_label_values(&[usage.name()]);
            gauge.set(i64::try_from(bytes).unwrap_or(i64::MAX));
        }
        self.gauges.collect()
    }
}
