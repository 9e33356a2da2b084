//! The memory layout of a Cache entry: a 16-byte header, 16 more bytes if it can expire, the key and the value.

use super::pages::{EntryAddr, FLAGS, LIVE, MAX_CHUNK, Pages};
use crate::Millis;

const NEXT: usize = 0;
const PREVIOUS: usize = 4;
// Byte 8 is `FLAGS`.
const EVICTION_META: usize = 9;
const KEY_LENGTH: usize = 10;
const VALUE_LENGTH: usize = 12;
const HEADER: usize = 16;
/// A clear [`DISTANT`] bit, 47 bits of expiry time and 16 bits of timing wheel bucket.
const EXPIRY: usize = 16;
const WHEEL_NEXT: usize = 24;
const WHEEL_PREVIOUS: usize = 28;
const HEADER_WITH_EXPIRY: usize = 32;

/// With this bit, the other 63 bits of the expiry field are the time. Such an entry is not in the timing wheel, so it needs no
/// bucket.
const DISTANT: u64 = 1 << 63;
/// The first expiry time that leaves no room for a bucket, in the year 6429.
const FIRST_DISTANT_EXPIRY: Millis = 1 << 47;

/// With this bit, the value length field also holds the last access time. Values in shared pages are short enough for that.
/// An entry with a dedicated page keeps the time in the page.
const HAS_ACCESS_TIME: u32 = 1 << 31;
/// The width of the length in that case.
const SHORT_LENGTH_BITS: u32 = 14;
const _: () = assert!(MAX_CHUNK - HEADER < 1 << SHORT_LENGTH_BITS);
/// The access clock has a resolution of 16 s and wraps after 24 days.
const CLOCK_SHIFT: u32 = 14;
const CLOCK_MASK: u32 = (1 << 17) - 1;

const MAY_EXPIRE: u8 = 0x40;
const KIND: u8 = 0x30;
const HASH: u8 = 0x10;
const COLLECTION: u8 = 0x20;
const DEMOTED: u8 = 0x30;
const DATABASE: u8 = 0x0f;

/// With this bit in its first byte, a collection's value has the elements, and not a handle.
pub(crate) const PACKED: u8 = 0x80;

/// The type of a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Any bytes.
    String,
    /// Fields and their values.
    Hash,
    /// Elements in insertion order.
    List,
    /// Distinct members.
    Set,
    /// Distinct members, ordered by score.
    SortedSet,
    /// A string whose value is in the second tier.
    Demoted,
    /// A large hash, stored as a collection.
    HashTable,
    /// Entries in the order of their IDs, with consumer groups.
    Stream,
}

impl Kind {
    /// The name that `TYPE` returns.
    pub fn name(self) -> &'static str {
        match self {
            Self::String | Self::Demoted => "string",
            Self::List => "list",
            Self::Set => "set",
            Self::Stream => "stream",
            Self::SortedSet => "zset",
            Self::Hash | Self::HashTable => "hash",
        }
    }

    pub(crate) const fn bits(self) -> u8 {
        match self {
            Self::String => 0,
            Self::Hash => 1,
            Self::List => 2,
            Self::Set => 3,
            Self::SortedSet => 4,
            Self::Demoted => 5,
            Self::HashTable => 6,
            Self::Stream => 7,
        }
    }

    pub(crate) fn is_collection(self) -> bool {
        matches!(
            self,
            Self::List | Self::Set | Self::SortedSet | Self::HashTable | Self::Stream
        )
    }

    /// Whether the entry holds the value as it is replicated.
    pub(crate) fn is_inline(self) -> bool {
        matches!(self, Self::String | Self::Hash)
    }

    /// The `KIND` flags. Collections share theirs, and have their type in the first byte of the value.
    fn flags(self) -> u8 {
        match self {
            Self::String => 0,
            Self::Hash => HASH,
            Self::Demoted => DEMOTED,
            _ => COLLECTION,
        }
    }

    pub(crate) fn from_bits(bits: u8) -> Option<Self> {
        [
            Self::String,
            Self::Hash,
            Self::List,
            Self::Set,
            Self::SortedSet,
            Self::HashTable,
            Self::Stream,
            Self::Demoted,
        ]
        .into_iter()
        .find(|kind| kind.bits() == bits)
    }
}

/// The header fields that determine an entry's size and interpretation.
#[derive(Clone, Copy, Debug)]
pub(crate) struct EntryLayout {
    pub kind: Kind,
    pub database: u8,
    pub key: usize,
    pub value: usize,
    pub expires: Option<Millis>,
}

impl EntryLayout {
    /// The maximum key length.
    pub const MAX_KEY_LEN: usize = u16::MAX as usize;

    fn may_expire(&self) -> bool {
        self.expires.is_some()
    }

    fn header(&self) -> usize {
        if self.may_expire() {
            HEADER_WITH_EXPIRY
        } else {
            HEADER
        }
    }

    /// The entry's total size.
    pub fn size(&self) -> usize {
        self.header() + self.key + self.value
    }

    /// Writes the header and key, and returns the space for the value. The eviction links and metadata are preserved.
    pub fn write<'a>(&self, chunk: &'a mut [u8], key: &[u8]) -> &'a mut [u8] {
        let may_expire = if self.may_expire() { MAY_EXPIRE } else { 0 };
        chunk[FLAGS] = LIVE | may_expire | self.kind.flags() | self.database;
        chunk[KEY_LENGTH..][..2].copy_from_slice(&(self.key as u16).to_le_bytes());
        chunk[VALUE_LENGTH..][..4].copy_from_slice(&(self.value as u32).to_le_bytes());
        if self.may_expire() {
            write_expiry(chunk, self.expires);
        }
        let (key_to, rest) = chunk[self.header()..].split_at_mut(self.key);
        key_to.copy_from_slice(key);
        &mut rest[..self.value]
    }
}

/// A view of an entry in its chunk.
#[derive(Clone, Copy)]
pub(crate) struct Entry<'a>(&'a [u8]);

impl<'a> Entry<'a> {
    fn may_expire(self) -> bool {
        self.0[FLAGS] & MAY_EXPIRE != 0
    }

    fn start(self) -> usize {
        match self.may_expire() {
            true => HEADER_WITH_EXPIRY,
            false => HEADER,
        }
    }

    fn key_length(self) -> usize {
        usize::from(u16::from_le_bytes([
            self.0[KEY_LENGTH],
            self.0[KEY_LENGTH + 1],
        ]))
    }

    #[inline]
    pub fn kind(self) -> Kind {
        match self.0[FLAGS] & KIND {
            0 => Kind::String,
            HASH => Kind::Hash,
            DEMOTED => Kind::Demoted,
            _ => Kind::from_bits(self.value()[0] & !PACKED).unwrap_or(Kind::List),
        }
    }

    /// Whether it holds the elements of a list, set or sorted set.
    #[inline]
    pub fn is_packed(self) -> bool {
        self.0[FLAGS] & KIND == COLLECTION && self.value()[0] & PACKED != 0
    }

    pub fn database(self) -> u8 {
        self.0[FLAGS] & DATABASE
    }

    #[inline]
    pub fn key(self) -> &'a [u8] {
        &self.0[self.start()..][..self.key_length()]
    }

    #[inline]
    pub fn value(self) -> &'a [u8] {
        &self.0[self.start() + self.key_length()..][..length(read_u32(self.0, VALUE_LENGTH))]
    }

    #[inline]
    pub fn expires(self) -> Option<Millis> {
        if !self.may_expire() {
            return None;
        }
        match read_u64(self.0, EXPIRY) {
            word @ DISTANT.. => Some(word - DISTANT),
            word => Some(word >> 16).filter(|at| *at != 0),
        }
    }

    /// Whether the entry has an expiry that is near enough for the timing wheel.
    pub fn has_bucket(self) -> bool {
        self.expires().is_some_and(|at| at < FIRST_DISTANT_EXPIRY)
    }

    /// Whether the entry's expiry has passed.
    #[inline]
    pub fn is_expired(self, now: Millis) -> bool {
        self.expires().is_some_and(|at| at <= now)
    }

    /// The total size, including the header.
    pub fn size(self) -> usize {
        self.start() + self.key_length() + self.value().len()
    }

    pub fn layout(self) -> EntryLayout {
        EntryLayout {
            kind: self.kind(),
            database: self.database(),
            key: self.key_length(),
            value: self.value().len(),
            expires: self.expires(),
        }
    }
}

fn write_expiry(chunk: &mut [u8], at: Option<Millis>) {
    let word = match at.unwrap_or(0) {
        at @ ..FIRST_DISTANT_EXPIRY => at << 16,
        // Redis's times end at `i64::MAX` too. Only the TTL of a `RESTORE` can add up to more.
        at => DISTANT | at.min(DISTANT - 1),
    };
    chunk[EXPIRY..][..8].copy_from_slice(&word.to_le_bytes());
}

fn read_u32(chunk: &[u8], at: usize) -> u32 {
    u32::from_le_bytes([chunk[at], chunk[at + 1], chunk[at + 2], chunk[at + 3]])
}

/// Extracts the length from the value length field.
fn length(word: u32) -> usize {
    let bits = if word & HAS_ACCESS_TIME == 0 {
        u32::MAX
    } else {
        (1 << SHORT_LENGTH_BITS) - 1
    };
    (word & bits) as usize
}

fn lru_clock(now: Millis) -> u32 {
    (now >> CLOCK_SHIFT) as u32 & CLOCK_MASK
}

fn read_u64(chunk: &[u8], at: usize) -> u64 {
    u64::from(read_u32(chunk, at + 4)) << 32 | u64::from(read_u32(chunk, at))
}

/// The two kinds of intrusive list that an entry can be in.
#[derive(Clone, Copy, Debug)]
pub(crate) enum ListKind {
    /// Its eviction queue.
    Eviction,
    /// Its timing wheel bucket.
    Expiry,
}

impl ListKind {
    fn next(self) -> usize {
        match self {
            Self::Eviction => NEXT,
            Self::Expiry => WHEEL_NEXT,
        }
    }

    fn previous(self) -> usize {
        match self {
            Self::Eviction => PREVIOUS,
            Self::Expiry => WHEEL_PREVIOUS,
        }
    }
}

/// An entry's eviction metadata: its queue (2 bits) and a policy-specific counter (6 bits).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct EvictionMeta {
    pub queue: u8,
    pub count: u8,
}

impl Pages {
    #[inline]
    pub fn entry(&self, addr: EntryAddr) -> Entry<'_> {
        Entry(self.chunk(addr))
    }

    /// The value, for modification in place.
    pub fn value_mut(&mut self, addr: EntryAddr) -> &mut [u8] {
        let entry = self.entry(addr);
        let (start, length) = (entry.start() + entry.key_length(), entry.value().len());
        &mut self.chunk_mut(addr)[start..][..length]
    }

    /// Sets the value's length. The chunk must be large enough. Added bytes have arbitrary contents.
    pub fn set_value_length(&mut self, addr: EntryAddr, new: usize) {
        let word = read_u32(self.chunk(addr), VALUE_LENGTH);
        let word = word - length(word) as u32 + new as u32;
        self.chunk_mut(addr)[VALUE_LENGTH..][..4].copy_from_slice(&word.to_le_bytes());
    }

    pub fn set_database(&mut self, addr: EntryAddr, database: u8) {
        let flags = &mut self.chunk_mut(addr)[FLAGS];
        *flags = *flags & !DATABASE | database;
    }

    /// Records the access time.
    #[inline]
    pub fn record_access(&mut self, addr: EntryAddr, now: Millis) {
        let now = lru_clock(now);
        if let Some(used) = self.dedicated_access_time(addr) {
            *used = now;
            return;
        }
        let before = read_u32(self.chunk(addr), VALUE_LENGTH);
        let after = HAS_ACCESS_TIME | now << SHORT_LENGTH_BITS | length(before) as u32;
        if after != before {
            self.chunk_mut(addr)[VALUE_LENGTH..][..4].copy_from_slice(&after.to_le_bytes());
        }
    }

    /// A lower bound on the time since the last access.
    pub fn idle_time(&mut self, addr: EntryAddr, now: Millis) -> Millis {
        let used = match self.dedicated_access_time(addr) {
            Some(used) => *used,
            None => read_u32(self.chunk(addr), VALUE_LENGTH) >> SHORT_LENGTH_BITS & CLOCK_MASK,
        };
        match lru_clock(now).wrapping_sub(used) & CLOCK_MASK {
            // The clock may have been set back slightly.
            0 | CLOCK_MASK => 0,
            steps => (u64::from(steps - 1) << CLOCK_SHIFT) + now % (1 << CLOCK_SHIFT),
        }
    }

    /// Sets the expiry in place. Returns false if the header has no room for one.
    pub fn set_expires(&mut self, addr: EntryAddr, at: Option<Millis>) -> bool {
        let has_room = self.entry(addr).may_expire();
        if has_room {
            write_expiry(self.chunk_mut(addr), at);
        }
        has_room || at.is_none()
    }

    /// The entry's timing wheel bucket.
    pub fn bucket(&self, addr: EntryAddr) -> u16 {
        read_u32(self.chunk(addr), EXPIRY) as u16
    }

    pub fn set_bucket(&mut self, addr: EntryAddr, bucket: u16) {
        self.chunk_mut(addr)[EXPIRY..][..2].copy_from_slice(&bucket.to_le_bytes());
    }

    /// Copies the eviction links and metadata to another chunk.
    pub fn copy_eviction_state(&mut self, from: EntryAddr, to: EntryAddr) {
        let mut kept = [0; HEADER];
        kept.copy_from_slice(&self.chunk(from)[..HEADER]);
        let chunk = self.chunk_mut(to);
        chunk[..FLAGS].copy_from_slice(&kept[..FLAGS]);
        chunk[EVICTION_META] = kept[EVICTION_META];
    }

    #[inline]
    pub fn eviction_meta(&self, addr: EntryAddr) -> EvictionMeta {
        let byte = self.chunk(addr)[EVICTION_META];
        EvictionMeta {
            queue: byte & 3,
            count: byte >> 2,
        }
    }

    #[inline]
    pub fn set_eviction_meta(&mut self, addr: EntryAddr, meta: EvictionMeta) {
        self.chunk_mut(addr)[EVICTION_META] = meta.queue | meta.count << 2;
    }

    pub fn next(&self, list_kind: ListKind, addr: EntryAddr) -> EntryAddr {
        EntryAddr::from_bits(read_u32(self.chunk(addr), list_kind.next()))
    }

    pub fn previous(&self, list_kind: ListKind, addr: EntryAddr) -> EntryAddr {
        EntryAddr::from_bits(read_u32(self.chunk(addr), list_kind.previous()))
    }

    pub fn set_next(&mut self, list_kind: ListKind, addr: EntryAddr, next: EntryAddr) {
        self.chunk_mut(addr)[list_kind.next()..][..4].copy_from_slice(&next.bits().to_le_bytes());
    }

    pub fn set_previous(&mut self, list_kind: ListKind, addr: EntryAddr, previous: EntryAddr) {
        self.chunk_mut(addr)[list_kind.previous()..][..4]
            .copy_from_slice(&previous.bits().to_le_bytes());
    }
}
