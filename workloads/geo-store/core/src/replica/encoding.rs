//! The binary form of rows, deltas and pages. Equal rows have equal bytes, which the Merkle tree relies on.
//!
//! ```text
//! delta = version partition dot (key row)*          keys ascend; key and row are length-prefixed
//! page  = version (key row)*
//! row   = version count entry* (partition dot)*     the dependencies come last, and are not hashed
//! entry = flags|kind dot [index] [seq-first_seq] [removal] [absorbed] [payload]
//! ```

use bytes::Bytes;
use quorate_replication::LOGICAL_BITS;

use super::codec::{Decoder, put_bytes, put_dot, put_signed, put_varint};
use super::entry::{Absorbed, Entry, EntryId, Kind, Removal};
use super::row::Row;
use crate::api::MAX_VALUE_BYTES;
use crate::causal::{Dependencies, Dot, Partition};

/// The version of the stored and replicated format.
pub const VERSION: u8 = 1;

const KIND_MASK: u8 = 0x1f;
const HAS_INDEX: u8 = 0x20;
const HAS_REMOVAL: u8 = 0x40;
const HAS_ABSORBED: u8 = 0x80;

/// The approximate encoded size of a row's entries.
pub fn estimated_bytes(entries: &[Entry]) -> usize {
    entries.iter().map(|entry| entry.value.len() + 32).sum()
}

/// Encodes a row. Also returns the length of the part that is hashed.
pub fn encode_row(entries: &[Entry], dependencies: &Dependencies) -> (Vec<u8>, usize) {
    let mut out = Vec::with_capacity(estimated_bytes(entries) + 2);
    out.push(VERSION);
    put_varint(&mut out, entries.len() as u64);
    entries.iter().for_each(|entry| put_entry(&mut out, entry));
    let hashed = out.len();
    for (partition, dot) in dependencies.iter() {
        put_varint(&mut out, partition);
        put_dot(&mut out, dot);
    }
    (out, hashed)
}

/// Decodes a row. Also returns the length of the part that is hashed.
pub fn decode_row(source: &Bytes) -> Option<(Row, usize)> {
    let mut input = versioned(source)?;
    let count: usize = input.varint()?;
    let mut row = Row::default();
    row.entries.reserve_exact(count.min(16));
    for _ in 0..count {
        let entry = entry(&mut input, source)?;
        if row.entries.last().is_some_and(|last| last.id >= entry.id) {
            return None;
        }
        row.entries.push(entry);
    }
    let hashed = source.len() - input.remaining();
    let mut last = None;
    while input.remaining() > 0 {
        let (partition, dot) = (input.varint()?, input.dot()?);
        if last.replace((partition, dot.actor)) >= Some((partition, dot.actor)) {
            return None;
        }
        row.dependencies.add(partition, dot);
    }
    Some((row, hashed))
}

fn put_entry(out: &mut Vec<u8>, entry: &Entry) {
    let EntryId { kind, index, .. } = entry.id;
    let flag = |is_set: bool, flag: u8| if is_set { flag } else { 0 };
    let flags = flag(index > 0, HAS_INDEX)
        | flag(entry.removal.is_some(), HAS_REMOVAL)
        | flag(entry.absorbed.is_some(), HAS_ABSORBED);
    out.push(flags | kind.code());
    put_dot(out, entry.dot());
    if index > 0 {
        put_varint(out, index);
    }
    if kind.is_counter() {
        put_varint(out, entry.seq - entry.first_seq);
    }
    if let Some(removal) = entry.removal {
        put_dot(out, removal.by);
        if kind.is_counter() {
            put_varint(out, entry.seq - removal.seq);
            put_signed(out, removal.total);
        }
    }
    if let Some(absorbed) = &entry.absorbed {
        put_varint(out, absorbed.entries);
        put_dot(out, absorbed.by);
        put_signed(out, absorbed.total);
    }
    if !entry.is_live() {
        return;
    }
    if kind.is_counter() {
        put_signed(out, entry.total);
    }
    if kind == Kind::LWW {
        put_varint(out, entry.time >> LOGICAL_BITS);
        put_varint(out, entry.time as u16);
    } else if kind.has_time() {
        put_varint(out, entry.time);
    }
    if kind.has_value() || kind == Kind::Expiry {
        put_bytes(out, &entry.value);
    }
}

fn entry(input: &mut Decoder<'_>, source: &Bytes) -> Option<Entry> {
    let flags = input.byte()?;
    let kind = Kind::from_code(flags & KIND_MASK)?;
    let Dot { actor, seq } = input.dot()?;
    let index = match flags & HAS_INDEX {
        0 => 0,
        _ => input.varint().filter(|index: &u16| *index > 0)?,
    };
    let mut entry = Entry::new(EntryId { kind, actor, index }, seq);
    if kind.is_counter() {
        entry.first_seq = seq.checked_sub(input.varint()?).filter(|seq| *seq > 0)?;
    }
    if flags & HAS_REMOVAL != 0 {
        let mut removal = Removal {
            seq,
            by: input.dot()?,
            total: 0,
        };
        if kind.is_counter() {
            removal.seq = seq.checked_sub(input.varint()?)?;
            removal.total = input.signed()?;
        }
        entry.removal = Some((removal.seq >= entry.first_seq).then_some(removal)?);
    }
    if flags & HAS_ABSORBED != 0 {
        if !kind.is_counter() || entry.removal.is_some() {
            return None;
        }
        entry.absorbed = Some(Box::new(Absorbed {
            entries: input.varint()?,
            by: input.dot()?,
            total: input.signed()?,
        }));
    }
    if !entry.is_live() {
        return Some(entry);
    }
    if kind.is_counter() {
        entry.total = input.signed()?;
    }
    if kind == Kind::LWW {
        let (unix_ms, logical): (u64, u16) = (input.varint()?, input.varint()?);
        entry.time = unix_ms.checked_mul(1 << LOGICAL_BITS)? | u64::from(logical);
    } else if kind.has_time() {
        entry.time = input.varint()?;
    }
    if kind.has_value() {
        entry.value = input.bytes(source)?;
    } else if kind == Kind::Expiry {
        entry.value = input.bytes(source)?;
        let mut covered = Decoder::new(&entry.value);
        while covered.remaining() > 0 {
            covered.dot()?;
        }
    }
    (entry.value.len() <= MAX_VALUE_BYTES).then_some(entry)
}

/// Starts a delta, to which the caller appends rows with [`put_row`].
pub fn start_delta(partition: Partition, dot: Dot, capacity: usize) -> Vec<u8> {
    let mut out = Vec::with_capacity(capacity + 32);
    out.push(VERSION);
    put_varint(&mut out, partition);
    put_dot(&mut out, dot);
    out
}

/// Appends an encoded row to a delta or page.
pub fn put_row(out: &mut Vec<u8>, key: &[u8], row: &[u8]) {
    put_bytes(out, key);
    put_bytes(out, row);
}

/// A delta's partition and dot, and the position of its rows.
pub fn delta_header(delta: &[u8]) -> Option<(Partition, Dot, Decoder<'_>)> {
    let mut input = versioned(delta)?;
    Some((input.varint()?, input.dot()?, input))
}

/// The position after the version, which is where a page's rows begin.
pub fn versioned(source: &[u8]) -> Option<Decoder<'_>> {
    let mut input = Decoder::new(source);
    (input.byte()? == VERSION).then_some(input)
}

/// The storage keys and rows of a delta or page.
pub fn decode_rows(mut input: Decoder<'_>, source: &Bytes) -> Option<Vec<(Bytes, Row)>> {
    let mut rows: Vec<(Bytes, Row)> = Vec::new();
    while input.remaining() > 0 {
        let key = input.bytes(source)?;
        let (row, _) = decode_row(&input.bytes(source)?)?;
        if row.is_empty() || rows.last().is_some_and(|(last, _)| *last >= key) {
            return None;
        }
        rows.push((key, row));
    }
    Some(rows)
}
