//! `GROUP BY` without windows: every row updates the result of its key.

use quorate_stream_sql::Row;

use super::KeyedOperator;
use super::accumulator::Aggregates;
use crate::change::Change;
use crate::store::{Result, Space, Store};

pub(super) struct GroupAggregate(pub Aggregates);

impl KeyedOperator for GroupAggregate {
    fn process(&self, _: usize, key: &[u8], change: Change, store: &mut Store<'_>) -> Result {
        let aggregates = &self.0;
        let (old, mut accumulator) = match store.record(0, key)? {
            Some(stored) => {
                let accumulator = aggregates.decode(&stored)?;
                (
                    aggregates.result(key, &accumulator)?.into_row(),
                    accumulator,
                )
            }
            None if change.kind.is_retraction() => return Ok(()),
            None => (None, aggregates.empty()),
        };
        aggregates.apply(&mut accumulator, &change, key, store)?;
        if accumulator.rows == 0 {
            store.delete(Space::Records, key);
            store.emit_update(old, None);
            // Details remain only if a retracted row had expired. Other cases need no scan.
            if accumulator.has_values() {
                aggregates.delete_details(key, store)?;
            }
        } else {
            store.put_record(0, key, |out| accumulator.encode(out));
            // A result that overflows deletes the earlier one, which would be a wrong total.
            let new = aggregates
                .result(key, &accumulator)?
                .or_reject(store.output);
            store.emit_update(old, new);
        }
        Ok(())
    }

    fn lookup(&self, key: &[u8], _: usize, store: &mut Store<'_>) -> Result<Vec<Row>> {
        let Some(stored) = store.record(0, key)? else {
            return Ok(Vec::new());
        };
        let result = self.0.result(key, &self.0.decode(&stored)?)?;
        Ok(Vec::from_iter(result.into_row()))
    }

    fn has_details(&self) -> bool {
        self.0.has_details()
    }

    fn emits_at_timers(&self) -> bool {
        false
    }

    fn uses_processing_time(&self) -> bool {
        false
    }
}
