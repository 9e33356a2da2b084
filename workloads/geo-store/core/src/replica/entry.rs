//! An entry: one actor's latest update of one slot of a row. Entries with the same ID form a join-semilattice.
//!
//! An entry with a higher `first_seq` replaces the other completely. With equal `first_seq`, the update, the removal and the
//! absorbed sum each take their maximum. Only a counter keeps its `first_seq` from one update to the next.

use bytes::Bytes;
use strum::VariantArray;

use crate::api::DataType;
use crate::causal::{Actor, Dot};
use crate::planted::planted;

/// What an entry stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// A counter's total, a register's value, or the marker of a collection whose contents are in child rows.
    Value(DataType),
    /// The presence of a set element.
    Element,
    /// The permanent removal of an element from a 2P-set.
    TwoPhaseRemoval,
    /// A key's expiry time.
    Expiry,
    /// An idempotency key, with the time at which it is forgotten.
    IdempotencyKey,
    /// The marker of a counter's idempotency keys.
    IdempotencyMarker,
    /// Floating-point increments of an LWW register or a score. See [`super::float`].
    FloatCounter,
}

impl Kind {
    pub const LWW: Self = Self::Value(DataType::LwwRegister);
    pub const MV: Self = Self::Value(DataType::MvRegister);
    pub const G_COUNTER: Self = Self::Value(DataType::GCounter);
    pub const PN_COUNTER: Self = Self::Value(DataType::PnCounter);
    pub const MAP: Self = Self::Value(DataType::OrMap);

    /// The number in stored rows and storage keys; less than 32.
    pub fn code(self) -> u8 {
        match self {
            Self::Value(data_type) => data_type as u8,
            Self::FloatCounter => 26,
            Self::Element => 27,
            Self::TwoPhaseRemoval => 28,
            Self::Expiry => 29,
            Self::IdempotencyKey => 30,
            Self::IdempotencyMarker => 31,
        }
    }

    pub fn from_code(code: u8) -> Option<Self> {
        Some(match code {
            26 => Self::FloatCounter,
            27 => Self::Element,
            28 => Self::TwoPhaseRemoval,
            29 => Self::Expiry,
            30 => Self::IdempotencyKey,
            31 => Self::IdempotencyMarker,
            _ => Self::Value(*DataType::VARIANTS.get(usize::from(code))?),
        })
    }

    pub fn data_type(self) -> Option<DataType> {
        match self {
            Self::Value(data_type) => Some(data_type),
            Self::FloatCounter => Some(DataType::LwwRegister),
            _ => None,
        }
    }

    pub fn is_counter(self) -> bool {
        matches!(
            self,
            Self::G_COUNTER | Self::PN_COUNTER | Self::FloatCounter
        )
    }

    /// Whether it marks a collection that only Redis commands write.
    pub fn is_redis_collection(self) -> bool {
        use DataType::{HyperLogLog, List, SortedSet};
        matches!(self, Self::Value(SortedSet | HyperLogLog | List))
    }

    /// Whether the entry holds a register's value.
    pub fn has_value(self) -> bool {
        use DataType::{LwwRegister, MaxRegister, MinRegister, MvRegister};
        matches!(
            self,
            Self::Value(LwwRegister | MaxRegister | MinRegister | MvRegister)
        )
    }

    pub fn has_time(self) -> bool {
        matches!(self, Self::LWW | Self::Expiry | Self::IdempotencyKey) || self.has_update_time()
    }

    /// Whether the entry's time is that of its latest update, which decides whether a concurrent expiry applies to it.
    pub fn has_update_time(self) -> bool {
        self.is_counter() || self.is_marker()
    }

    /// Whether the entry announces child rows.
    pub fn is_marker(self) -> bool {
        use DataType::{GSet, JsonRegister, OrMap, OrSet, TwoPhaseSet};
        matches!(
            self,
            Self::Value(JsonRegister | GSet | TwoPhaseSet | OrSet | OrMap)
                | Self::IdempotencyMarker
        ) || self.is_redis_collection()
    }
}

/// The identity of an entry within its row. Kind and index are its slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct EntryId {
    pub kind: Kind,
    pub actor: Actor,
    /// Tells apart one actor's siblings, expiry entries, and hidden and visible counter totals.
    pub index: u16,
}

/// The removal of an entry's updates up to a sequence number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Removal {
    /// The last update that was observed.
    pub seq: u64,
    /// The removing update.
    pub by: Dot,
    /// A counter's total at `seq`.
    pub total: i128,
}

/// The sum of other counter entries that were folded into this one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Absorbed {
    /// How many entries were folded in all, which orders successive folds.
    pub entries: u64,
    /// The latest fold.
    pub by: Dot,
    pub total: i128,
}

/// An entry. Fields that its kind does not use are zero, as is the payload of a tombstone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    pub id: EntryId,
    /// The actor's latest update.
    pub seq: u64,
    /// The update at which a counter's total started; otherwise equal to `seq`.
    pub first_seq: u64,
    /// An LWW register's timestamp, or the time of an expiry or update in Unix milliseconds.
    pub time: u64,
    /// A register's value, or the encoded dots that an expiry covers.
    pub value: Bytes,
    /// The sum of the actor's increments from `first_seq` to `seq`.
    pub total: i128,
    pub removal: Option<Removal>,
    /// Only without a removal: an update that removes this entry has also observed the folded ones.
    pub absorbed: Option<Box<Absorbed>>,
}

impl Entry {
    /// A live entry without a payload.
    pub fn new(id: EntryId, seq: u64) -> Self {
        Self {
            id,
            seq,
            first_seq: seq,
            time: 0,
            value: Bytes::new(),
            total: 0,
            removal: None,
            absorbed: None,
        }
    }

    /// Whether its latest update has not been removed. Otherwise it is a tombstone.
    pub fn is_live(&self) -> bool {
        self.removal.is_none_or(|removal| removal.seq < self.seq)
    }

    /// The dot of its latest update.
    pub fn dot(&self) -> Dot {
        Dot {
            actor: self.id.actor,
            seq: self.seq,
        }
    }

    /// The dots of its latest update, its removal and its fold.
    pub fn dots(&self) -> impl Iterator<Item = Dot> + use<> {
        let removal = self.removal.map(|removal| removal.by);
        let fold = self.absorbed.as_ref().map(|absorbed| absorbed.by);
        [Some(self.dot()), removal, fold].into_iter().flatten()
    }

    /// What a live counter entry adds to the counter's value.
    pub fn net_total(&self) -> i128 {
        match (&self.removal, &self.absorbed) {
            (Some(_), _) if planted!(ForgetsCounterReset) => self.total,
            (Some(removal), _) => self.total.saturating_sub(removal.total),
            (None, Some(absorbed)) => self.total.saturating_add(absorbed.total),
            (None, None) => self.total,
        }
    }

    /// Turns a live entry into a tombstone.
    pub fn remove(&mut self, by: Dot) {
        self.removal = Some(Removal {
            seq: self.seq,
            by,
            total: self.total,
        });
        self.normalize();
    }

    /// Becomes the least upper bound with another entry of the same ID.
    pub fn join(&mut self, other: &Self) {
        let removal = self.removal.max(other.removal);
        if other.first_seq > self.first_seq {
            self.clone_from(other);
        } else if other.first_seq == self.first_seq {
            if other.update() > self.update() {
                (self.seq, self.time, self.total) = (other.seq, other.time, other.total);
                self.value = other.value.clone();
            }
            self.removal = removal;
            self.absorbed = self.absorbed.take().max(other.absorbed.clone());
            self.normalize();
        }
        if planted!(DeletesUnobserved)
            && let Some(removal) = removal.filter(|_| self.is_live())
        {
            self.remove(removal.by);
        }
    }

    /// The order of updates. The payload decides only if a dot was reused, so that replicas converge even then.
    fn update(&self) -> (u64, u64, i128, &Bytes) {
        (self.seq, self.time, self.total, &self.value)
    }

    fn normalize(&mut self) {
        if self.removal.is_some() {
            self.absorbed = None;
        }
        if !self.is_live() {
            (self.time, self.total, self.value) = (0, 0, Bytes::new());
        }
    }
}
