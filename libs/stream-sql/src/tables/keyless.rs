//! Refuses a Debezium source without a primary key, unless the table declares its events complete.
//!
//! Such a source retracts whatever an event's `before` holds. It cannot tell PostgreSQL's zeros for
//! unlogged columns from data, nor a repeated event from a new one, so its totals would be wrong.

use super::format::WHOLE_ROWS;
use crate::connector::{Format, SourceConnector};
use crate::error::Result;
use crate::plan::Plan;

pub(crate) fn check_keyless_sources(plan: &Plan) -> Result<()> {
    for (_, source) in plan.sources() {
        if let SourceConnector::Kafka(kafka) = &source.connector
            && let Some(debezium) = &kafka.table.debezium
            && debezium.primary_key.is_empty()
            && !debezium.has_whole_rows_without_repeats
        {
            let format = match kafka.table.value.format {
                Format::Json(_) => "debezium-json",
                _ => "debezium-avro-confluent",
            };
            return kafka.table.position.fail(format!(
                "`{}` needs PRIMARY KEY (...) NOT ENFORCED, or a repeated event or a partial \
                 `before` would make the results wrong; if every `before` is the whole row and no \
                 event repeats, set '{format}.{WHOLE_ROWS}' = 'true' instead",
                source.table
            ));
        }
    }
    Ok(())
}
