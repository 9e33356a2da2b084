//! The Prometheus registry of a server process.

mod registrar;
mod table;

use prometheus::core::{Collector, Desc};
use prometheus::proto::MetricFamily;
use prometheus::{IntGauge, IntGaugeVec, Opts, TextEncoder};
pub use quorate_telemetry::metrics::Registry;
pub use registrar::{Registrar, register};
pub use table::{Row, Table};

/// Creates a registry with the metrics of every process: build info, resident memory, refusals and the memory for clients.
pub fn registry(kind: &str, version: &str) -> Result<Registry, prometheus::Error> {
    let registry = Registry::new();
    let build = IntGaugeVec::new(
        Opts::new(
            "quorate_build_info",
            "Always 1; the labels give the kind and version",
        ),
        &["kind", "version"],
    )?;
    build.with_label_values(&[kind, version]).set(1);
    registry.register(Box::new(build))?;
    registry.register(Box::new(ResidentMemory::new()?))?;
    crate::refusals::register_metrics(&registry)?;
    crate::client_memory::register_metrics(&registry)?;
    Ok(registry)
}

/// The resident memory of this process.
pub fn resident_bytes() -> Option<usize> {
    let sizes = std::fs::read_to_string("/proc/self/statm").ok()?;
    let pages: usize = sizes.split(' ').nth(1)?.parse().ok()?;
    Some(pages * rustix::param::page_size())
}

/// Collects the process's resident memory at each scrape.
struct ResidentMemory(IntGauge);

impl ResidentMemory {
    fn new() -> Result<Self, prometheus::Error> {
        let help = "Resident memory of the process, in bytes.";
        IntGauge::new("process_resident_memory_bytes", help).map(Self)
    }
}

impl Collector for ResidentMemory {
    fn desc(&self) -> Vec<&Desc> {
        self.0.desc()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        let Some(bytes) = resident_bytes() else {
            return Vec::new();
        };
        self.0.set(i64::try_from(bytes).unwrap_or(i64::MAX));
        self.0.collect()
    }
}

/// Everything registered, in Prometheus' text format.
pub fn text(registry: &Registry) -> Result<String, prometheus::Error> {
    TextEncoder::new().encode_to_string(&registry.gather())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resident_memory_is_exported() {
        let registry = registry("RaftCluster", "0.1.0").unwrap();
        let taken = || {
            let text = text(&registry).unwrap();
            let mut lines = text.lines();
            let line = lines.find_map(|line| line.strip_prefix("process_resident_memory_bytes "));
            line.unwrap().parse::<u64>().unwrap()
        };
        let before = taken();
        let more = std::hint::black_box(vec![1_u8; 64 << 20]);
        let after = taken();
        assert!(after > before + (32 << 20), "{before}, {after}");
        drop(more);
    }

    #[test]
    fn build_info_is_exported() {
        let text = text(&registry("RaftCluster", "0.1.0").unwrap()).unwrap();
        assert!(
            text.contains(r#"quorate_build_info{kind="RaftCluster",version="0.1.0"} 1"#),
            "{text}"
        );
    }
}
