//! Properties of the row encoding.

use fastrand::Rng;
use quorate_stream_sql::Value;

use crate::codec::{decode_row, encode_sort_key, row_bytes};
use crate::key_group_of;

fn value(rng: &mut Rng, variant: u8) -> Value {
    let length = rng.usize(..4);
    match variant {
        _ if rng.u8(..10) == 0 => Value::Null,
        0 => Value::Bool(rng.bool()),
        1 => Value::Int(rng.i64(..) >> rng.u32(..64)),
        2 => Value::Double(f64::from_bits(rng.u64(..))),
        3 => Value::Decimal(rng.i128(..) >> rng.u32(..128)),
        4 => String::from_iter((0..length).flat_map(|_| rng.choice(['\0', '\x01', '\x02', 'é'])))
            .as_str()
            .into(),
        5 => Value::Bytes(
            (0..length)
                .flat_map(|_| rng.choice([0, 1, 2, 255]))
                .collect(),
        ),
        _ => Value::List((0..length).map(|_| value(rng, variant - 6)).collect()),
    }
}

#[test]
fn rows_round_trip_and_sort_like_their_values() {
    let rng = &mut Rng::with_seed(1);
    let descending = |row: &[Value]| {
        let mut key = Vec::new();
        row.iter()
            .for_each(|value| encode_sort_key(value, true, false, &mut key));
        key
    };
    for _ in 0..10_000 {
        let variants = [rng.u8(..14), rng.u8(..14)];
        let [a, b] = [(); 2].map(|()| variants.map(|variant| value(rng, variant)));
        assert_eq!(decode_row(&mut &row_bytes(&a)[..]).unwrap(), a);
        assert_eq!(row_bytes(&a).cmp(&row_bytes(&b)), a.cmp(&b), "{a:?} {b:?}");
        assert_eq!(
            descending(&a).cmp(&descending(&b)),
            b.cmp(&a),
            "{a:?} {b:?}"
        );
    }
}

#[test]
fn malformed_rows_do_not_panic() {
    let rng = &mut Rng::with_seed(2);
    for _ in 0..10_000 {
        let mut bytes = row_bytes(&[rng.u8(..14), rng.u8(..14)].map(|variant| value(rng, variant)));
        let index = rng.usize(..bytes.len());
        assert!(decode_row(&mut &bytes[..index]).is_err());
        bytes[index] = rng.u8(..);
        let _ = decode_row(&mut &bytes[..]);
    }
    let nested = [&[0x21, 1][..], &[7; 100_000]].concat();
    assert!(decode_row(&mut &nested[..]).is_err());
}

#[test]
fn stored_encodings_and_key_groups_do_not_change() {
    let row = [
        Value::Null,
        Value::Bool(true),
        Value::Int(-300),
        Value::Double(1.0),
        Value::Decimal(5),
        "a\0".into(),
        Value::List([Value::Bytes([9].into())].into()),
    ];
    assert_eq!(row_bytes(&row), b"\x21\x07\x01\x03\x1d\xfe\xd4\x04\xbf\xf0\0\0\0\0\0\0\x51\x05\x05a\x01\x01\0\x07\x06\x09\0\0");
    assert_eq!(
        row.map(|value| key_group_of(&[value], 128)),
        [109, 73, 32, 40, 29, 100, 77]
    );
}
