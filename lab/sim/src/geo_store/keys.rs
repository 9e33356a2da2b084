//! The keys that clients use: how an update of the checker's model becomes a request, and how a value becomes tags.

use std::collections::BTreeMap;

use bytes::Bytes;
use fastrand::Rng;
use quorate_check::geo_store::{CounterAmounts, Field, MAX_INCREMENTS, Tag, Tags, Update};
use quorate_geo_store_core::api::{Command, Context, DataType, Item, Operation, Step, Value};

use DataType::*;

/// The types that hold values themselves.
const LEAF_TYPES: [DataType; 10] = [
    GCounter,
    PnCounter,
    LwwRegister,
    MaxRegister,
    MinRegister,
    MvRegister,
    GSet,
    TwoPhaseSet,
    OrSet,
    JsonRegister,
];
/// The keys that are outside the history. Clients write any type to them, so only their convergence is checked.
pub const UNTYPED_KEYS: [&str; 2] = ["any-0", "{any-0}-1"];
/// The set of [`draw_bulk`].
pub const BULK_KEY: &str = "{bulk}large";

/// A key whose operations are in the history.
pub struct Key {
    pub name: Bytes,
    /// The increments whose retry may have counted too.
    pub may_repeat: Tags,
    /// The path and type of each field. The fields of a JSON register share their path.
    fields: Vec<(Vec<Bytes>, DataType)>,
    has_removals: bool,
    /// It is a map of counters that is often deleted as a whole.
    is_counter_map: bool,
    has_expiry: bool,
    /// The tags that are not yet written, in random order.
    unused: Vec<Tag>,
    written: Vec<(Field, Tag)>,
    /// The siblings that any client last read from each MV register.
    siblings: BTreeMap<Vec<Bytes>, (Context, Tags)>,
}

impl Key {
    /// Draws a key's type and the operations that it allows.
    pub fn draw(number: usize, favours_counter_maps: bool, rng: &mut Rng) -> Self {
        let mut fields = Vec::new();
        let is_counter_map = favours_counter_maps && rng.bool();
        if is_counter_map {
            fields.push((vec![text(0)], PnCounter));
            fields.push((vec![text(1), text("nested")], GCounter));
        } else if rng.u8(..4) == 0 {
            for field in 0..3 {
                let mut path = vec![text(field)];
                path.extend(rng.bool().then(|| text("nested")));
                fields.push((path, LEAF_TYPES[rng.usize(..LEAF_TYPES.len())]));
            }
        } else {
            let any = LEAF_TYPES[rng.usize(..LEAF_TYPES.len())];
            let data_type = [any, any, PnCounter, OrSet][rng.usize(..4)];
            fields = vec![(Vec::new(), data_type); if data_type == JsonRegister { 3 } else { 1 }];
        }
        let mut unused: Vec<_> = (0..MAX_INCREMENTS).collect();
        rng.shuffle(&mut unused);
        unused.truncate(rng.usize(4..=unused.len()));
        Key {
            name: key_name("key", number),
            may_repeat: Tags::new(),
            fields,
            has_removals: is_counter_map || rng.u8(..3) > 0,
            is_counter_map,
            has_expiry: rng.u8(..8) == 0,
            unused,
            written: Vec::new(),
            siblings: BTreeMap::new(),
        }
    }

    /// Whether all of its tags are written.
    pub fn is_exhausted(&self) -> bool {
        self.unused.is_empty()
    }

    /// Whether it is never deleted and never expires.
    pub fn only_grows(&self) -> bool {
        !self.has_removals && !self.has_expiry
    }

    /// Whether it is a map with a counter.
    pub fn has_counter_field(&self) -> bool {
        let mut fields = self.fields.iter();
        fields.any(|(path, it)| !path.is_empty() && matches!(it, GCounter | PnCounter))
    }

    /// Draws the next update. A key that is exhausted is only deleted, if that is allowed.
    pub fn draw_update(&mut self, now_ms: u64, rng: &mut Rng) -> Option<(Update, Step)> {
        if self.has_expiry && rng.u8(..8) == 0 {
            let at = (rng.u8(..4) > 0).then(|| now_ms + rng.u64(1..1000));
            return Some((Update::Expire, step(&[], Operation::Expire(at))));
        }
        if self.has_removals
            && rng.u8(..4) == 0
            && let Some((field, tag)) = rng.choice(self.written.iter().copied())
        {
            let (path, data_type) = &self.fields[field as usize];
            return Some(match (data_type, rng.u8(..4)) {
                (OrSet | TwoPhaseSet, 1..) => (
                    Update::Remove([tag].into()),
                    step(path, Operation::Remove(vec![text(tag)])),
                ),
                (_, roll @ 1..) if !path.is_empty() && (roll == 1 || !self.is_counter_map) => (
                    Update::Delete(Some(field)),
                    step(&path[..rng.usize(1..=path.len())], Operation::Delete),
                ),
                _ => (Update::Delete(None), step(&[], Operation::Delete)),
            });
        }
        let (field, tag) = (rng.u32(..self.fields.len() as u32), self.unused.pop()?);
        self.written.push((field, tag));
        let (path, data_type) = &self.fields[field as usize];
        let set = |value, context| Operation::Set {
            data_type: Some(*data_type),
            value,
            context,
            timestamp_ms: None,
        };
        let (update, operation) = match data_type {
            GCounter | PnCounter => {
                let operation = Operation::Increment {
                    data_type: Some(*data_type),
                    by: amounts(*data_type).amount(tag),
                    idempotency_key: (rng.u8(..4) == 0).then(|| text(tag)),
                };
                (Update::Add(field, tag), operation)
            }
            GSet | TwoPhaseSet | OrSet => (
                Update::Add(field, tag),
                Operation::Add {
                    data_type: Some(*data_type),
                    elements: vec![text(tag)],
                },
            ),
            LwwRegister => (Update::Assign(field, tag), set(text(tag), None)),
            JsonRegister => (
                Update::Assign(field, tag),
                set(text(format!(r#"{{"{field}":{tag}}}"#)), None),
            ),
            MaxRegister => (Update::Maximize(field, tag), set(text(tag), None)),
            MinRegister => (
                Update::Maximize(field, tag),
                set(text(MAX_INCREMENTS - tag), None),
            ),
            MvRegister => {
                let read = self.siblings.get(path).filter(|_| rng.bool());
                let (context, replaced) = read.cloned().unzip();
                (
                    Update::Replace(field, tag, replaced.unwrap_or_default()),
                    set(text(tag), context),
                )
            }
            OrMap | SortedSet | HyperLogLog | List => unreachable!("a field has a leaf type"),
        };
        Some((update, step(path, operation)))
    }

    /// The tags in a value of this key. Panics if it has another type, or if a counter is not a sum of distinct increments.
    pub fn tags(&mut self, item: Option<&Item>) -> Tags {
        item.map_or_else(Tags::new, |item| self.tags_at(&[], item))
    }

    fn tags_at(&mut self, path: &[Bytes], item: &Item) -> Tags {
        let (name, data_type) = (&self.name, item.description.data_type);
        let is_expected = data_type == OrMap || self.fields.contains(&(path.to_vec(), data_type));
        let is_whole = item.next.is_none() && item.description.conflicting_types.is_empty();
        assert!(is_expected && is_whole, "{name:?} has {item:?} at {path:?}");
        let number =
            |value: &Bytes| serde_json::from_slice::<Tag>(value).expect("clients write numbers");
        match &item.value {
            Value::Counter(value) => {
                let tags = amounts(data_type).tags_with_repeats(*value, &self.may_repeat);
                tags.unwrap_or_else(|| {
                    panic!("counter: {name:?} is {value}, which is no sum of distinct increments")
                })
            }
            Value::Register(value) if data_type == JsonRegister => {
                let object = serde_json::from_slice::<BTreeMap<String, Tag>>(value);
                object
                    .expect("clients write objects")
                    .into_values()
                    .collect()
            }
            Value::Register(value) if data_type == MinRegister => {
                [MAX_INCREMENTS - number(value)].into()
            }
            Value::Register(value) => [number(value)].into(),
            Value::Siblings(values, context) => {
                let tags: Tags = values.iter().map(number).collect();
                assert_eq!(tags.len(), values.len(), "{name:?} repeats a sibling");
                self.siblings
                    .insert(path.to_vec(), (context.clone(), tags.clone()));
                tags
            }
            Value::Set(elements) => elements.iter().map(number).collect(),
            Value::Map(fields) => {
                let tags = |(name, item): &(Bytes, Item)| {
                    self.tags_at(&[path, std::slice::from_ref(name)].concat(), item)
                };
                fields.iter().flat_map(tags).collect()
            }
        }
    }
}

/// Reads a whole key.
pub fn get() -> Step {
    step(
        &[],
        Operation::Get {
            data_type: None,
            after: None,
            limit: 1000,
        },
    )
}

/// A scan, or operations of any type on one of [`UNTYPED_KEYS`]. They repeat elements and create type conflicts.
pub fn draw_untyped(now_ms: u64, rng: &mut Rng) -> Command {
    if rng.u8(..8) == 0 {
        return Command::Scan {
            cursor: 0,
            limit: 3,
        };
    }
    let key = text(UNTYPED_KEYS[rng.usize(..UNTYPED_KEYS.len())]);
    let draw_step = |_| {
        let path: Vec<_> = (0..rng.u8(..3)).map(|_| text(rng.u8(..2))).collect();
        let elements = vec![text(rng.u8(..3)), text(rng.u8(..3))];
        let data_type = rng.choice(LEAF_TYPES).filter(|_| rng.bool());
        let operation = match rng.u8(..10) {
            0 | 1 => Operation::Increment {
                data_type: None,
                by: rng.i64(-5..=5),
                idempotency_key: rng.bool().then(|| text(rng.u8(..8))),
            },
            2 | 3 => Operation::Add {
                data_type,
                elements,
            },
            4 => Operation::Remove(elements),
            5 | 6 => Operation::Set {
                data_type,
                value: text(rng.u8(..10)),
                context: None,
                timestamp_ms: rng.bool().then(|| now_ms - rng.u64(..1000)),
            },
            7 => Operation::Expire(Some(now_ms + rng.u64(..1000))),
            _ => Operation::Delete,
        };
        step(&path, operation)
    };
    let steps = (0..1 + u8::from(now_ms.is_multiple_of(4)))
        .map(draw_step)
        .collect();
    Command::Key { key, steps }
}

/// Adds or removes a run of elements in a set that spans many anti-entropy pages. The Merkle roots show its convergence.
pub fn draw_bulk(rng: &mut Rng) -> Command {
    let first = rng.u32(..1000);
    let elements = (first..first + 40).map(text).collect();
    let operation = match rng.u8(..4) {
        0 => Operation::Remove(elements),
        _ => Operation::Add {
            data_type: Some(OrSet),
            elements,
        },
    };
    Command::Key {
        key: text(BULK_KEY),
        steps: vec![step(&[], operation)],
    }
}

fn amounts(data_type: DataType) -> CounterAmounts {
    match data_type {
        GCounter => CounterAmounts::Positive,
        _ => CounterAmounts::Signed,
    }
}

pub fn step(path: &[Bytes], operation: Operation) -> Step {
    Step {
        path: path.to_vec(),
        operation,
    }
}

pub fn text(value: impl ToString) -> Bytes {
    value.to_string().into()
}

/// The name of a numbered key. Every other one has a hash tag.
pub fn key_name(prefix: &str, number: usize) -> Bytes {
    if number.is_multiple_of(2) {
        text(format!("{{tag-{}}}{prefix}-{number}", number % 3))
    } else {
        text(format!("{prefix}-{number}"))
    }
}
