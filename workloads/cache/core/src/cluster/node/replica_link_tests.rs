//! Tests the flow control and the acknowledged offset of a replication stream.

use std::time::Duration;

use super::EngineHandle;
use super::history::ReplicationState;
use super::replica_link::{ReplicaLink, SendContext};
use crate::cluster::bus::Position;
use crate::cluster::map::ProcessId;
use crate::{Engine, Settings};

const SECOND: Duration = Duration::from_secs(1);

/// A stream whose replica has resumed at offset 0 and acknowledged that message.
struct Stream {
    link: ReplicaLink,
    history: ReplicationState,
    now: Duration,
}

impl Stream {
    fn new(backlog_bytes: u64) -> Self {
        let (id, now) = (
            ProcessId {
                name: "replica".into(),
                incarnation: 1,
            },
            Duration::ZERO,
        );
        let mut stream = Self {
            link: ReplicaLink::new(id, 1, Some(Position::default()), now),
            history: ReplicationState::new(backlog_bytes),
            now,
        };
        assert_eq!(stream.send(0, 0), 1);
        stream.link.on_ack(1, now);
        stream
    }

    /// Appends blocks to the backlog, and returns the number of messages that a failover candidate gets.
    fn send(&mut self, blocks: usize, bytes: usize) -> usize {
        (0..blocks).for_each(|_| self.history.backlog.push(vec![0; bytes].into()));
        let context = SendContext {
            history: &self.history,
            snapshot_chunk_bytes: 1024,
            send_window: 16,
            heartbeat_interval: SECOND,
            chunks_per_report: u32::MAX,
            now: self.now,
        };
        let (engine, mut out) = (&mut Engine::new(Settings::default()), Vec::new());
        self.link.send_pending(
            &context,
            &mut EngineHandle { engine, now: 0 },
            true,
            &mut out,
        );
        out.len()
    }
}

#[test]
fn a_late_ack_does_not_count_once_the_replica_needs_a_snapshot() {
    let mut stream = Stream::new(10);
    assert_eq!(stream.send(1, 10), 1);
    stream.now += SECOND;
    assert_eq!(stream.send(2, 10), 0);
    assert_eq!(stream.link.acked_offset(), None);
    stream.link.on_ack(2, stream.now);
    assert!(!stream.link.is_healthy(stream.now, SECOND));
    assert!(!stream.link.holds_backlog_before(30, stream.now, SECOND));
}

#[test]
fn the_window_limits_messages_and_bytes() {
    for (bytes, window) in [(1, 16), (256 << 10, 8)] {
        let mut stream = Stream::new(8 << 20);
        let sent: usize = (0..=window).map(|_| stream.send(1, bytes)).sum();
        assert_eq!(sent, window);
        let end = stream.history.backlog.end();
        assert_eq!(stream.link.lag(end), usize::MAX);
        assert!(stream.link.holds_backlog_before(end, stream.now, SECOND));
        assert!(!stream.link.holds_backlog_before(end, SECOND, SECOND));
        stream.link.on_ack(2, stream.now);
        assert_eq!(stream.link.acked_offset(), Some(bytes as u64));
        assert_eq!((stream.send(0, 0), stream.link.lag(end)), (1, window));
        assert!(!stream.link.holds_backlog_before(end, stream.now, SECOND));
    }
}

#[test]
fn a_silent_replica_gets_heartbeats_until_it_disconnects() {
    let mut stream = Stream::new(10);
    for (millis, is_silent) in [(999, false), (1000, true)] {
        stream.now = Duration::from_millis(millis);
        assert_eq!(stream.send(0, 0), usize::from(is_silent));
        assert_eq!(stream.link.is_healthy(stream.now, SECOND), !is_silent);
    }
    stream.link.last_heard = None;
    assert_eq!(stream.send(1, 1), 0);
}

#[test]
fn a_large_block_is_sent_only_on_a_stream_that_the_replica_has_confirmed() {
    let mut stream = Stream::new(8 << 20);
    assert_eq!(stream.send(1, 3 << 20), 1);
    for stream_id in 2..5 {
        let (id, position) = (stream.link.id.clone(), Some(Position::default()));
        stream.link = ReplicaLink::new(id, stream_id, position, stream.now);
        assert_eq!(stream.send(0, 0), 1);
        assert_eq!(stream.link.in_flight_bytes(), 0);
    }
    stream.link.on_ack(1, stream.now);
    assert_eq!(stream.send(0, 0), 1);
    assert_eq!(stream.link.in_flight_bytes(), 3 << 20);
}
