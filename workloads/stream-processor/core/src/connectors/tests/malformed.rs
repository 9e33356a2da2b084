//! Malformed responses and records cause errors, and no panic or endless loop.

use quorate_kafka::{
    Batch, BatchHeader, NewRecord, ProducerStamp, build_batch_with_headers, encode_headers,
};

use super::fixture::Fixture;

const SQL: &str = "
CREATE TABLE input (v STRING, h MAP<STRING, BYTES> METADATA FROM 'headers') WITH ('connector' = 'kafka', 'topic' = 'in',
  'format' = 'raw', 'scan.startup.mode' = 'earliest-offset', 'properties.group.id' = 'g');
CREATE TABLE sink (v STRING, h MAP<STRING, BYTES> METADATA FROM 'headers') WITH ('connector' = 'kafka', 'topic' = 'out', 'format' = 'raw');
INSERT INTO sink SELECT * FROM input;";

fn batch() -> Vec<u8> {
    let mut headers = Vec::new();
    encode_headers(&[(b"name", Some(b"value")), (b"null", None)], &mut headers);
    let record = NewRecord {
        value: Some(b"text"),
        ..NewRecord::default()
    };
    build_batch_with_headers(&[(record, &headers[..]); 3], ProducerStamp::NONE, false)
}

#[test]
fn a_source_passes_malformed_records_that_have_a_valid_checksum() {
    let (mut test, mut random) = (Fixture::new(SQL), fastrand::Rng::with_seed(1));
    test.config.dead_letter_topic = Some("dead".into());
    for _ in 0..2000 {
        let mut bytes = batch();
        let (header, at) = (
            BatchHeader::read(&bytes).unwrap(),
            random.usize(BatchHeader::BYTES..bytes.len()),
        );
        bytes[at] = random.u8(..);
        test.kafka.append_batch(
            "in",
            0,
            Batch {
                header,
                bytes: &bytes,
            }
            .with_max_timestamp(0),
        );
    }
    let mut source = test.start(None);
    test.read(&mut source, 500);
    let status = source.status();
    assert!(
        status.lag_records == 0 && status.records_in > 2000 && status.undecodable_records > 0,
        "{status:?}"
    );
}

#[test]
fn malformed_responses_cause_no_panic() {
    let mut rows = 0;
    for seed in 0..30 {
        let (mut test, mut random) = (Fixture::new(SQL), fastrand::Rng::with_seed(seed));
        let mut connectors = test.start(None);
        for _ in 0..60 {
            test.kafka.append_batch("in", 0, batch());
            rows += test.read(&mut connectors, 20).len();
            connectors.status();
            for frame in test
                .undelivered
                .iter_mut()
                .flat_map(|reply| &mut reply.result)
            {
                let mut bytes = frame.to_vec();
                if let Some(byte) = bytes.get_mut(random.usize(..3 * frame.len())) {
                    *byte = random.u8(..);
                }
                *frame = bytes.into();
            }
        }
    }
    assert!(rows > 0);
}
