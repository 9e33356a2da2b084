//! `ItemCollectionMetrics`, which DynamoDB reports for tables that have a local index.

use std::collections::BTreeMap;

use serde_json::{Value as Json, json};

use crate::error::Result;
use crate::params::Params;
use crate::table::Table;
use crate::value::Item;

/// The collections that one request writes, by table.
pub struct ItemCollections {
    is_requested: bool,
    tables: BTreeMap<String, Vec<Json>>,
}

impl ItemCollections {
    pub fn parse(params: &mut Params) -> Result<Self> {
        Ok(Self {
            is_requested: params.equals("ReturnItemCollectionMetrics", "SIZE")?,
            tables: BTreeMap::new(),
        })
    }

    pub fn add(&mut self, table: &Table, key: &Item) {
        if !self.is_requested || !table.indexes.iter().any(|index| index.is_local) {
            return;
        }
        // Collections are not counted, but none is larger than its table with the indexes.
        let bytes: usize = table.statistics.values().map(|counted| counted.bytes).sum();
        let name = &table.key.partition.name;
        let metrics = json!({
            "ItemCollectionKey": { name: key.get(name) },
            "SizeEstimateRangeGB": [0.0, bytes.div_ceil(1 << 30).max(1) as f64],
        });
        let listed = self.tables.entry(table.name.clone()).or_default();
        if !listed.contains(&metrics) {
            listed.push(metrics);
        }
    }

    /// Completes the response of a write of one item.
    pub fn report(self, mut response: Json) -> Json {
        if let Some(metrics) = self.tables.into_values().flatten().next() {
            response["ItemCollectionMetrics"] = metrics;
        }
        response
    }

    /// Completes the response of a batch or a transaction.
    pub fn report_all(self, mut response: Json) -> Json {
        if !self.tables.is_empty() {
            response["ItemCollectionMetrics"] = self.tables.into_iter().collect();
        }
        response
    }
}
