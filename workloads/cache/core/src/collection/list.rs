//! The value of a Redis list: a ring buffer.

use std::collections::VecDeque;
use std::ops::Range;

use super::element::{Element, Sizes, growth, shrunk};

#[derive(Clone, Debug, Default)]
pub(crate) struct List {
    pub(super) elements: VecDeque<Element>,
    pub(super) sizes: Sizes,
}

impl List {
    pub fn len(&self) -> usize {
        self.elements.len()
    }

    pub fn get(&self, index: usize) -> &[u8] {
        &self.elements[index]
    }

    pub fn bytes(&self) -> usize {
        self.elements.capacity() * size_of::<Element>() + self.sizes.heap
    }

    /// Takes time linear in the distance to the nearer end.
    pub fn insert(&mut self, index: usize, value: &[u8]) {
        self.elements
            .reserve_exact(growth(self.len(), self.elements.capacity()));
        self.sizes.add(value);
        self.elements
            .insert(index.min(self.len()), Element::new(value));
    }

    /// Replaces a range, in time linear in its length and its distance to the nearer end.
    pub fn splice<'a>(&mut self, range: Range<usize>, mut values: impl Iterator<Item = &'a [u8]>) {
        let mut start = range.start;
        for (element, value) in self.elements.range_mut(range.clone()).zip(&mut values) {
            self.sizes.remove(element);
            self.sizes.add(value);
            *element = Element::new(value);
            start += 1;
        }
        for element in self.elements.drain(start..range.end) {
            self.sizes.remove(&element);
        }
        let mut values = values.peekable();
        if values.peek().is_some() {
            let tail = self.len() - start;
            self.elements.rotate_right(tail);
            values.for_each(|value| self.insert(usize::MAX, value));
            self.elements.rotate_left(tail);
        }
        if let Some(capacity) = shrunk(self.len(), self.elements.capacity()) {
            self.elements.shrink_to(capacity);
        }
    }

    /// The range from `start` through the next `count` elements that equal `value`.
    pub fn span_of_matches(&self, start: usize, count: usize, value: &[u8]) -> Range<usize> {
        let start = start.min(self.len());
        let matches = (start..self.len()).filter(|at| self.get(*at) == value);
        start..matches.take(count).last().map_or(start, |last| last + 1)
    }

    /// Removes the next `count` elements that equal `value`, without copying the others.
    pub fn remove_matches(&mut self, start: usize, count: usize, value: &[u8]) {
        let mut span = self.span_of_matches(start, count, value);
        for at in span.clone() {
            if self.get(at) != value {
                self.elements.swap(span.start, at);
                span.start += 1;
            }
        }
        self.splice(span, std::iter::empty());
    }
}
