//! Notices a column that leaves a partition's Debezium events.
//!
//! Reading a renamed or dropped column as null would make its totals wrong. A column that only the
//! older events lack was added later, and is null in those.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_stream_processor_operators::formats::debezium::SchemaColumns;
use quorate_stream_sql::KafkaTable;

/// The columns of a table that must stay in the schema: those that the script uses.
pub(super) fn required(table: &KafkaTable) -> Vec<String> {
    let Some(options) = table
        .debezium
        .as_ref()
        .filter(|it| !it.ignores_dropped_columns)
    else {
        return Vec::new();
    };
    let fields = table.value.fields.iter().zip(&table.value.columns);
    let used = fields.filter(|(_, column)| !options.unused_columns.contains(column));
    used.map(|(field, _)| field.name.clone()).collect()
}

pub(super) struct SeenColumns {
    /// The first offset whose schema had each column. Decoding runs ahead of a checkpoint's offset,
    /// so a restored job can read events from before that offset again.
    pub first_offsets: BTreeMap<String, i64>,
    /// The schema of the previous event, unless it failed the check.
    accepted: Option<SchemaColumns>,
}

impl SeenColumns {
    pub fn new(first_offsets: BTreeMap<String, i64>) -> Self {
        Self {
            first_offsets,
            accepted: None,
        }
    }

    /// Follows the event at `offset`. Returns a required column that an earlier event had, and
    /// that `schema` lacks.
    pub fn find_dropped<'a>(
        &mut self,
        required: &'a [String],
        schema: SchemaColumns,
        offset: i64,
    ) -> Option<&'a String> {
        if self
            .accepted
            .as_ref()
            .is_some_and(|it| Arc::ptr_eq(it, &schema))
        {
            return None;
        }
        for name in required {
            match self.first_offsets.get(name) {
                None if schema.contains(name) => {
                    self.first_offsets.insert(name.clone(), offset);
                }
                Some(first) if *first < offset && !schema.contains(name) => return Some(name),
                _ => {}
            }
        }
        self.accepted = Some(schema);
        None
    }
}
