//! Exports a metric under a second name.

use std::collections::HashMap;

use prometheus::core::{Collector, Desc};
use prometheus::proto::MetricFamily;
use quorate_server_base::metrics::Registry;

struct MetricAlias<C> {
    source: C,
    desc: Desc,
}

/// Registers `source` as `name`. `labels` replace its label names, in their alphabetical order.
pub fn register<C: Collector + Clone + 'static>(
    registry: &Registry,
    source: &C,
    name: &str,
    labels: &[&str],
) -> prometheus::Result<()> {
    let original = source.desc()[0];
    assert_eq!(original.variable_labels.len(), labels.len(), "{name}");
    let labels = labels.iter().map(|&label| label.to_owned()).collect();
    registry.register(Box::new(MetricAlias {
        desc: Desc::new(name.into(), original.help.clone(), labels, HashMap::new())?,
        source: source.clone(),
    }))
}

impl<C: Collector> Collector for MetricAlias<C> {
    fn desc(&self) -> Vec<&Desc> {
        vec![&self.desc]
    }

    fn collect(&self) -> Vec<MetricFamily> {
        let mut families = self.source.collect();
        for family in &mut families {
            family.set_name(self.desc.fq_name.clone());
            for metric in family.mut_metric() {
                for (label, name) in metric
                    .mut_label()
                    .iter_mut()
                    .zip(&self.desc.variable_labels)
                {
                    label.set_name(name.clone());
                }
            }
        }
        families
    }
}
