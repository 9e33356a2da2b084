//! The indexed collection that a row belongs to, and what the row adds to its index.

use super::entry::Kind;
use super::mask::Mask;
use super::rank_tree::member_key;
use super::row::Row;
use super::value::{self, Types};
use super::{float, keys};
use crate::api::DataType;

/// What a visible child adds to its collection's index.
#[derive(PartialEq)]
pub enum Element {
    /// A set's element, or a map's field with a value in its own row.
    Counted,
    /// A map's field that exists only if its own children do.
    Nested,
    /// A member of a sorted set or list, with its key in the [`RankTree`].
    Ordered(Vec<u8>),
}

/// The collection of a child row, if it has an index.
#[derive(Clone, Copy)]
pub struct Collection<'a> {
    /// The storage key of the head row.
    pub head: &'a [u8],
    pub data_type: DataType,
}

impl<'a> Collection<'a> {
    pub fn new(head: &'a [u8], marker: Kind) -> Option<Self> {
        use DataType::{GSet, List, OrMap, OrSet, SortedSet, TwoPhaseSet};
        match marker {
            Kind::Value(data_type @ (GSet | TwoPhaseSet | OrSet | OrMap | SortedSet | List))
                if keys::is_head(head) =>
            {
                Some(Self { head, data_type })
            }
            _ => None,
        }
    }

    pub fn of_child(key: &'a [u8]) -> Option<Self> {
        let head = keys::head_length(key)?;
        let collection = Self::new(&key[..head], Kind::from_code(*key.get(head)?)?)?;
        (keys::child_length(key, head) == Some(key.len())).then_some(collection)
    }

    pub fn rows(self) -> super::KeyRange {
        keys::children_range(self.head, Kind::Value(self.data_type))
    }

    /// What a child's row means under a mask.
    pub fn element(self, key: &[u8], row: &mut Row, mask: &Mask) -> Option<Element> {
        let own_mask = std::mem::replace(&mut row.mask, mask.clone());
        let ordered =
            |score| Element::Ordered(member_key(score, &keys::child_name(key, self.head.len())));
        let element = match self.data_type {
            DataType::SortedSet => float::score(row).map(ordered),
            DataType::List => row.has(Kind::LWW).then(|| ordered(0.0)),
            DataType::OrMap => match Types::of(row) {
                types if types.is_empty() => None,
                types if types.iter().all(|it| Kind::Value(it).is_marker()) => {
                    Some(Element::Nested)
                }
                _ => Some(Element::Counted),
            },
            _ => value::is_member(row).then_some(Element::Counted),
        };
        row.mask = own_mask;
        element
    }
}
