//! The value of a large Redis hash: a set of field names with a value each. A small hash is packed
//! into its entry instead (`memory::fields`).

use super::list::List;
use super::set::Set;
use crate::hashing::Hashing;

#[derive(Clone, Debug, Default)]
pub(crate) struct HashTable {
    pub(super) names: Set,
    /// By position in `names`.
    pub(super) values: List,
}

impl HashTable {
    pub fn len(&self) -> usize {
        self.names.len()
    }

    /// The name and value at a position.
    pub fn field(&self, position: usize) -> (&[u8], &[u8]) {
        (self.names.get(position), self.values.get(position))
    }

    pub fn value(&self, name: &[u8], hashing: &Hashing) -> Option<&[u8]> {
        Some(self.values.get(self.names.position(name, hashing)?))
    }

    pub(super) fn insert(&mut self, name: &[u8], value: &[u8], hashing: &Hashing) {
        if let Some(at) = self.names.position(name, hashing) {
            self.values.splice(at..at + 1, std::iter::once(value));
        } else {
            self.values.insert(self.len(), value);
            self.names.push(name, hashing);
        }
    }

    pub(super) fn remove(&mut self, name: &[u8], hashing: &Hashing) {
        if let Some(at) = self.names.position(name, hashing) {
            let last = self.len() - 1;
            self.names.swap_remove(at, hashing);
            self.values.elements.swap(at, last);
            self.values.splice(last..last + 1, std::iter::empty());
        }
    }
}
