//! The executable form of a plan node.

use quorate_stream_sql::{DataType, Field, Node, Operation, Plan, Row, RowOrder, Value};
use siphasher::sip::SipHasher13;

use crate::change::{Change, ChangeKind, Output};
use crate::codec::encode_value;
use crate::deletion_time;
use crate::keyed::{self, KeyedOperator};
use crate::lookup_state::LookupState;
use crate::reopening;
use crate::scalar::{Clock, condition};
use crate::state::{State, StateError};
use crate::stateless;
use crate::store::{Context, Store, StoreConfig, gaps, inspect, row_size};
use crate::timers::timer_limit;

/// Runs one node. It holds no state, so one instance serves all key groups of a worker.
pub struct Operator {
    node: Node,
    keyed: Option<Box<dyn KeyedOperator>>,
    config: StoreConfig,
    /// The number of columns of each input.
    input_columns: Vec<usize>,
    key_types: Vec<DataType>,
    lookup_columns: Vec<Field>,
    watermark: i64,
}

impl Operator {
    /// Prepares the node at `index`. `state_ttl_ms` applies to inputs for which the script sets none.
    pub fn new(plan: &Plan, index: usize, state_ttl_ms: Option<i64>) -> Self {
        let node = &plan.nodes[index];
        let inputs: Vec<_> = node
            .inputs
            .iter()
            .map(|input| &plan.nodes[input.node])
            .collect();
        let keyed = node.is_stateful().then(|| keyed::build(node, &inputs));
        let mut config = StoreConfig {
            zone: node.window_zone.clone(),
            ..StoreConfig::default()
        };
        if let Some(keyed) = &keyed {
            config.has_details = keyed.has_details();
            config.processing_time = keyed.uses_processing_time();
            for (ttl, input) in config.ttl.iter_mut().zip(&node.inputs) {
                *ttl = input.state_ttl_ms.or(state_ttl_ms).filter(|ttl| *ttl > 0);
            }
        }
        let key = node
            .inputs
            .iter()
            .take(1)
            .flat_map(|input| input.key.iter().flatten());
        Self {
            node: node.clone(),
            keyed,
            config,
            input_columns: inputs.iter().map(|input| input.columns.len()).collect(),
            key_types: key
                .map(|column| inputs[0].columns[*column].data_type.clone())
                .collect(),
            lookup_columns: match node.operation {
                Operation::Join(_) => [&inputs[0].columns[..], &inputs[1].columns].concat(),
                Operation::Over(RowOrder { time: Some(_), .. }, ..) | Operation::Match(..) => {
                    inputs[0].columns.clone()
                }
                _ => node.columns.clone(),
            },
            watermark: i64::MIN,
        }
    }

    /// Whether rows go to [`Self::process`] instead of [`Self::transform`].
    pub fn is_keyed(&self) -> bool {
        self.keyed.is_some()
    }

    /// Sets the value of `CURRENT_WATERMARK` for [`Self::transform`].
    pub fn set_watermark(&mut self, watermark: i64) {
        self.watermark = watermark;
    }

    /// Removes the deletion times that this node must not see. It is due before rows are shuffled.
    pub fn prepare_input(&self, input: usize, changes: &mut [Change]) {
        if !deletion_time::is_accepted(&self.node.operation, input) {
            for change in changes {
                change.take_deletion_time(self.input_columns[input]);
            }
        }
    }

    /// Lets timers fire again from `after` on, as far as none has fired there. The rows of windows
    /// that were emitted stay late. `context` must have the lowered watermark.
    pub fn lower_watermark(&self, after: i64, context: &mut Context<'_>) -> Result<(), StateError> {
        if self.config.processing_time {
            return Ok(());
        }
        let store = &mut Store::open(context, &self.config)?;
        gaps::lower(after, store)
    }

    /// False if a cheap test shows that the node's filter drops the row.
    pub fn may_accept(&self, row: &[Value]) -> bool {
        let Operation::Calc(calc) = &self.node.operation else {
            return true;
        };
        calc.filter.as_ref().and_then(|it| condition(it, row)) != Some(false)
    }

    /// Applies a stateless node to a row. Sources and sinks forward it.
    pub fn transform(&self, mut change: Change, now: i64, output: &mut Output) {
        assert!(!self.is_keyed(), "{} needs state", self.node.id);
        let clock = Clock {
            now: self
                .config
                .zone
                .as_ref()
                .map_or(now, |zone| zone.local_ms(now)),
            watermark: self.watermark,
        };
        let deletion_time = change.take_deletion_time(self.input_columns[0]);
        let emitted = output.changes.len();
        stateless::transform(&self.node.operation, change, clock, output);
        if let (Some(time), Some(change)) = (deletion_time, output.changes.get_mut(emitted)) {
            change.set_deletion_time(time);
        }
    }

    /// The key group of a row of a keyed input.
    pub fn key_group(&self, input: usize, row: &[Value], groups: u32) -> u32 {
        hash_to_group(&self.key(input, row), groups)
    }

    /// Applies a keyed node to a row, after any timers that are still due. Some or all of that
    /// can be left to [`Self::advance`].
    pub fn process(
        &self,
        input: usize,
        change: Change,
        context: &mut Context<'_>,
    ) -> Result<(), StateError> {
        let store = &mut Store::open(context, &self.config)?;
        if store.has_backlog() || store.has_due_timer() {
            store.push_backlog(input, &change);
            return Ok(());
        }
        self.apply(input, change, store)
    }

    fn apply(&self, input: usize, change: Change, store: &mut Store<'_>) -> Result<(), StateError> {
        if reopening::has_emitted_window(&self.node.operation, input, &change.row, store)? {
            return store.reject_late(input, change.row);
        }
        // A pause between the halves of an update would give an upsert sink a tombstone.
        if change.kind == ChangeKind::UpdateAfter {
            store.allow_one_entry();
        }
        self.keyed()
            .process(input, &self.key(input, &change.row), change, store)
    }

    /// Continues with the backlog, fires due timers of one time, or deletes a page of expired
    /// records. Returns the time of the timers that fired. The output watermark must stay below
    /// [`Timers::next_due`](crate::Timers::next_due).
    pub fn advance(&self, context: &mut Context<'_>) -> Result<Option<i64>, StateError> {
        let store = &mut Store::open(context, &self.config)?;
        if store.has_backlog() {
            self.process_backlog(store)
        } else if store.has_due_timer() {
            self.fire_timers(store).map(Some)
        } else {
            store.sweep().map(|()| None)
        }
    }

    fn process_backlog(&self, store: &mut Store<'_>) -> Result<Option<i64>, StateError> {
        while let Some((input, change)) = store.peek_backlog()? {
            if store.has_due_timer() {
                return self.fire_timers(store).map(Some);
            }
            let kind = change.kind;
            let size = row_size(&change.row);
            self.apply(input, change, store)?;
            if store.is_paused() {
                break;
            }
            store.pop_backlog();
            store.spend(size);
            if store.is_spent() && kind != ChangeKind::UpdateBefore {
                break;
            }
        }
        Ok(None)
    }

    /// The time up to which timers are due, and so the highest [`Context::horizon`].
    pub fn timer_limit(&self, watermark: i64, now: i64) -> i64 {
        timer_limit(self.config.processing_time, watermark, now)
    }

    /// Whether event-time timers emit the node's rows, each at the time of its row. The output of
    /// several workers can then be merged in time order.
    pub fn emits_in_time_order(&self) -> bool {
        !self.node.updating
            && !self.config.processing_time
            && self.keyed.as_ref().is_some_and(|it| it.emits_at_timers())
    }

    /// Whether its output is append-only, and follows its input without waiting for a timer.
    pub fn emits_on_arrival(&self) -> bool {
        !self.node.updating && self.keyed.as_ref().is_none_or(|it| !it.emits_at_timers())
    }

    /// Stores encoded output changes that belong to this time, for [`Self::release`].
    pub fn hold(
        &self,
        time: i64,
        changes: &[u8],
        context: &mut Context<'_>,
    ) -> Result<(), StateError> {
        Store::open(context, &self.config)?.hold_results(time, changes);
        Ok(())
    }

    /// Emits the stored output up to this time, in time order and within the budget.
    pub fn release(&self, until: i64, context: &mut Context<'_>) -> Result<(), StateError> {
        let emitted = context.output.changes.len();
        Store::open(context, &self.config)?.release_results(until)?;
        if let Operation::WindowAggregate(_, calls) = &self.node.operation {
            let first_call = self.key_types.len();
            for Change { row, .. } in &mut context.output.changes[emitted..] {
                // The window closed before an edit added the last calls.
                let missing = self.node.columns.len() - row.len();
                let end = first_call + calls.len() - missing;
                row.splice(end..end, std::iter::repeat_n(Value::Null, missing));
            }
        }
        Ok(())
    }

    /// The output watermark, given the smallest input watermark.
    pub fn output_watermark(&self, watermark: i64) -> i64 {
        if watermark == i64::MAX {
            return watermark;
        }
        watermark.saturating_sub(self.node.watermark_delay_ms())
    }

    /// The types of the key's columns.
    pub fn key_types(&self) -> &[DataType] {
        &self.key_types
    }

    /// The columns of the rows that [`Self::lookup`] returns.
    pub fn lookup_columns(&self) -> &[Field] {
        &self.lookup_columns
    }

    /// Up to `limit` current rows of a key: its result, the results of its open windows so far, or
    /// the rows that a join keeps, with nulls for the other input. For an operator in time order,
    /// the rows that wait for the watermark. `None` if the key has too much state to read.
    pub fn lookup(
        &self,
        key: &[Value],
        state: &mut dyn State,
        limit: usize,
    ) -> Result<Option<Vec<Row>>, StateError> {
        assert_eq!(key.len(), self.key_types.len(), "one value per key column");
        let key = encode_key(key.iter());
        let mut state = LookupState::new(state);
        let rows = inspect(&mut state, self.config.zone.clone(), |store| {
            self.keyed().lookup(&key, limit, store)
        });
        if state.exceeds_limit() {
            return Ok(None);
        }
        Ok(Some(rows?.into_iter().take(limit).collect()))
    }

    fn fire_timers(&self, store: &mut Store<'_>) -> Result<i64, StateError> {
        store.fire_timers(&|time, id, store| self.keyed().fire(time, id, store))
    }

    fn keyed(&self) -> &dyn KeyedOperator {
        self.keyed.as_deref().expect("the node is keyed")
    }

    fn key(&self, input: usize, row: &[Value]) -> Vec<u8> {
        let columns = self.node.inputs[input]
            .key
            .as_ref()
            .expect("the input is keyed");
        encode_key(columns.iter().map(|column| &row[*column]))
    }
}

/// The key group of a key. Checkpoints depend on this function, so it cannot change.
pub fn key_group_of(key: &[Value], groups: u32) -> u32 {
    hash_to_group(&encode_key(key.iter()), groups)
}

fn encode_key<'a>(values: impl Iterator<Item = &'a Value>) -> Vec<u8> {
    let mut key = Vec::with_capacity(64);
    values.for_each(|value| encode_value(value, &mut key));
    key
}

fn hash_to_group(key: &[u8], groups: u32) -> u32 {
    SipHasher13::new().hash(key) as u32 % groups
}
