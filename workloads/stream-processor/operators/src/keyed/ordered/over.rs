//! `OVER` aggregates in time order, which emit each row once.

use quorate_stream_sql::{Frame, Row, Value};

use super::frame::{FrameAggregates, FrameState, is_bounded};
use super::time_order::{Consumer, Retention, set_timeout};
use crate::change::ChangeKind;
use crate::store::{Result, Store};

pub(super) struct Over {
    frames: FrameAggregates,
    /// How long an interval's frame outlives its last row. Each such frame has one timer.
    timeout_ms: Option<i64>,
}

impl Over {
    pub fn new(frames: FrameAggregates) -> Self {
        // As in Flink, the margin serves rows that arrive behind the watermark.
        let timeout_ms = match frames.frame {
            Frame::Range(Some(length)) => Some(length + length / 2 + 1),
            _ => None,
        };
        Self { frames, timeout_ms }
    }

    fn retention(&self) -> Retention {
        self.timeout_ms
            .map_or(Retention::Ttl, |_| Retention::Timeout)
    }

    fn load(&self, key: &[u8], store: &mut Store<'_>) -> Result<FrameState> {
        self.frames
            .decode_or_empty(self.retention().load(key, store)?)
    }

    fn push(
        &self,
        key: &[u8],
        time: i64,
        row: &[Value],
        store: &mut Store<'_>,
    ) -> Result<FrameState> {
        let mut state = self.load(key, store)?;
        if let Some(timeout) = self.timeout_ms.filter(|_| state.is_empty()) {
            set_timeout(key, time + timeout, store);
        }
        self.frames.push(&mut state, time, row, key, store)?;
        self.retention().save(key, &state.to_bytes(), store);
        Ok(state)
    }
}

impl Consumer for Over {
    fn accepts_delayed(&self, key: &[u8], time: i64, store: &mut Store<'_>) -> Result<bool> {
        // Flink compares with the key's last row only in a bounded frame.
        Ok(is_bounded(self.frames.frame) && time > self.load(key, store)?.time)
    }

    fn needs_peers(&self) -> bool {
        self.frames.has_peers()
    }

    fn add_peer(&self, key: &[u8], time: i64, row: &[Value], store: &mut Store<'_>) -> Result {
        self.push(key, time, row, store).map(drop)
    }

    fn consume(&self, key: &[u8], time: i64, row: Row, store: &mut Store<'_>) -> Result {
        let state = if self.needs_peers() {
            self.load(key, store)?
        } else {
            self.push(key, time, &row, store)?
        };
        if let Some(row) = self
            .frames
            .append_results(row, &state)
            .or_reject(store.output)
        {
            store.output.emit(ChangeKind::Insert, row);
        }
        Ok(())
    }

    fn time_out(&self, key: &[u8], time: i64, store: &mut Store<'_>) -> Result {
        let due =
            self.load(key, store)?.time + self.timeout_ms.expect("only an interval has timers");
        if due > time {
            set_timeout(key, due, store);
            return Ok(());
        }
        let mut cursor = store.take_cursor();
        if store.drain_details(key, (0, &mut cursor))? {
            self.retention().save(key, &[], store);
        } else {
            store.pause(cursor);
        }
        Ok(())
    }

    fn has_details(&self) -> bool {
        self.frames.has_details()
    }
}
