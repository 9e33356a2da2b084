//! Stored logs, divided by attempt, rank and stream.

use super::*;
use crate::log_buffer::LogBuffer;
use crate::proto::Stream;
use crate::storage::{log_index_key, read_log_frames};

fn send(fixture: &mut Fixture, buffer: &LogBuffer) {
    let id = fixture.running()[0].0;
    fixture.report(id, buffer.report(id, None, &mut 1000));
}

fn frames(fixture: &Fixture, offset: u64) -> Vec<String> {
    let (frames, end) = read_log_frames(&fixture.store, 1, offset).unwrap();
    assert_eq!(frames.last().unwrap().end, end);
    let lines = frames.iter().map(|it| {
        format!(
            "{} {} {} {}",
            it.attempt,
            it.stream.name(),
            it.offset,
            it.data.escape_ascii()
        )
    });
    lines.collect()
}

#[test]
fn frames_have_stream_offsets_across_repeated_reports_and_gaps() {
    let (mut fixture, mut buffer) = (Fixture::new(), LogBuffer::default());
    fixture.submit(json!({})).unwrap();
    buffer.push(b"ab");
    buffer.push_stream(Stream::Stderr, b"XY");
    send(&mut fixture, &buffer);
    buffer.push_stream(Stream::Stderr, b"Z");
    send(&mut fixture, &buffer);
    buffer.push(b"cde");
    buffer.acknowledge(7);
    send(&mut fixture, &buffer);
    assert_eq!(
        frames(&fixture, 0),
        [
            "1 stdout 0 ab",
            "1 stderr 0 XY",
            "1 stderr 2 Z",
            "1 stdout 4 e"
        ]
    );
    assert_eq!(frames(&fixture, 3)[0], "1 stderr 1 Y");
    assert_eq!(frames(&fixture, 8), ["1 stdout 4 e"]);
    assert_eq!(
        read_log(&fixture.store, 1, 0).unwrap().0,
        b"abXYZ\n[2 bytes of output were dropped]\ne"
    );
}

#[test]
fn a_chunk_without_an_index_is_merged_output() {
    let (mut fixture, mut buffer) = (Fixture::new(), LogBuffer::default());
    fixture.submit(json!({})).unwrap();
    buffer.push_stream(Stream::Stderr, b"XY");
    send(&mut fixture, &buffer);
    let index = stored_key(log_index_key(1, 2).as_bytes());
    let writes = vec![BatchWrite::Delete(index.into())];
    fixture.store.write(Batch { writes }).unwrap();
    assert_eq!(frames(&fixture, 1), ["0 stdout 1 Y"]);
}
