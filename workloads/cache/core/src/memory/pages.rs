//! A slab allocator: 64 KiB pages, each divided into chunks of one size class.
//!
//! A general allocator keeps the holes that small entries leave when larger ones follow, which can double a cache's memory.
//! Here a size class whose free chunks add up to a page is compacted ([`Pages::defragment`]), and the page is reused. An entry
//! that is too large for a chunk gets a dedicated page of its own length.

use std::collections::BTreeMap;

/// The size of a shared page.
pub(crate) const PAGE: usize = 64 * 1024;
/// The alignment of chunks, and the unit of offsets within a page.
const GRAIN: usize = 16;
/// The used part of a page. The system allocator puts a header in front, so the last unit would touch one more OS page.
const CUT: usize = PAGE - GRAIN;
/// The largest chunk. Larger entries get a dedicated page.
pub(super) const LARGEST: usize = CUT / 4 / GRAIN * GRAIN;
/// Dedicated pages are rounded up to a multiple of this.
const BLOCK: usize = 4096;
/// The number of empty pages kept for reuse.
const SPARE: usize = 8;

/// The address of an entry: a page number and an offset in units of `ALIGN`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Place(u32);

impl Place {
    /// The null address.
    pub const NONE: Self = Self(u32::MAX);
    const GRAINS: u32 = (PAGE / GRAIN) as u32;
    /// The number of addressable pages. The last page number is reserved for `NONE`.
    const PAGES: u32 = u32::MAX / Self::GRAINS;

    fn new(page: u32, offset: usize) -> Self {
        Self(page * Self::GRAINS + (offset / GRAIN) as u32)
    }

    pub fn from_bits(bits: u32) -> Self {
        Self(bits)
    }

    pub fn bits(self) -> u32 {
        self.0
    }

    pub fn is_none(self) -> bool {
        self == Self::NONE
    }

    /// `None` for the null address.
    pub fn some(self) -> Option<Self> {
        (!self.is_none()).then_some(self)
    }

    fn page(self) -> usize {
        (self.0 / Self::GRAINS) as usize
    }

    fn offset(self) -> usize {
        (self.0 % Self::GRAINS) as usize * GRAIN
    }
}

/// The chunk sizes, about an eighth apart. Each is the largest size that gives its number of chunks per page.
const SIZES: ([u16; 64], usize) = {
    let mut sizes = [0; 64];
    let (mut count, mut size) = (0, 32);
    while size <= LARGEST {
        let fitting = CUT / (CUT / size) / GRAIN * GRAIN;
        sizes[count] = fitting as u16;
        count += 1;
        let next = fitting + fitting / 8;
        size = next.next_multiple_of(GRAIN);
    }
    (sizes, count)
};
const CLASSES: usize = SIZES.1;
static CHUNK: [u16; 64] = SIZES.0;
/// The class of dedicated pages.
const ALONE: u8 = u8::MAX;

/// The smallest class that fits a size, by size in units of `ALIGN`.
static CLASS_OF: [u8; LARGEST / GRAIN + 1] = {
    let mut classes = [0; LARGEST / GRAIN + 1];
    let (mut grains, mut class) = (0, 0);
    while grains < classes.len() {
        if grains * GRAIN > SIZES.0[class] as usize {
            class += 1;
        }
        classes[grains] = class as u8;
        grains += 1;
    }
    classes
};

fn class_of(bytes: usize) -> u8 {
    CLASS_OF
        .get(bytes.div_ceil(GRAIN))
        .copied()
        .unwrap_or(ALONE)
}

#[derive(Debug)]
struct Page {
    bytes: Box<[u8]>,
    class: u8,
    /// Chunks in use.
    live: u16,
    /// The head of the free list, as an offset in units. `u16::MAX` ends the list.
    free: u16,
    /// The offset of the first chunk that was never used.
    fresh: u16,
    /// The index in its class's `open` list; `u32::MAX` if the page is full.
    listed: u32,
    /// The access time of a dedicated page's entry.
    used: u32,
}

#[derive(Clone, Debug, Default)]
struct Class {
    /// The pages with free chunks.
    open: Vec<u32>,
    /// The number of free chunks in them.
    free: usize,
}

impl Class {
    fn size(class: u8) -> usize {
        usize::from(CHUNK[usize::from(class)])
    }

    fn chunks(class: u8) -> usize {
        CUT / Self::size(class)
    }
}

/// The memory of all entries.
#[derive(Debug)]
pub(crate) struct Pages {
    pages: Vec<Page>,
    /// Free page numbers.
    unused: Vec<u32>,
    spare: Vec<Box<[u8]>>,
    classes: Vec<Class>,
    /// One bit per class whose free chunks add up to a page.
    loose: u64,
    /// The number of dedicated pages by length.
    alone: BTreeMap<usize, usize>,
    bytes: usize,
}

impl Pages {
    pub fn new() -> Self {
        Self {
            pages: Vec::new(),
            unused: Vec::new(),
            spare: Vec::new(),
            classes: vec![Class::default(); CLASSES],
            loose: 0,
            alone: BTreeMap::new(),
            bytes: 0,
        }
    }

    /// The memory used by all pages.
    pub fn bytes(&self) -> usize {
        self.bytes + self.pages.capacity() * size_of::<Page>()
    }

    /// The length of the largest dedicated page; 0 if there is none.
    pub fn longest(&self) -> usize {
        self.alone.last_key_value().map_or(0, |(length, _)| *length)
    }

    /// The bytes from an address to the end of its page.
    #[inline]
    pub fn chunk(&self, place: Place) -> &[u8] {
        &self.pages[place.page()].bytes[place.offset()..]
    }

    /// The mutable version of [`Self::chunk`].
    #[inline]
    pub fn chunk_mut(&mut self, place: Place) -> &mut [u8] {
        &mut self.pages[place.page()].bytes[place.offset()..]
    }

    /// The capacity of the chunk at an address.
    pub fn size(&self, place: Place) -> usize {
        let page = &self.pages[place.page()];
        match page.class {
            ALONE => page.bytes.len(),
            class => Class::size(class),
        }
    }

    /// The access time of an entry with a dedicated page.
    #[inline]
    pub(super) fn used_alone(&mut self, place: Place) -> Option<&mut u32> {
        let page = &mut self.pages[place.page()];
        (page.class == ALONE).then_some(&mut page.used)
    }

    /// Whether this chunk is the right size for an entry of `bytes`.
    pub fn suits(&self, place: Place, bytes: usize) -> bool {
        let page = &self.pages[place.page()];
        match (page.class, class_of(bytes)) {
            // An entry that shrinks below half of its page moves to a smaller one.
            (ALONE, ALONE) => (page.bytes.len() / 2..=page.bytes.len()).contains(&bytes),
            (class, wanted) => class == wanted,
        }
    }

    /// Allocates a chunk, unless that would take all pages above `limit`. Its contents are arbitrary.
    pub fn take(&mut self, bytes: usize, limit: usize) -> Option<Place> {
        let class = class_of(bytes);
        let is_full = self.unused.is_empty() && self.pages.len() as u32 == Place::PAGES;
        if class == ALONE {
            let size = bytes.next_multiple_of(BLOCK);
            if is_full || self.bytes() + size > limit {
                return None;
            }
            self.bytes += size;
            *self.alone.entry(size).or_default() += 1;
            let number = self.page(vec![0; size].into_boxed_slice(), ALONE);
            self.pages[number as usize].live = 1;
            return Some(Place::new(number, 0));
        }
        if self.classes[usize::from(class)].open.is_empty() {
            if is_full {
                return None;
            }
            let memory = match self.spare.pop() {
                Some(memory) => memory,
                None if self.bytes() + PAGE > limit => return None,
                None => {
                    self.bytes += PAGE;
                    vec![0; PAGE].into_boxed_slice()
                }
            };
            let number = self.page(memory, class);
            self.open(number);
            self.classes[usize::from(class)].free += Class::chunks(class);
        }
        Some(self.chunk_of(class))
    }

    fn page(&mut self, bytes: Box<[u8]>, class: u8) -> u32 {
        let page = Page {
            bytes,
            class,
            live: 0,
            free: u16::MAX,
            fresh: 0,
            listed: u32::MAX,
            used: 0,
        };
        if let Some(number) = self.unused.pop() {
            self.pages[number as usize] = page;
            return number;
        }
        self.pages.push(page);
        self.pages.len() as u32 - 1
    }

    fn open(&mut self, number: u32) {
        let page = &mut self.pages[number as usize];
        let open = &mut self.classes[usize::from(page.class)].open;
        page.listed = open.len() as u32;
        open.push(number);
    }

    fn close(&mut self, number: u32) {
        let page = &mut self.pages[number as usize];
        let (class, at) = (usize::from(page.class), page.listed as usize);
        page.listed = u32::MAX;
        let open = &mut self.classes[class].open;
        open.swap_remove(at);
        if let Some(moved) = open.get(at) {
            self.pages[*moved as usize].listed = at as u32;
        }
    }

    /// Allocates from an open page of this class. There must be one.
    fn chunk_of(&mut self, class: u8) -> Place {
        let size = Class::size(class);
        let state = &mut self.classes[usize::from(class)];
        let number = state.open[state.open.len() - 1];
        state.free -= 1;
        self.weigh(class);
        let page = &mut self.pages[number as usize];
        let grain = if page.free == u16::MAX {
            let fresh = page.fresh;
            page.fresh += (size / GRAIN) as u16;
            fresh
        } else {
            let free = page.free;
            let at = usize::from(free) * GRAIN;
            page.free = u16::from_le_bytes([page.bytes[at], page.bytes[at + 1]]);
            free
        };
        page.live += 1;
        if usize::from(page.live) == Class::chunks(class) {
            self.close(number);
        }
        Place::new(number, usize::from(grain) * GRAIN)
    }

    /// Updates the class's bit in `fragmented`.
    fn weigh(&mut self, class: u8) {
        let loose = self.classes[usize::from(class)].free >= Class::chunks(class);
        self.loose = self.loose & !(1 << class) | u64::from(loose) << class;
    }

    /// Frees a chunk.
    pub fn give(&mut self, place: Place) {
        let number = place.page() as u32;
        let page = &mut self.pages[place.page()];
        let class = page.class;
        page.live -= 1;
        if class == ALONE {
            return self.release(number);
        }
        let at = place.offset();
        page.bytes[at..at + 2].copy_from_slice(&page.free.to_le_bytes());
        super::entry::clear(&mut page.bytes[at..]);
        page.free = (at / GRAIN) as u16;
        let empty = page.live == 0;
        if page.listed == u32::MAX {
            self.open(number);
        }
        self.classes[usize::from(class)].free += 1;
        if empty {
            self.close(number);
            self.release(number);
        }
        self.weigh(class);
    }

    /// Frees an empty page, or keeps it as a spare.
    fn release(&mut self, number: u32) {
        let page = &mut self.pages[number as usize];
        let memory = std::mem::take(&mut page.bytes);
        let class = page.class;
        self.unused.push(number);
        if class != ALONE {
            self.classes[usize::from(class)].free -= Class::chunks(class);
            if self.spare.len() < SPARE {
                return self.spare.push(memory);
            }
        } else if let Some(count @ 2..) = self.alone.remove(&memory.len()) {
            self.alone.insert(memory.len(), count - 1);
        }
        self.bytes -= memory.len();
    }

    /// Frees the spare pages. Returns whether there were any.
    pub fn trim(&mut self) -> bool {
        self.bytes -= self.spare.len() * PAGE;
        !std::mem::take(&mut self.spare).is_empty()
    }

    /// Empties the least used page of a fragmented class, and returns whether there was one. Calls `moved` with each entry's old
    /// and new address, so that references can be updated.
    pub fn vacate(&mut self, mut moved: impl FnMut(&mut Self, Place, Place)) -> bool {
        if self.loose == 0 {
            return false;
        }
        let class = self.loose.trailing_zeros() as u8;
        let open = &self.classes[usize::from(class)].open;
        let live = |number: &&u32| self.pages[**number as usize].live;
        let Some(number) = open.iter().min_by_key(live).copied() else {
            return false;
        };
        self.close(number);
        let free = Class::chunks(class) - usize::from(self.pages[number as usize].live);
        self.classes[usize::from(class)].free -= free;
        let size = Class::size(class);
        for at in (0..usize::from(self.pages[number as usize].fresh) * GRAIN).step_by(size) {
            let from = Place::new(number, at);
            if !super::entry::is_live(self.chunk(from)) {
                continue;
            }
            let to = self.chunk_of(class);
            if let Ok([source, target]) = self.pages.get_disjoint_mut([from.page(), to.page()]) {
                target.bytes[to.offset()..][..size].copy_from_slice(&source.bytes[at..at + size]);
            }
            moved(self, from, to);
        }
        self.classes[usize::from(class)].free += Class::chunks(class);
        self.release(number);
        self.weigh(class);
        true
    }
}
