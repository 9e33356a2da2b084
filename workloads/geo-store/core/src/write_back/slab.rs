//! A slab allocator for cached rows. Each page holds cells of one size, and is freed once empty.
//!
//! Compared with an allocation per row, it saves a pointer and a dependent memory access, and the
//! short-lived allocations of requests are not scattered among the rows.

use std::collections::BTreeSet;

const PAGE_BYTES: usize = 8192;
/// A cell's number fits in a byte.
const MIN_CELL_BYTES: usize = PAGE_BYTES >> u8::BITS;
const CELL_STEP_BYTES: usize = 8;
/// The size of all pages that a [`Slot`] can address.
pub const MAX_BYTES: usize = MIN_CELL_BYTES.saturating_mul(u32::MAX as usize);

/// The page and the cell of a row. Another row may take them once it is removed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Slot(u32);

impl Slot {
    fn new(page: usize, cell: usize) -> Self {
        Self(u32::try_from((page << u8::BITS) | cell).expect("the slab is within MAX_BYTES"))
    }

    fn page(self) -> usize {
        (self.0 >> u8::BITS) as usize
    }

    fn cell(self) -> usize {
        usize::from(self.0 as u8)
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RowState {
    /// The slot is unused.
    #[default]
    Free,
    /// Clean, and likely to be written again.
    Written,
    /// Only the log's record at this position has the value.
    Dirty(u16),
}

impl RowState {
    pub fn is_dirty(self) -> bool {
        matches!(self, Self::Dirty(_))
    }
}

#[derive(Clone, Copy, Default)]
pub struct Header {
    pub state: RowState,
    pub is_referenced: bool,
    key_bytes: u16,
    padding_bytes: u8,
}

#[derive(Default)]
struct Page {
    cell_bytes: usize,
    headers: Box<[Header]>,
    /// Each cell has a key, a value and padding.
    cells: Box<[u8]>,
    free_cells: Vec<u8>,
}

#[derive(Default)]
pub struct Slab {
    pages: Vec<Page>,
    /// The cell size and the number of each page that has a free cell.
    partial_pages: BTreeSet<(usize, usize)>,
    free_pages: Vec<usize>,
}

impl Slab {
    /// The state of any slot that was ever allocated, even if its page has been freed or reused.
    pub fn state(&self, slot: Slot) -> RowState {
        let header = self.pages[slot.page()].headers.get(slot.cell());
        header.map_or(RowState::Free, |it| it.state)
    }

    pub fn header_mut(&mut self, slot: Slot) -> &mut Header {
        &mut self.pages[slot.page()].headers[slot.cell()]
    }

    /// A row's key and value.
    pub fn row(&self, slot: Slot) -> (&[u8], &[u8]) {
        let page = &self.pages[slot.page()];
        let header = page.headers[slot.cell()];
        let length = page.cell_bytes - usize::from(header.padding_bytes);
        page.cells[slot.cell() * page.cell_bytes..][..length].split_at(header.key_bytes.into())
    }

    /// A row's share of its page's memory.
    pub fn bytes(&self, slot: Slot) -> usize {
        PAGE_BYTES / self.pages[slot.page()].headers.len() + size_of::<Header>()
    }

    /// Whether a cell suits a row of this size. It may be one step too large, so that a row does
    /// not move whenever one of its varints changes its length.
    pub fn suits(&self, slot: Slot, row_bytes: usize) -> bool {
        let needed = cell_bytes(row_bytes);
        (needed..=needed + CELL_STEP_BYTES).contains(&self.pages[slot.page()].cell_bytes)
    }

    /// Fills a cell that [suits](Self::suits) the row.
    pub fn write(&mut self, slot: Slot, key: &[u8], value: &[u8], state: RowState) {
        let page = &mut self.pages[slot.page()];
        let cell = &mut page.cells[slot.cell() * page.cell_bytes..][..page.cell_bytes];
        cell[..key.len()].copy_from_slice(key);
        cell[key.len()..][..value.len()].copy_from_slice(value);
        let padding = cell.len() - key.len() - value.len();
        let header = &mut page.headers[slot.cell()];
        header.padding_bytes = u8::try_from(padding).expect("the cell suits the row");
        header.key_bytes = key.len() as u16;
        header.state = state;
    }

    /// Takes a cell from the lowest page that has one, which lets the higher pages drain.
    pub fn allocate(&mut self, row_bytes: usize) -> Slot {
        let size = cell_bytes(row_bytes);
        let number = match self.partial_pages.range((size, 0)..(size + 1, 0)).next() {
            Some(&(_, number)) => number,
            None => self.add_page(size),
        };
        let free_cells = &mut self.pages[number].free_cells;
        let cell = free_cells.pop().expect("a partial page has a free cell");
        if free_cells.is_empty() {
            self.partial_pages.remove(&(size, number));
        }
        Slot::new(number, cell.into())
    }

    pub fn free(&mut self, slot: Slot) {
        let page = &mut self.pages[slot.page()];
        page.headers[slot.cell()] = Header::default();
        page.free_cells.push(slot.cell() as u8);
        if page.free_cells.len() == page.headers.len() {
            self.partial_pages.remove(&(page.cell_bytes, slot.page()));
            self.free_pages.push(slot.page());
            *page = Page::default();
        } else if page.free_cells.len() == 1 {
            self.partial_pages.insert((page.cell_bytes, slot.page()));
        }
    }

    /// The next slot in a cycle through all pages. It may be free.
    pub fn after(&self, slot: Slot) -> Slot {
        if slot.cell() + 1 < self.pages[slot.page()].headers.len() {
            Slot::new(slot.page(), slot.cell() + 1)
        } else {
            Slot::new((slot.page() + 1) % self.pages.len(), 0)
        }
    }

    /// The slots of all rows.
    pub fn slots(&self) -> impl Iterator<Item = Slot> {
        let pages = self.pages.iter().enumerate();
        pages
            .flat_map(|(number, page)| (0..page.headers.len()).map(move |it| Slot::new(number, it)))
            .filter(|slot| self.state(*slot) != RowState::Free)
    }

    fn add_page(&mut self, cell_bytes: usize) -> usize {
        let number = self.free_pages.pop().unwrap_or_else(|| {
            self.pages.push(Page::default());
            self.pages.len() - 1
        });
        let count = PAGE_BYTES / cell_bytes;
        self.pages[number] = Page {
            cell_bytes,
            headers: vec![Header::default(); count].into(),
            cells: vec![0; PAGE_BYTES].into(),
            free_cells: (0..count).rev().map(|cell| cell as u8).collect(),
        };
        self.partial_pages.insert((cell_bytes, number));
        number
    }
}

fn cell_bytes(row_bytes: usize) -> usize {
    row_bytes
        .next_multiple_of(CELL_STEP_BYTES)
        .max(MIN_CELL_BYTES)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_are_filled_and_then_reused_for_other_sizes() {
        let mut slab = Slab::default();
        let mut stale = Vec::new();
        for row_bytes in [2, 1024, 33, 500] {
            let value = vec![7; row_bytes - 2];
            let count = 3 * (PAGE_BYTES / cell_bytes(row_bytes));
            let slots: Vec<_> = (0..count).map(|_| slab.allocate(row_bytes)).collect();
            assert_eq!(slab.pages.len(), 3);
            assert!(stale.iter().all(|it| slab.state(*it) == RowState::Free));
            for (key, &slot) in (0u16..).zip(&slots) {
                slab.write(slot, &key.to_be_bytes(), &value, RowState::Written);
            }
            assert_eq!(slab.slots().count(), count);
            for (key, &slot) in (0u16..).zip(&slots) {
                assert_eq!(slab.row(slot), (&key.to_be_bytes()[..], &value[..]));
                slab.free(slot);
            }
            stale = slots;
        }
    }
}
