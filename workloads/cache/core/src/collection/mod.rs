//! Lists, sets and sorted sets. They live on the heap, and a key's entry holds only a handle.

mod edit;
mod element;
mod list;
mod rank_tree;
mod set;
mod sorted_set;

use self::element::Element;
use self::list::List;
use self::set::Set;
use crate::encoding::{pack, read_bytes, read_score, unpack, write_bytes};
use crate::hashing::Hashing;
use crate::memory::Kind;
use crate::table::Table;

pub use edit::Edit;
pub(crate) use sorted_set::SortedSet;

/// The bytes that an element takes in the encoding besides its own: its length and its score.
pub(crate) const ENCODED_OVERHEAD: usize = 10;
/// The memory that an element takes besides its own bytes, at most.
pub(crate) const MEMORY_OVERHEAD: usize = 80;

#[derive(Clone, Debug)]
pub(crate) enum Collection {
    List(List),
    Set(Set),
    SortedSet(Box<SortedSet>),
}

impl Collection {
    pub fn new(kind: Kind) -> Self {
        match kind {
            Kind::Set => Self::Set(Set::default()),
            Kind::SortedSet => Self::SortedSet(Box::default()),
            _ => Self::List(List::default()),
        }
    }

    pub fn kind(&self) -> Kind {
        match self {
            Self::List(_) => Kind::List,
            Self::Set(_) => Kind::Set,
            Self::SortedSet(_) => Kind::SortedSet,
        }
    }

    pub fn len(&self) -> usize {
        match self {
            Self::List(list) => list.len(),
            Self::Set(set) => set.len(),
            Self::SortedSet(sorted) => sorted.len(),
        }
    }

    /// The heap memory in use.
    pub fn bytes(&self) -> usize {
        match self {
            Self::List(list) => list.bytes(),
            Self::Set(set) => set.bytes(),
            Self::SortedSet(sorted) => size_of::<SortedSet>() + sorted.bytes(),
        }
    }

    /// The approximate length of [`Self::encode`].
    pub fn encoded_bytes(&self) -> usize {
        let sizes = match self {
            Self::List(list) => list.sizes,
            Self::Set(set) => set.sizes,
            Self::SortedSet(sorted) => sorted.members.sizes,
        };
        sizes.payload + self.len() * ENCODED_OVERHEAD
    }

    /// The element at a position in storage order, with its score. The score is 1 unless the set is sorted.
    pub fn get(&self, position: usize) -> (&[u8], f64) {
        match self {
            Self::List(list) => (list.get(position), 1.0),
            Self::Set(set) => (set.get(position), 1.0),
            Self::SortedSet(sorted) => (sorted.members.get(position), sorted.scores[position]),
        }
    }

    pub fn iter(&self) -> impl Iterator<Item = (&[u8], f64)> {
        (0..self.len()).map(|position| self.get(position))
    }

    /// The score of a member, if it exists.
    pub fn score(&self, member: &[u8], hashing: &Hashing) -> Option<f64> {
        match self {
            Self::List(_) => None,
            Self::Set(set) => set.position(member, hashing).map(|_| 1.0),
            Self::SortedSet(sorted) => sorted
                .members
                .position(member, hashing)
                .map(|at| sorted.scores[at]),
        }
    }

    /// Replaces an element's own allocation of up to `max_bytes` by a copy, and returns the original.
    pub fn reallocate(&mut self, position: usize, max_bytes: usize) -> Option<Box<[u8]>> {
        let element = match self {
            Self::List(list) => &mut list.elements[position],
            Self::Set(set) => &mut set.members[position],
            Self::SortedSet(sorted) => &mut sorted.members.members[position],
        };
        match element {
            Element::Heap(bytes) if bytes.len() <= max_bytes => {
                Some(std::mem::replace(bytes, bytes.clone()))
            }
            _ => None,
        }
    }

    /// The positions of the members by their hashes, unless it is a list.
    pub fn index(&self) -> Option<&Table<u32>> {
        match self {
            Self::List(_) => None,
            Self::Set(set) => Some(&set.index),
            Self::SortedSet(sorted) => Some(&sorted.members.index),
        }
    }

    pub fn as_sorted(&self) -> Option<&SortedSet> {
        match self {
            Self::SortedSet(sorted) => Some(sorted),
            _ => None,
        }
    }

    /// Applies an edit as far as it fits. During a resync, a replica gets edits for values that it is about to discard.
    pub fn apply(&mut self, edit: Edit<'_>, hashing: &Hashing) {
        let len = self.len();
        let clamp =
            |start: usize, removed: usize| start.min(len)..start.saturating_add(removed).min(len);
        match (self, edit) {
            (Self::List(list), Edit::Insert(index, value)) => list.insert(index, value),
            (
                Self::List(list),
                Edit::Splice {
                    start,
                    removed,
                    packed,
                },
            ) => list.splice(clamp(start, removed), unpack(packed)),
            (Self::Set(set), Edit::Add(member, _)) => match set.position(member, hashing) {
                Some(_) => {}
                None => set.push(member, hashing),
            },
            (Self::Set(set), Edit::Remove(member)) => {
                if let Some(position) = set.position(member, hashing) {
                    set.swap_remove(position, hashing);
                }
            }
            (Self::SortedSet(sorted), Edit::Add(member, score)) => {
                sorted.insert(member, score, hashing)
            }
            (Self::SortedSet(sorted), Edit::Remove(member)) => {
                if let Some(position) = sorted.members.position(member, hashing) {
                    sorted.remove_rank(sorted.rank_of(position), hashing);
                }
            }
            (Self::SortedSet(sorted), Edit::Splice { start, removed, .. }) => {
                sorted.remove_ranks(clamp(start, removed), hashing);
            }
            (collection, Edit::Extend(encoded)) => {
                collection.extend(encoded, hashing, usize::MAX);
            }
            _ => {}
        }
    }

    /// Emits the edits that undo `edit`, which has not been applied yet.
    pub fn invert(&self, edit: Edit<'_>, hashing: &Hashing, mut emit: impl FnMut(Edit<'_>)) {
        match edit {
            Edit::Add(member, _) | Edit::Remove(member) => {
                emit(match self.score(member, hashing) {
                    Some(score) => Edit::Add(member, score),
                    None => Edit::Remove(member),
                })
            }
            Edit::Extend(_) => unreachable!("scripts apply no snapshots"),
            Edit::Insert(index, _) => emit(Edit::remove_range(index..index + 1)),
            Edit::Splice {
                start,
                removed,
                packed,
            } => match self.as_sorted() {
                Some(sorted) => sorted
                    .at_ranks(start..start + removed)
                    .for_each(|(member, score)| emit(Edit::Add(member, score))),
                None => emit(Edit::Splice {
                    start,
                    removed: unpack(packed).count(),
                    packed: &pack((start..start + removed).map(|at| self.get(at).0)),
                }),
            },
        }
    }

    /// The elements in storage order, so that scan cursors stay valid on a copy.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(self.encoded_bytes());
        self.encode_part(0, usize::MAX, &mut out);
        out
    }

    /// Encodes the elements from a position on, until `out` has `max_bytes`. Returns the next position.
    pub fn encode_part(&self, mut position: usize, max_bytes: usize, out: &mut Vec<u8>) -> usize {
        while position < self.len() && out.len() < max_bytes {
            let (element, score) = self.get(position);
            write_bytes(out, element);
            if self.kind() == Kind::SortedSet {
                out.extend_from_slice(&score.to_le_bytes());
            }
            position += 1;
        }
        position
    }

    /// Returns `None` if the bytes are malformed, or the result needs more memory than `max_bytes`.
    pub fn decode(kind: Kind, bytes: &[u8], hashing: &Hashing, max_bytes: usize) -> Option<Self> {
        let mut collection = Self::new(kind);
        collection.extend(bytes, hashing, max_bytes)?;
        Some(collection)
    }

    fn extend(&mut self, mut bytes: &[u8], hashing: &Hashing, max_bytes: usize) -> Option<()> {
        while !bytes.is_empty() && self.bytes() <= max_bytes {
            let element = read_bytes(&mut bytes)?;
            let edit = match self.kind() {
                Kind::List => Edit::Insert(self.len(), element),
                Kind::SortedSet => Edit::Add(element, read_score(&mut bytes)?),
                _ => Edit::Add(element, 1.0),
            };
            self.apply(edit, hashing);
        }
        bytes.is_empty().then_some(())
    }
}
