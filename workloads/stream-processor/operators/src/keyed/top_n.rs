//! Top-N, continuous or per window.

use quorate_stream_sql::{Row, TopN, Value, WindowColumns};

use super::KeyedOperator;
use super::ranking::{Ranking, RankingConfig, TopChange};
use super::window::{attached_window, window_id};
use crate::change::{Change, ChangeKind};
use crate::codec::{decode_row, decode_stored_row, encode_sort_keys, row_bytes};
use crate::store::{Result, Space, Store};

pub(super) struct TopRows {
    pub plan: TopN,
    pub retractable: bool,
}

impl TopRows {
    fn apply(
        &self,
        ranking: &mut Ranking,
        change: &Change,
        owner: &[u8],
        store: &mut Store<'_>,
    ) -> Result<TopChange> {
        let config = RankingConfig {
            owner,
            limit: self.plan.limit,
            retractable: self.retractable,
            newest_first: self.plan.newest_first,
        };
        let item = row_bytes(&change.row);
        if change.kind.is_retraction() {
            return ranking.remove(&item, config, store);
        }
        let mut sort_key = Vec::with_capacity(32);
        encode_sort_keys(&change.row, &self.plan.order, &mut sort_key);
        ranking.insert(sort_key, &item, config, store)
    }

    fn row(&self, index: usize, mut item: &[u8]) -> Result<Row> {
        let mut row = decode_row(&mut item)?;
        row.extend(self.plan.emit_rank.then_some(Value::Int(index as i64 + 1)));
        Ok(row)
    }

    fn rows(&self, stored: Option<Vec<u8>>) -> Result<Vec<Row>> {
        let ranking = Ranking::decode_or_empty(stored)?;
        ranking
            .top()?
            .iter()
            .enumerate()
            .map(|(index, item)| self.row(index, item))
            .collect()
    }

    /// Emits an update for each rank whose row differs.
    fn emit_ranks(&self, old: &[&[u8]], new: &[&[u8]], store: &mut Store<'_>) -> Result {
        for index in
            (0..old.len().max(new.len())).filter(|index| old.get(*index) != new.get(*index))
        {
            let row = |top: &[&[u8]]| top.get(index).map(|item| self.row(index, item)).transpose();
            store.output.replace(row(old)?, row(new)?);
        }
        store.spend(0);
        Ok(())
    }

    fn add_to_window(
        &self,
        columns: WindowColumns,
        key: &[u8],
        change: &Change,
        store: &mut Store<'_>,
    ) -> Result {
        let Some(bounds) = attached_window(0, &change.row, columns, store) else {
            return Ok(());
        };
        let id = window_id(key, bounds);
        let stored = store.get(Space::Panes, &id)?;
        if stored.is_none() {
            store.set_timer(bounds.last(), &id);
        }
        let mut ranking = Ranking::decode_or_empty(stored)?;
        if let TopChange::Changed(_) = self.apply(&mut ranking, change, &id, store)? {
            let mut stored = Vec::new();
            ranking.encode(&mut stored);
            store.put(Space::Panes, &id, &stored);
        }
        Ok(())
    }
}

impl KeyedOperator for TopRows {
    fn process(&self, _: usize, key: &[u8], change: Change, store: &mut Store<'_>) -> Result {
        if let Some(columns) = self.plan.window {
            return self.add_to_window(columns, key, &change, store);
        }
        // One row can change every rank.
        let cursor = store.take_cursor();
        if self.plan.emit_rank && store.is_spent() {
            return store.pause_row(0, &change, cursor);
        }
        let mut ranking = Ranking::decode_or_empty(store.record(0, key)?)?;
        let old = self.plan.emit_rank.then(|| ranking.clone());
        match (self.apply(&mut ranking, &change, key, store)?, old) {
            (TopChange::Unchanged, _) if !self.retractable => return Ok(()),
            (TopChange::Unchanged, _) => {}
            (TopChange::Changed(_), Some(old)) => {
                self.emit_ranks(&old.top()?, &ranking.top()?, store)?
            }
            (TopChange::Changed(other), None) => {
                let (row, other) = (Some(change.row), decode_stored_row(other)?);
                let (left, entered) = if change.kind.is_retraction() {
                    (row, other)
                } else {
                    (other, row)
                };
                // The rows can have different keys in a sink, so this is not an update.
                store.output.replace(left, None);
                store.output.replace(None, entered);
            }
        }
        ranking.save(key, store);
        Ok(())
    }

    fn fire(&self, _: i64, id: &[u8], store: &mut Store<'_>) -> Result {
        for row in self.rows(Some(store.take(Space::Panes, id)?))? {
            store.output.emit(ChangeKind::Insert, row);
        }
        Ok(())
    }

    fn emits_at_timers(&self) -> bool {
        self.plan.window.is_some()
    }

    fn lookup(&self, key: &[u8], limit: usize, store: &mut Store<'_>) -> Result<Vec<Row>> {
        let mut rows = self.rows(store.record(0, key)?)?;
        for (_, stored) in store.scan(Space::Panes, key, key, limit)? {
            rows.extend(self.rows(Some(stored))?);
        }
        Ok(rows)
    }

    fn has_details(&self) -> bool {
        self.retractable
    }

    fn uses_processing_time(&self) -> bool {
        false
    }
}
