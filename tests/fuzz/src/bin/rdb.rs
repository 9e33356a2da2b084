//! Fuzzes the decoding of RDB files and `DUMP` payloads.
#![no_main]

use quorate_cache_formats::file::{RdbReader, Record};
use quorate_cache_formats::{Value, encode, payload, types};

const MAX_BYTES: usize = 64 << 10;

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    if let Ok(mut reader) = RdbReader::new(input, MAX_BYTES) {
        while let Ok(Some(record)) = reader.next_record() {
            if let Record::Key(key) = record {
                check(&key.value);
            }
        }
    }
    // The fuzzer cannot guess a checksum.
    let mut bytes = input.to_vec();
    payload::append_footer(&mut bytes);
    if let Ok(value) = payload::decode(&bytes, MAX_BYTES) {
        check(&value);
    }
});

/// A value stays within the limit, and a stream is the same after it is encoded again.
fn check(value: &Value) {
    assert!(value.strings().map(Vec::len).sum::<usize>() <= MAX_BYTES);
    let Value::Stream(stream) = value else {
        return;
    };
    let entries = stream
        .entries
        .iter()
        .map(|(id, fields)| (*id, fields.iter().map(Vec::as_slice).collect()));
    let mut bytes = vec![types::STREAM_2];
    encode::length(&mut bytes, entries.len().div_ceil(3) as u64);
    for node in Vec::from_iter(entries).chunks(3) {
        encode::stream_node(&mut bytes, node);
    }
    encode::stream_trailer(&mut bytes, &stream.counters, &stream.groups);
    payload::append_footer(&mut bytes);
    assert_eq!(
        payload::decode(&bytes, usize::MAX).as_ref().ok(),
        Some(value)
    );
}
