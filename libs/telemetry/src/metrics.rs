//! A Prometheus registry that can list its metrics. A scrape cannot replace that list: it omits a
//! labelled metric until its first event.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use prometheus::core::Collector;
use prometheus::proto::MetricFamily;

/// The metrics of a process. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct Registry {
    inner: prometheus::Registry,
    entries: Arc<Mutex<BTreeSet<String>>>,
}

impl Registry {
    /// Creates an empty registry.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a collector. Fails if one of its metrics is already registered.
    pub fn register(&self, collector: Box<dyn Collector>) -> prometheus::Result<()> {
        let mut entries = Vec::new();
        for family in collector.collect() {
            let kind = format!("{:?}", family.get_field_type()).to_lowercase();
            entries.push(format!("{} {kind}", family.name()));
        }
        for metric in collector.desc() {
            let constant = metric.const_label_pairs.iter().map(|pair| pair.name());
            let labels = constant.chain(metric.variable_labels.iter().map(String::as_str));
            entries.extend(labels.map(|label| format!("{} label {label}", metric.fq_name)));
        }
        self.inner.register(collector)?;
        self.lock().extend(entries);
        Ok(())
    }

    /// The current samples.
    pub fn gather(&self) -> Vec<MetricFamily> {
        self.inner.gather()
    }

    /// `NAME TYPE` for each metric, and `NAME label LABEL` for each of its labels.
    pub fn entries(&self) -> Vec<String> {
        self.lock().iter().cloned().collect()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeSet<String>> {
        self.entries.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
