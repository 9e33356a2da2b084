//! The layout of a node's state: records, details, timers and their expiry.
//!
//! The first byte of a state key is its [`Space`]. The rest is called the ID, and starts with the
//! encoded key of the row, except in `Meta`, `Timers`, `Backlog`, `Results` and the lists of an
//! interval join.

mod backlog;
pub(crate) mod gaps;
mod results;

use quorate_stream_sql::time::Zone;
use quorate_stream_sql::{Row, Time, Value};

pub(crate) use self::backlog::row_size;
use crate::change::{Output, Rejection};
use crate::codec::{decode_int, encode_int, with_ints};
use crate::state::{Entry, State, StateError};
pub(crate) use crate::timers::Cursor;
use crate::timers::Timers;

pub(crate) type Result<T = ()> = std::result::Result<T, StateError>;

/// Entries per scan.
const PAGE: usize = 256;
/// Timers per scan. Every key group may hold this many in memory.
const TIMER_PAGE: usize = 64;
const SEQUENCES_PER_RESERVATION: i64 = 1024;
const MIN_SWEEP_INTERVAL_MS: i64 = 1000;
const MAX_SWEEP_INTERVAL_MS: i64 = 3_600_000;

// The IDs in `Space::Meta`.
const FIRED: &[u8] = b"f";
const SEQUENCE: &[u8] = b"s";
const BACKLOG: &[u8] = b"b";
const CURSOR: &[u8] = b"c";
const GAPS: &[u8] = b"g";
const CLOSED: &[u8] = b"e";
const LATEST: [&[u8]; 2] = [b"l", b"r"];

#[derive(Clone, Copy)]
pub(crate) enum Space {
    Meta = 0,
    /// A time, then the ID that the operator gets back.
    Timers = 1,
    /// Values that start with the time of their last write, and expire by the first input's TTL.
    Records = 2,
    /// The same for the second input.
    RightRecords = 3,
    /// Collections of any size. Their IDs extend the ID of the record or pane that owns them.
    Details = 4,
    /// Partial results of windows, which timers delete.
    Panes = 5,
    /// Rows that wait for a timer.
    Buffer = 6,
    /// Rows that wait behind paused work, numbered in their order of arrival.
    Backlog = 7,
    /// Output of all key groups that waits to be merged, by time and order of arrival.
    Results = 8,
    /// The arguments of distinct aggregates, by pane and call. The entries have no content.
    DistinctValues = 9,
}

impl Space {
    pub fn records(input: usize) -> Self {
        [Self::Records, Self::RightRecords][input]
    }

    fn key(self, id: &[u8]) -> Vec<u8> {
        [&[self as u8], id].concat()
    }

    /// Passes [`Self::key`] to `access`, without allocating a short one.
    fn with_key<T>(self, id: &[u8], access: impl FnOnce(&[u8]) -> T) -> T {
        let mut buffer = [self as u8; 64];
        let Some(key) = buffer.get_mut(..=id.len()) else {
            return access(&self.key(id));
        };
        key[1..].copy_from_slice(id);
        access(key)
    }
}

/// The time and the state in which a keyed operator runs.
pub struct Context<'a> {
    /// The state of this node in the row's key group.
    pub state: &'a mut dyn State,
    /// The cache that belongs to `state`.
    pub timers: &'a mut Timers,
    /// The smallest input watermark: `i64::MIN` before the first, and `i64::MAX` after the last row.
    pub watermark: i64,
    /// Milliseconds since the Unix epoch.
    pub now: i64,
    /// No later timer fires, and no row is late because of a later watermark. The caller raises it
    /// step by step, so that the timers of all key groups fire in time order.
    pub horizon: i64,
    /// How many more bytes timers and joins may read and emit.
    pub budget: &'a mut usize,
    /// Receives the results.
    pub output: &'a mut Output,
}

/// How an operator uses its state.
#[derive(Default)]
pub(crate) struct StoreConfig {
    /// The TTL of each input's records, in milliseconds.
    pub ttl: [Option<i64>; 2],
    /// Whether an expired record can own details.
    pub has_details: bool,
    pub processing_time: bool,
    /// If present, the operator sees local times. Its timers are stored under the instants at
    /// which they are due. Several local times can share one, so IDs start with the local time.
    pub zone: Option<Zone>,
}

/// An operator's access to its [`Context`].
pub(crate) struct Store<'a> {
    state: &'a mut dyn State,
    timers: &'a mut Timers,
    config: &'a StoreConfig,
    pub watermark: i64,
    pub now: i64,
    horizon: i64,
    budget: &'a mut usize,
    pub output: &'a mut Output,
    /// Number of changes in `output` that the budget has paid for.
    charged: usize,
}

impl<'a> Store<'a> {
    pub fn open(context: &'a mut Context<'_>, config: &'a StoreConfig) -> Result<Self> {
        let mut store = Self {
            state: context.state,
            timers: context.timers,
            config,
            watermark: context.watermark,
            now: context.now,
            horizon: context.horizon,
            budget: context.budget,
            charged: context.output.changes.len(),
            output: context.output,
        };
        if !store.timers.loaded {
            let sequence = store.get_int(Space::Meta, SEQUENCE)?.unwrap_or(0);
            store.timers.sequences = sequence..sequence;
            store.timers.fired = store.get_int(Space::Meta, FIRED)?.unwrap_or(i64::MIN);
            store.timers.processing_time = config.processing_time;
            store.find_first_timer(&Space::Timers.key(&[]))?;
            store.schedule_sweep();
            store.load_backlog()?;
            store.find_first_result()?;
            store.timers.loaded = true;
        }
        Ok(store)
    }

    pub fn get(&mut self, space: Space, id: &[u8]) -> Result<Option<Vec<u8>>> {
        let mut value = Vec::new();
        let exists = space.with_key(id, |key| self.state.get(key, &mut value))?;
        Ok(exists.then_some(value))
    }

    pub fn get_int(&mut self, space: Space, id: &[u8]) -> Result<Option<i64>> {
        self.get(space, id)?
            .map(|value| decode_int(&mut &value[..]))
            .transpose()
    }

    pub fn put(&mut self, space: Space, id: &[u8], value: &[u8]) {
        space.with_key(id, |key| self.state.put(key, value));
    }

    pub fn put_int(&mut self, space: Space, id: &[u8], value: i64) {
        self.put(space, id, &with_ints(&[], &[value]));
    }

    pub fn delete(&mut self, space: Space, id: &[u8]) {
        space.with_key(id, |key| self.state.delete(key));
    }

    /// Reads and deletes an entry that a timer or an index refers to.
    pub fn take(&mut self, space: Space, id: &[u8]) -> Result<Vec<u8>> {
        let value = self.get(space, id)?.ok_or_else(missing_entry)?;
        self.delete(space, id);
        Ok(value)
    }

    /// The first entries from the ID `first` up to the last ID that starts with `last`.
    pub fn scan(
        &mut self,
        space: Space,
        first: &[u8],
        last: &[u8],
        limit: usize,
    ) -> Result<Vec<Entry>> {
        let (from, to) = (space.key(first), [&[space as u8], last, &[0xFF]].concat());
        if from >= to {
            return Ok(Vec::new());
        }
        let mut entries = self.state.scan(&from, &to, limit)?;
        for (key, _) in &mut entries {
            key.remove(0);
        }
        Ok(entries)
    }

    /// Visits a range like that of [`Self::scan`], holding one page in memory.
    pub fn for_each(
        &mut self,
        space: Space,
        first: &[u8],
        last: &[u8],
        mut visit: impl FnMut(&mut Self, &[u8], &[u8]) -> Result,
    ) -> Result {
        let mut page = self.scan(space, first, last, PAGE)?;
        loop {
            for (id, value) in &page {
                visit(self, id, value)?;
            }
            let Some((id, _)) = page.get(PAGE - 1) else {
                return Ok(());
            };
            page = self.scan(space, &[id, &[0][..]].concat(), last, PAGE)?;
        }
    }

    pub fn delete_details(&mut self, owner: &[u8]) -> Result {
        self.for_each(Space::Details, owner, owner, |store, id, _| {
            store.delete(Space::Details, id);
            Ok(())
        })
    }

    /// A number above all earlier ones of this state, which records arrival order.
    pub fn next_sequence(&mut self) -> i64 {
        if self.timers.sequences.is_empty() {
            self.timers.sequences.end += SEQUENCES_PER_RESERVATION;
            self.put_int(Space::Meta, SEQUENCE, self.timers.sequences.end);
        }
        self.timers.sequences.next().expect("numbers are reserved")
    }

    /// The largest time that [`Self::raise_latest`] has recorded for an input.
    pub fn latest(&mut self, input: usize) -> Result<i64> {
        if let Some(latest) = self.timers.latest[input] {
            return Ok(latest);
        }
        let stored = self.get_int(Space::Meta, LATEST[input])?;
        Ok(*self.timers.latest[input].insert(stored.unwrap_or(i64::MIN)))
    }

    pub fn raise_latest(&mut self, input: usize, time: i64) -> Result {
        if time > self.latest(input)? {
            self.timers.latest[input] = Some(time);
            self.put_int(Space::Meta, LATEST[input], time);
        }
        Ok(())
    }

    /// The content of a record, unless it has expired.
    pub fn record(&mut self, input: usize, id: &[u8]) -> Result<Option<Vec<u8>>> {
        let Some(mut value) = self.get(Space::records(input), id)? else {
            return Ok(None);
        };
        let mut content = &value[..];
        if self.is_expired(input, decode_int(&mut content)?) {
            self.expire(input, id)?;
            return Ok(None);
        }
        value.drain(..value.len() - content.len());
        Ok(Some(value))
    }

    /// Writes a record and restarts its TTL.
    pub fn put_record(&mut self, input: usize, id: &[u8], encode: impl FnOnce(&mut Vec<u8>)) {
        let mut value = Vec::with_capacity(128);
        encode_int(self.now, &mut value);
        encode(&mut value);
        self.put(Space::records(input), id, &value);
    }

    pub fn has_ttl(&self, input: usize) -> bool {
        self.config.ttl[input].is_some()
    }

    /// Emits an update of a key's row. With a TTL it does so even if the row is unchanged, which
    /// keeps the row from expiring downstream.
    pub fn emit_update(&mut self, old: Option<Row>, new: Option<Row>) {
        if self.has_ttl(0) || old != new {
            self.output.replace(old, new);
        }
    }

    pub fn is_expired(&self, input: usize, written: i64) -> bool {
        self.config.ttl[input].is_some_and(|ttl| written.saturating_add(ttl) <= self.now)
    }

    fn expire(&mut self, input: usize, id: &[u8]) -> Result {
        self.delete(Space::records(input), id);
        if self.config.has_details {
            self.delete_details(id)?;
        }
        Ok(())
    }

    /// Sweeps start at multiples of their interval, so that restarts do not postpone them.
    fn schedule_sweep(&mut self) {
        self.timers.sweep = self.config.ttl.iter().flatten().min().map(|ttl| {
            let interval = (ttl / 2).clamp(MIN_SWEEP_INTERVAL_MS, MAX_SWEEP_INTERVAL_MS);
            (
                (self.now / interval + 1) * interval,
                Space::Records.key(&[]),
            )
        });
    }

    /// Deletes the expired records of one page, if a sweep is due.
    pub fn sweep(&mut self) -> Result {
        let Some((_, from)) = self.timers.sweep.take_if(|(time, _)| *time <= self.now) else {
            return Ok(());
        };
        let mut page = self.state.scan(&from, &[Space::Details as u8], PAGE + 1)?;
        if page.len() > PAGE {
            // Rows are processed between two pages.
            self.timers.sweep = page.pop().map(|(key, _)| (self.now + 1, key));
        } else {
            self.schedule_sweep();
        }
        for (key, value) in page {
            self.spend(key.len() + value.len());
            let input = usize::from(key[0] - Space::Records as u8);
            if self.is_expired(input, decode_int(&mut &value[..])?) {
                self.expire(input, &key[1..])?;
            }
        }
        Ok(())
    }

    /// The time up to which timers have fired when a row is processed.
    pub fn progress(&self) -> i64 {
        let instant = self.due_until();
        self.zone()
            .map_or(instant, |zone| zone.local_watermark_ms(instant))
    }

    pub fn zone(&self) -> Option<&'a Zone> {
        self.config.zone.as_ref()
    }

    fn due_until(&self) -> i64 {
        self.timers.progress(self.watermark, self.now, self.horizon)
    }

    /// The time of the last timer that has fired.
    pub fn fired(&self) -> i64 {
        self.timers.fired
    }

    /// Lowers the time of the last fired timer, and returns the former one.
    fn rewind(&mut self, fired: i64) -> i64 {
        assert!(fired <= self.timers.fired, "a gap starts at a fired timer");
        self.put_int(Space::Meta, FIRED, fired);
        std::mem::replace(&mut self.timers.fired, fired)
    }

    /// The time of a row in milliseconds. Rejects the row if it has none.
    pub fn time_of(&mut self, input: usize, row: &[Value], time: Time) -> Option<i64> {
        let now = self.now.max(self.timers.fired + 1);
        let now = self
            .zone()
            .filter(|_| time == Time::Processing)
            .map_or(now, |zone| zone.local_ms(now));
        time_of(input, row, time, now, self.output)
    }

    pub fn reject_late(&mut self, input: usize, row: Row) -> Result {
        self.output.reject(input, row, Rejection::Late);
        Ok(())
    }

    /// Sets a timer, unless it exists. A timer that fires may only set later ones.
    pub fn set_timer(&mut self, time: i64, id: &[u8]) {
        let mut key = Vec::with_capacity(10 + id.len());
        key.push(Space::Timers as u8);
        let instant = self.zone().map_or(time, |zone| zone.last_instant_ms(time));
        encode_int(instant, &mut key);
        if self.zone().is_some() {
            encode_int(time, &mut key);
        }
        key.extend_from_slice(id);
        self.state.put(&key, &[]);
        if self.timers.upcoming.last().is_some_and(|last| key < *last) {
            self.timers.upcoming.insert(key.clone());
        }
        if self
            .timers
            .first
            .as_ref()
            .is_none_or(|(_, first)| key < *first)
        {
            self.timers.first = Some((instant, key));
        }
    }

    pub fn has_due_timer(&self) -> bool {
        let first = self.timers.first.as_ref();
        first.is_some_and(|(time, _)| *time <= self.due_until())
    }

    /// Fires some of the timers that have the earliest time, ordered by ID, and returns that time.
    /// It must be due.
    pub fn fire_timers(&mut self, fire: &dyn Fn(i64, &[u8], &mut Self) -> Result) -> Result<i64> {
        let (time, mut last) = self.timers.first.take().expect("a timer is due");
        if self.timers.upcoming.is_empty() {
            let limit = self.timers.progress(self.watermark, self.now, i64::MAX);
            let to = with_ints(&[Space::Timers as u8], &[limit.saturating_add(1)]);
            let due = self.state.scan(&last, &to, TIMER_PAGE)?;
            self.timers.upcoming = due.into_iter().map(|(key, _)| key).collect();
        }
        let prefix = with_ints(&[Space::Timers as u8], &[time]);
        gaps::record_gap(self.timers.fired, time, self)?;
        self.timers.fired = self.timers.fired.max(time);
        while (self.timers.upcoming.first()).is_some_and(|key| key.starts_with(&prefix)) {
            last = self.timers.upcoming.pop_first().expect("it was just seen");
            self.state.delete(&last);
            let mut id = &last[prefix.len()..];
            let time = if self.zone().is_some() {
                decode_int(&mut id)?
            } else {
                time
            };
            fire(time, id, self)?;
            self.spend(id.len());
            if self.is_paused() {
                self.set_timer(time, id);
            }
            if self.is_paused() || self.is_spent() {
                break;
            }
        }
        self.put_int(Space::Meta, FIRED, self.timers.fired);
        match self.timers.upcoming.first() {
            Some(key) => self.timers.first = Some(with_time(key.clone())?),
            None => self.find_first_timer(&last)?,
        }
        Ok(time)
    }

    fn find_first_timer(&mut self, from: &[u8]) -> Result {
        let first = self.state.scan(from, &[Space::Timers as u8 + 1], 1)?.pop();
        self.timers.first = first.map(|(key, _)| with_time(key)).transpose()?;
        Ok(())
    }
}

/// A state key whose ID starts with a time, and that time.
fn with_time(key: Vec<u8>) -> Result<(i64, Vec<u8>)> {
    Ok((decode_int(&mut &key[1..])?, key))
}

/// Runs `read` on a state outside of row processing: no timer is due and nothing expires.
pub(crate) fn inspect(
    state: &mut dyn State,
    zone: Option<Zone>,
    read: impl FnOnce(&mut Store<'_>) -> Result<Vec<Row>>,
) -> Result<Vec<Row>> {
    let mut budget = usize::MAX;
    let mut context = Context {
        state,
        timers: &mut Timers::default(),
        watermark: i64::MIN,
        now: 0,
        horizon: i64::MAX,
        budget: &mut budget,
        output: &mut Output::default(),
    };
    read(&mut Store::open(
        &mut context,
        &StoreConfig {
            zone,
            ..StoreConfig::default()
        },
    )?)
}

/// The time of a row in milliseconds. Rejects the row if it has none.
pub(crate) fn time_of(
    input: usize,
    row: &[Value],
    time: Time,
    now: i64,
    output: &mut Output,
) -> Option<i64> {
    let Time::Event(column) = time else {
        return Some(now);
    };
    let millis = row[column].as_millis();
    if millis.is_none() {
        let message = "the event time is NULL; filter such rows or give them a time with COALESCE";
        output.reject(input, row.to_vec(), Rejection::Failed(message.to_owned()));
    }
    millis
}

pub(crate) fn missing_entry() -> StateError {
    StateError("an entry that another one refers to is missing".to_owned())
}
