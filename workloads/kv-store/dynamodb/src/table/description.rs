//! `TableDescription`.

use std::collections::BTreeMap;

use serde_json::{Value as Json, json};

use super::{Index, KeySchema, Statistics, Table};
use crate::config::Config;
use crate::stream::specification;

/// A KvStore has no region or account. Requests may name any.
pub const ARN_PREFIX: &str = "arn:aws:dynamodb:us-east-1:000000000000:table/";

impl Table {
    pub fn describe(&self, status: &str, config: Config) -> Json {
        let attributes = self.schemas().flat_map(KeySchema::attributes);
        let types: BTreeMap<_, _> = attributes
            .map(|attribute| (&attribute.name, attribute.kind))
            .collect();
        let definitions: Json = types
            .iter()
            .map(|(name, kind)| json!({ "AttributeName": name, "AttributeType": kind }))
            .collect();
        let billing_mode = if self.throughput.is_some() {
            "PROVISIONED"
        } else {
            "PAY_PER_REQUEST"
        };
        let (id, statistics) = (self.key.id, self.statistics_of(&self.key));
        let mut description = json!({
            "TableName": self.name,
            "TableArn": format!("{ARN_PREFIX}{}", self.name),
            "TableId": format!("{:08x}-0000-4000-8000-{:012x}", id >> 32, id as u32),
            "TableStatus": status,
            "CreationDateTime": self.created_at_ms as f64 / 1000.0,
            "AttributeDefinitions": definitions,
            "KeySchema": key_schema(&self.key),
            "BillingModeSummary": { "BillingMode": billing_mode },
            "DeletionProtectionEnabled": self.is_deletion_protected,
            "ItemCount": statistics.items,
            "TableSizeBytes": statistics.bytes,
        });
        if let Some(stream) = &self.stream {
            specification::describe(stream, &mut description);
        }
        self.settings.describe(config, &mut description);
        self.settings
            .scaling
            .describe(self.throughput, &mut description);
        for index in &self.indexes {
            match &mut description[index.list_name()] {
                Json::Array(list) => list.push(self.describe_index(index)),
                missing => *missing = json!([self.describe_index(index)]),
            }
        }
        description
    }

    /// Zero until the first count.
    fn statistics_of(&self, key: &KeySchema) -> Statistics {
        self.statistics.get(&key.id).copied().unwrap_or_default()
    }

    fn describe_index(&self, index: &Index) -> Json {
        let projection = match index.non_key_attributes.as_deref() {
            None => json!({ "ProjectionType": "ALL" }),
            Some([]) => json!({ "ProjectionType": "KEYS_ONLY" }),
            Some(names) => json!({ "ProjectionType": "INCLUDE", "NonKeyAttributes": names }),
        };
        let statistics = self.statistics_of(&index.key);
        let mut description = json!({
            "IndexName": index.name,
            "IndexArn": format!("{ARN_PREFIX}{}/index/{}", self.name, index.name),
            "KeySchema": key_schema(&index.key),
            "Projection": projection,
            "ItemCount": statistics.items,
            "IndexSizeBytes": statistics.bytes,
        });
        if !index.is_local {
            description["IndexStatus"] = if index.is_backfilling {
                "CREATING"
            } else {
                "ACTIVE"
            }
            .into();
            index
                .scaling
                .describe(self.throughput.and(index.throughput), &mut description);
        }
        if index.is_backfilling {
            description["Backfilling"] = true.into();
        }
        description
    }
}

impl Index {
    /// The member of a response under which this index appears.
    pub fn list_name(&self) -> &'static str {
        if self.is_local {
            "LocalSecondaryIndexes"
        } else {
            "GlobalSecondaryIndexes"
        }
    }
}

pub fn key_schema(key: &KeySchema) -> Json {
    let partition = key
        .partition_attributes()
        .map(|attribute| (attribute, "HASH"));
    partition
        .chain(key.sort_attributes().map(|attribute| (attribute, "RANGE")))
        .map(|(attribute, role)| json!({ "AttributeName": attribute.name, "KeyType": role }))
        .collect()
}
