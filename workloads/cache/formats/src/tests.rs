//! Tests with the files that three servers saved after the commands of `testdata/commands.txt`.

use fastrand::Rng;

use crate::file::{KeyValue, RdbReader, Record};
use crate::input::Input;
use crate::listpack::{self, Listpack};
use crate::{RdbError, Value, encode, payload, types};

pub const FILES: [&[u8]; 3] = [
    include_bytes!("../testdata/redis-6.rdb"),
    include_bytes!("../testdata/redis-8.rdb"),
    include_bytes!("../testdata/valkey-9.rdb"),
];
const MAX_BYTES: usize = 16 << 10;

fn read(file: &[u8]) -> Result<Vec<KeyValue>, RdbError> {
    let mut reader = RdbReader::new(file, MAX_BYTES)?;
    let mut keys = Vec::new();
    while let Some(record) = reader.next_record()? {
        if let Record::Key(key) = record {
            keys.push(key);
        }
    }
    Ok(keys)
}

fn find(file: &[u8], key: &str) -> KeyValue {
    read(file)
        .unwrap()
        .into_iter()
        .find(|it| it.key == key.as_bytes())
        .unwrap()
}

#[test]
fn every_encoding_decodes_to_what_was_written() {
    let long = "ab".repeat(40);
    for file in FILES {
        for (key, expected) in [
            ("integer", "-70000"),
            ("compressed", &long),
            (
                "list",
                "a 5 -5 -4000 30000 -8000000 2000000000 -9000000000000000000 007",
            ),
            ("intset", "-70000 1"),
            ("set", "a"),
            ("large-set", &long),
            ("hash", "a 1 b c"),
            ("large-hash", &format!("a {long}")),
            ("stream", "a 1 b 3 c 4"),
        ] {
            let strings = Vec::from_iter(find(file, key).value.strings().cloned());
            assert_eq!(String::from_utf8_lossy(&strings.join(&b' ')), expected);
        }
        let members = vec![("a".into(), f64::NEG_INFINITY), ("b".into(), 0.1)];
        assert_eq!(find(file, "zset").value, Value::SortedSet(members));
        let members = vec![(long.clone().into(), 2.5)];
        assert_eq!(find(file, "large-zset").value, Value::SortedSet(members));
        let volatile = find(file, "volatile");
        assert_eq!(
            (volatile.database, volatile.expires_at_ms),
            (3, Some(9_000_000_000_000))
        );
        let Value::Stream(stream) = find(file, "stream").value else {
            panic!("not a stream");
        };
        let pending = stream.groups[0].consumers[0].pending.iter().map(|it| it.id);
        assert_eq!(Vec::from_iter(pending), [1 << 64 | 9, 2 << 64]);
    }
}

#[test]
fn newer_features_are_named() {
    for (file, key, feature) in [
        (1, "array", "arrays"),
        (1, "vectors", "module type vectorset"),
        (1, "idempotent", "idempotent stream producers"),
        (1, "released", "stream entries released by XNACK"),
    ] {
        assert_eq!(
            find(FILES[file], key).value,
            Value::Unsupported(feature.into())
        );
    }
}

#[test]
fn field_expiry_is_read_from_redis_and_valkey() {
    for (file, key) in [(1, "field-ttl"), (1, "large-field-ttl"), (2, "field-ttl")] {
        let Value::VolatileHash(fields) = find(FILES[file], key).value else {
            panic!("{key} has no expiry in file {file}");
        };
        assert_eq!(
            (&fields[0].0[..], fields[0].2),
            (&b"a"[..], Some(9_000_000_000_000))
        );
    }
}

#[test]
fn a_truncated_or_damaged_file_is_refused() {
    let file = FILES[2];
    for at in 0..file.len() {
        assert!(read(&file[..at]).is_err(), "{at}");
        let mut damaged = file.to_vec();
        damaged[at] ^= 1;
        assert!(read(&damaged).is_err(), "{at}");
    }
}

#[test]
fn no_part_of_an_append_only_file_is_taken_for_a_snapshot() {
    let flagged = |file: &[u8], field: &[u8]| {
        let at = file.windows(field.len()).position(|it| it == field);
        let mut file = file.to_vec();
        file[at.unwrap() + field.len()] = 1;
        let end = file.len() - 8;
        file[end..].fill(0);
        file
    };
    let command = b"*2\r\n$3\r\nDEL\r\n$1\r\nk\r\n";
    for file in [
        flagged(FILES[0], b"aof-preamble\xc0"),
        flagged(FILES[1], b"aof-base\xc0"),
        flagged(FILES[2], b"aof-base\xc0"),
        [FILES[0], command].concat(),
        [FILES[2], b"#TS:1700000000\r\n"].concat(),
        command.to_vec(),
        b"file appendonly.aof.1.base.rdb seq 1 type b\n".to_vec(),
    ] {
        assert!(matches!(read(&file), Err(RdbError::AppendOnly)));
    }
}

#[test]
fn mutations_cause_no_panic_and_stay_within_the_memory_limit() {
    let mut accepted = 0;
    for seed in 0..6000 {
        let mut random = Rng::with_seed(seed);
        let mut file = random.choice(FILES).unwrap().to_vec();
        let end = file.len() - 8;
        file[end..].fill(0);
        for _ in 0..random.u8(1..4) {
            let bytes = [0, 0x7f, 0x80, 0x81, 0xc3, 0xff, random.u8(..)];
            file[random.usize(..end)] = random.choice(bytes).unwrap();
        }
        for key in read(&file).into_iter().flatten() {
            assert!(key.value.strings().map(Vec::len).sum::<usize>() <= MAX_BYTES);
            accepted += 1;
        }
    }
    assert!(accepted > 1000);
}

#[test]
fn declared_lengths_are_not_trusted() {
    let huge = b"\x81\x0f\xff\xff\xff\xff\xff\xff\xff";
    for start in [
        &[types::STRING][..],
        &[types::LIST],
        &[types::STRING, 0xc3, 0],
    ] {
        let mut bytes = [start, huge].concat();
        payload::append_footer(&mut bytes);
        assert!(payload::decode(&bytes, usize::MAX).is_err());
    }
    let mut empty_strings = [&[types::LIST][..], huge, &[0; 1000]].concat();
    payload::append_footer(&mut empty_strings);
    assert!(matches!(
        payload::decode(&empty_strings, MAX_BYTES),
        Err(RdbError::TooLarge)
    ));
}

#[test]
fn listpacks_round_trip_at_every_size_boundary() {
    let mut random = Rng::with_seed(1);
    for length in (0..130).chain(4090..4100).chain(16370..16390) {
        let number = random.i64(..) >> random.u8(..64);
        let mut pack = Listpack::new();
        pack.string(&vec![7; length]);
        pack.integer(number);
        let mut bytes = Vec::new();
        encode::string(&mut bytes, &pack.finish());
        let read = listpack::read(&mut Input::new(&mut &bytes[..], usize::MAX)).unwrap();
        assert_eq!(read, [vec![7; length], number.to_string().into()]);
    }
}

#[test]
fn zipmaps_and_streams_with_too_large_a_length_are_read() {
    let decode = |mut body: Vec<u8>| {
        crate::payload::append_footer(&mut body);
        crate::payload::decode(&body, 1 << 20).ok()
    };
    let long = vec![b'v'; 300];
    let zipmap = [
        &b"\x02\x01a\x01\x02b..\x01c\xfe\x2c\x01\0\0\0"[..],
        &long,
        b"\xff",
    ]
    .concat();
    let fields = vec![(b"a".to_vec(), b"b".to_vec()), (b"c".to_vec(), long)];
    for (length, expected) in [(zipmap.len(), Some(Value::Hash(fields))), (99, None)] {
        let mut body = vec![crate::types::HASH_ZIPMAP];
        crate::encode::string(&mut body, &zipmap[..length]);
        assert_eq!(decode(body), expected);
    }
    for (length, is_read) in [(0, false), (1, true), (7, true)] {
        let mut body = vec![crate::types::STREAM_2, 1];
        crate::encode::stream_node(&mut body, &[(1, vec![&b"f"[..], b"v"])]);
        let counters = crate::StreamCounters {
            length,
            last_id: 1,
            entries_added: 7,
            ..Default::default()
        };
        crate::encode::stream_trailer(&mut body, &counters, &[]);
        let found = matches!(decode(body), Some(Value::Stream(it)) if it.counters.length == 1);
        assert_eq!(found, is_read);
    }
}
