//! Tests of record batches and framing.

use bytes::Bytes;
use proptest::prelude::*;

use crate::apis::{FetchAnswer, FetchRequest, FetchedPartition, FetchedTopic, MetadataRequest};
use crate::{
    BadBatch, Batch, BatchHead, NewRecord, Reader, RequestHead, Stamp, answer, batch_of, call,
    read_answer, read_request,
};

/// Five records; the later ones have keys, too.
fn batch() -> Vec<u8> {
    let texts: Vec<_> = (0..5).map(|at| at.to_string()).collect();
    let records = (0..).zip(&texts).map(|(at, text)| {
        let (timestamp, value) = (at * 7 - 9, Some(text.as_bytes()));
        NewRecord {
            timestamp,
            key: value.filter(|_| timestamp > 0),
            value,
        }
    });
    let stamp = Stamp {
        producer: 7,
        epoch: 1,
        sequence: i32::MAX - 1,
    };
    batch_of(&records.collect::<Vec<_>>(), stamp)
}

#[test]
fn records_come_back_with_their_offsets_and_times() {
    let bytes = batch();
    let batch = Batch::first(&bytes).unwrap();
    assert_eq!((batch.head.count, batch.head.last_offset()), (5, 4));
    assert_eq!(
        (batch.head.base_timestamp, batch.head.newest_timestamp),
        (-9, 19)
    );
    assert_eq!(batch.head.last_sequence(), 2, "the sequence wraps to 0");
    for (at, record) in (0..).zip(batch.records()) {
        let (record, text) = (record.unwrap(), at.to_string());
        assert_eq!((record.offset, record.timestamp), (at, at * 7 - 9));
        assert_eq!(record.value, Some(text.as_bytes()));
        assert_eq!(record.key.is_some(), record.timestamp > 0);
    }
    assert_eq!(batch.records().count(), 5);
}

#[test]
fn a_batch_is_whole_or_it_is_none() {
    let bytes = batch();
    for length in 0..bytes.len() {
        let needs = if length < BatchHead::BYTES {
            BatchHead::BYTES
        } else {
            bytes.len()
        };
        let found = Batch::first(&bytes[..length]).err();
        assert_eq!(found, Some(BadBatch::Short { needs }));
    }
    for bit in 16 * 8..bytes.len() * 8 {
        let mut changed = bytes.clone();
        changed[bit / 8] ^= 1 << (bit % 8);
        assert!(Batch::first(&changed).is_err(), "bit {bit}");
    }
}

proptest! {
    /// Record iteration terminates on arbitrary bytes.
    #[test]
    fn no_bytes_make_it_panic(damage in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..9)) {
        let mut bytes = batch();
        let records = &mut bytes[BatchHead::BYTES..];
        for (at, byte) in damage {
            records[at.index(records.len())] = byte;
        }
        let head = BatchHead::read(&bytes).unwrap();
        let batch = Batch { head, bytes: &bytes };
        prop_assert!(batch.records().count() <= bytes.len());
    }
}

#[test]
fn a_call_and_its_answer_are_frames() {
    for version in [4, 12] {
        let request = FetchRequest {
            max_bytes: 9,
            ..FetchRequest::default()
        };
        let frame = call(3, version, "me", &request).concat();
        assert_eq!(frame[..4], (frame.len() as u32 - 4).to_be_bytes());
        let mut reader = Reader::new(Bytes::from(frame).slice(4..), 9);
        let head = RequestHead::read(&mut reader).unwrap();
        assert_eq!((head.api, head.version, head.correlation), (1, version, 3));
        assert_eq!(head.client.as_deref(), Some("me"));
        assert_eq!(read_request(&mut reader, version), Ok(request));
        // The large payload is a separate chunk between two small ones.
        let records = [1, 9000, 2].map(|length| FetchedPartition {
            records: Some(Bytes::from(vec![7; length])),
            aborted: None,
            ..FetchedPartition::default()
        });
        let topic = FetchedTopic {
            name: "t".into(),
            id: 0,
            partitions: records.into(),
        };
        let fetched = FetchAnswer {
            topics: vec![topic],
            ..FetchAnswer::default()
        };
        let pieces = answer::<FetchRequest>(3, version, &fetched);
        assert_eq!(pieces.len(), 3);
        let frame = pieces.concat();
        assert_eq!(frame[..4], (frame.len() as u32 - 4).to_be_bytes());
        let mut reader = Reader::new(Bytes::from(frame).slice(4..), 9);
        assert_eq!(
            read_answer::<FetchRequest>(&mut reader, version),
            Ok((3, fetched))
        );
    }
}

#[test]
fn librdkafka_asks_for_all_topics_with_bytes_to_spare() {
    let sent = b"\0\x03\0\x09\0\0\0\x03\0\x07rdkafka\0\0\0\0\0\x01\0\0\0";
    let mut reader = Reader::new(Bytes::from_static(sent), 9);
    let head = RequestHead::read(&mut reader).unwrap();
    let request: MetadataRequest = read_request(&mut reader, head.version).unwrap();
    assert_eq!((request.topics, request.creates), (None, false));
}
