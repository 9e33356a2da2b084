//! Generated RDB files and `DUMP` payloads, with every encoding of every type.

use quorate_fuzzer::{Rng, accepted, integer, mutate, pick};

use crate::encode::{self, length};
use crate::file::{RdbReader, Record};
use crate::listpack::Listpack;
use crate::types::*;
use crate::{Consumer, ConsumerGroup, PendingEntry, StreamCounters, Value, payload};

const MAX_BYTES: usize = 1 << 20;

/// A number, which also serves as a score and an expiry, or rarely other bytes.
fn element(rng: &mut Rng) -> Vec<u8> {
    match rng.u8(..40) {
        0 => pick(rng, &["", "nan", "inf", "-0", "1e999"]).into(),
        1 => vec![b'7'; pick(rng, &[63, 64, 127, 128, 253, 254, 4096, 16_384])],
        2..8 => integer(rng).to_string().into(),
        _ => rng.u32(..).to_string().into(),
    }
}

fn string(rng: &mut Rng, out: &mut Vec<u8>, bytes: &[u8]) {
    if rng.u8(..8) != 0 {
        return encode::string(out, bytes);
    }
    let runs = bytes.chunks(32);
    let runs = runs.flat_map(|run| [&[run.len() as u8 - 1], run].concat());
    let mut compressed = Vec::from_iter(runs);
    // Each of these back references adds 264 bytes.
    let references = pick(rng, &[0, 0, 0, 0, 0, 0, 1, 5000]);
    compressed.extend([0xe0, 0xff, 0].repeat(references));
    out.push(0xc3);
    length(out, compressed.len() as u64);
    length(out, (bytes.len() + 264 * references) as u64);
    out.extend(compressed);
}

fn listpack(elements: &[Vec<u8>]) -> Vec<u8> {
    let mut listpack = Listpack::new();
    for element in elements {
        match String::from_utf8_lossy(element).parse() {
            Ok(number) => listpack.integer(number),
            Err(_) => listpack.string(element),
        }
    }
    listpack.finish()
}

fn ziplist(rng: &mut Rng, elements: &[Vec<u8>]) -> Vec<u8> {
    let mut body = Vec::new();
    for element in elements {
        body.extend(pick(rng, &[&[0][..], &[0xfe, 0, 0, 0, 0]]));
        if rng.bool() {
            encode::string(&mut body, element);
        } else {
            let (tag, width) = pick(
                rng,
                &[
                    (0xc0, 2),
                    (0xd0, 4),
                    (0xe0, 8),
                    (0xf0, 3),
                    (0xfe, 1),
                    (0xf5, 0),
                ],
            );
            body.push(tag);
            body.extend(&rng.u64(..).to_le_bytes()[..width]);
        }
    }
    let size = (body.len() as u32 + 11).to_le_bytes();
    let count = (elements.len() as u16).to_le_bytes();
    [&size[..], &[0; 4], &count, &body, &[0xff]].concat()
}

fn zipmap(elements: &[Vec<u8>]) -> Vec<u8> {
    let mut out = vec![(elements.len() / 2) as u8];
    for (index, element) in elements.iter().enumerate() {
        out.push(element.len() as u8);
        // A value is preceded by the number of its unused bytes.
        out.extend((index % 2 == 1).then_some(0));
        out.extend(element);
    }
    out.push(0xff);
    out
}

fn stream(rng: &mut Rng, out: &mut Vec<u8>, elements: &[Vec<u8>]) {
    let mut id = u128::from(integer(rng) as u64) << 64;
    let entries = elements.chunks(2).map(|fields| {
        id = id.saturating_add(pick(rng, &[1, 1 << 63, 1 << 64, 1 << 100]));
        (id, Vec::from_iter(fields.iter().map(Vec::as_slice)))
    });
    let entries = Vec::from_iter(entries);
    length(out, entries.len().div_ceil(2) as u64);
    for node in entries.chunks(2) {
        encode::stream_node(out, node);
    }
    let counters = StreamCounters {
        length: entries.len() as u64,
        last_id: id,
        first_id: entries[0].0,
        max_deleted_id: 0,
        entries_added: entries.len() as u64,
    };
    let pending = entries.iter().take(3).map(|(id, _)| PendingEntry {
        id: *id,
        delivered_at_ms: integer(rng) as u64,
        deliveries: integer(rng) as u64,
    });
    let consumer = Consumer {
        pending: pending.collect(),
        name: element(rng),
        seen_at_ms: integer(rng) as u64,
    };
    let group = ConsumerGroup {
        name: element(rng),
        last_delivered_id: id,
        entries_read: Some(integer(rng) as u64),
        consumers: vec![consumer],
    };
    encode::stream_trailer(out, &counters, &[group]);
}

/// A type byte and a value.
fn value(rng: &mut Rng) -> Vec<u8> {
    let type_byte = rng.u8(..=ARRAY);
    let count = 6 * pick(rng, &[1, 1, 1, 1, 1, 2, 2, 2, 3, 3, 5, 50]);
    let elements = Vec::from_iter((0..count).map(|_| element(rng)));
    let mut out = vec![type_byte];
    if matches!(type_byte, HASH_METADATA | HASH_LISTPACK_EX) {
        out.extend(integer(rng).to_le_bytes());
    }
    let mut packed = match type_byte {
        STRING => element(rng),
        HASH_ZIPMAP => zipmap(&elements),
        LIST_ZIPLIST | ZSET_ZIPLIST | HASH_ZIPLIST => ziplist(rng, &elements),
        SET_LISTPACK | ZSET_LISTPACK | HASH_LISTPACK | HASH_LISTPACK_EX => listpack(&elements),
        SET_INTSET => [2, 2, rng.u32(..)].map(u32::to_le_bytes).concat(),
        LIST_QUICKLIST => {
            out.push(1);
            ziplist(rng, &elements)
        }
        LIST_QUICKLIST_2 => {
            out.extend([1, rng.u8(1..=2)]);
            listpack(&elements)
        }
        STREAM | STREAM_2 | STREAM_3 | STREAM_4 | STREAM_5 => {
            out[0] = pick(rng, &[type_byte, STREAM_2]);
            stream(rng, &mut out, &elements);
            return out;
        }
        MODULE_2 | ARRAY => {
            (0..rng.u8(..8)).for_each(|_| length(&mut out, integer(rng) as u64));
            return out;
        }
        _ => {
            length(&mut out, count as u64);
            for member in &elements {
                if type_byte == HASH_METADATA {
                    length(&mut out, integer(rng) as u64);
                }
                string(rng, &mut out, member);
                if matches!(type_byte, ZSET | HASH | HASH_METADATA | VALKEY_HASH_2) {
                    encode::string(&mut out, integer(rng).to_string().as_bytes());
                }
                if matches!(type_byte, ZSET_2 | VALKEY_HASH_2) {
                    out.extend(rng.u64(..).to_le_bytes());
                }
            }
            return out;
        }
    };
    if rng.u8(..4) == 0 {
        mutate::bytes(rng, &mut packed);
    }
    string(rng, &mut out, &packed);
    out
}

fn check(value: &Value) {
    assert!(value.strings().map(Vec::len).sum::<usize>() <= MAX_BYTES);
}

#[test]
fn fuzz_restore() {
    let generate = |rng: &mut Rng| {
        let mut bytes = value(rng);
        if rng.bool() {
            mutate::bytes(rng, &mut bytes);
        }
        payload::append_footer(&mut bytes);
        bytes
    };
    quorate_fuzzer::run("restore", 5000, generate, |bytes| {
        _ = payload::decode_libraries(bytes, MAX_BYTES);
        let whole = accepted(payload::decode(bytes, MAX_BYTES)).inspect(check);
        for part in payload::decode_parts(bytes, MAX_BYTES)
            .into_iter()
            .flatten()
        {
            assert!(accepted(part).inspect(check).is_some() || whole.is_none());
        }
        whole.is_some()
    });
}

#[test]
fn fuzz_rdb() {
    let generate = |rng: &mut Rng| {
        let mut file = pick(rng, &[b"REDIS0012", b"REDIS0004", b"VALKEY080"]).to_vec();
        let value = value(rng);
        crate::file::write_key(&mut file, rng.u8(..), b"key", Some(rng.u64(..)), value[0]);
        file.extend(&value[1..]);
        file.extend(b"\xff12345678");
        if rng.bool() {
            file = pick(rng, &crate::tests::FILES).to_vec();
        }
        // Zeros stand for a file without a checksum.
        file.truncate(file.len() - 8);
        mutate::bytes(rng, &mut file);
        file.extend([0; 8]);
        file
    };
    quorate_fuzzer::run("rdb", 3000, generate, |file| {
        let read = || {
            let mut reader = RdbReader::new(&file[..], MAX_BYTES)?;
            while let Some(record) = reader.next_record()? {
                if let Record::Key(key) = record {
                    check(&key.value);
                }
            }
            Ok::<_, crate::RdbError>(())
        };
        accepted(read()).is_some()
    });
}
