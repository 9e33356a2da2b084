//! An element of a list, set or sorted set. A short one needs no allocation.

use std::ops::Deref;

const MAX_INLINE: usize = 22;

#[derive(Clone, Debug)]
pub(super) enum Element {
    Inline(u8, [u8; MAX_INLINE]),
    Heap(Box<[u8]>),
}

impl Element {
    pub fn new(bytes: &[u8]) -> Self {
        if bytes.len() > MAX_INLINE {
            return Self::Heap(bytes.into());
        }
        let mut inline = [0; MAX_INLINE];
        inline[..bytes.len()].copy_from_slice(bytes);
        Self::Inline(bytes.len() as u8, inline)
    }
}

impl Deref for Element {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        match self {
            Self::Inline(length, bytes) => &bytes[..usize::from(*length)],
            Self::Heap(bytes) => bytes,
        }
    }
}

/// The total sizes of a collection's elements.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Sizes {
    /// Their lengths.
    pub payload: usize,
    /// Their allocations, with malloc's header and alignment.
    pub heap: usize,
}

impl Sizes {
    pub fn add(&mut self, element: &[u8]) {
        self.payload += element.len();
        self.heap += allocation(element);
    }

    pub fn remove(&mut self, element: &[u8]) {
        self.payload -= element.len();
        self.heap -= allocation(element);
    }
}

fn allocation(element: &[u8]) -> usize {
    match element.len() {
        ..=MAX_INLINE => 0,
        length => (length + 8).next_multiple_of(16),
    }
}

/// The capacity to add before an insertion. Doubling a large array would overshoot the memory limit.
pub(super) fn growth(len: usize, capacity: usize) -> usize {
    if len == capacity {
        len / 8 + len.clamp(1, 32)
    } else {
        0
    }
}
