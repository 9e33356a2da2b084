//! Tests of the broker's event loop, with Kafka requests over TCP.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};

use bytes::Bytes;
use quorate_commit_log_core::{Settings, TopicSettings};
use quorate_kafka::apis::*;
use quorate_kafka::{
    NewRecord, ProducerStamp, Reader, Request, build_batch, encode_request, read_response,
};
use quorate_server_base::client_memory::{Limits, Use};
use quorate_server_base::metrics::Registry;
use quorate_server_base::refusals::{Cause, is_recent};
use quorate_store::MemFs;

use super::*;

const HELD: usize = 6 << 20;

pub(crate) struct Member {
    metrics: Metrics,
    memory: ClientMemory,
    address: SocketAddr,
    pub(crate) running: Running,
    stop: CancellationToken,
    pub(crate) runtime: tokio::runtime::Runtime,
}

impl Member {
    pub(crate) fn start(disk: &MemFs) -> Self {
        let runtime = tokio::runtime::Runtime::new().unwrap();
        let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
        let address = listener.local_addr().unwrap();
        let settings = Settings {
            cluster: "c".into(),
            broker: 0,
            host: "127.0.0.1".into(),
            port: address.port(),
            zone: String::new(),
            brokers: 1,
            heartbeat_interval: 100,
            max_replica_lag: 1000,
            partitions: 1,
            auto_create_topics: true,
            max_request_bytes: 4 << 20,
            max_partitions: 10,
            max_fetch_bytes: 1 << 20,
            move_bytes_per_second: 1 << 20,
            initial_rebalance_delay: 0,
            scrub_interval: 1000,
            retention_check_interval: quorate_commit_log_core::RETENTION_CHECK_INTERVAL,
            offsets_retention: quorate_commit_log_core::OFFSETS_RETENTION,
            topic: TopicSettings::default(),
            boot_id: 1,
            seed: 1,
        };
        let alone = StandaloneController::open(Arc::new(disk.clone()), 0).unwrap();
        let broker = Broker::open(Arc::new(disk.clone()), settings, now()).unwrap();
        let options = Options {
            external_listener: None,
            max_clients: 4,
            max_request_bytes: 4 << 20,
            memory: ClientMemory::new(Limits {
                connections: 0,
                requests: HELD,
                replies: HELD,
            }),
            max_peer_queue_bytes: HELD,
            disk: Arc::new(disk.clone()),
            drain_timeout: Duration::from_secs(60),
            tls: None,
            client_ca: None,
            issuer: None,
            heartbeat: Heartbeat::default(),
            metrics: Metrics::new(&Registry::new(), 1000).unwrap(),
        };
        let stop = CancellationToken::new();
        Self {
            metrics: options.metrics.clone(),
            memory: options.memory.clone(),
            address,
            running: start(
                listener,
                broker,
                Mode::Standalone(Box::new(alone)),
                options,
                stop.clone(),
            )
            .unwrap(),
            stop,
            runtime,
        }
    }

    fn client(&self) -> TcpStream {
        let client = TcpStream::connect(self.address).unwrap();
        client
            .set_read_timeout(Some(Duration::from_secs(10)))
            .unwrap();
        client
    }

    /// Creates the topic `t` and produces these values.
    pub(crate) fn write(&self, values: &[&[u8]]) {
        let client = self.client();
        let topic = MetadataRequestTopic::named("t");
        let request = MetadataRequest {
            topics: Some(vec![topic]),
            ..MetadataRequest::default()
        };
        send(&client, 9, &request);
        let found = receive::<MetadataRequest>(&client, 9);
        assert_eq!(found.brokers[0].port, i32::from(self.address.port()));
        for value in values {
            send(&client, 9, &produce(value));
            let response = receive::<ProduceRequest>(&client, 9);
            assert_eq!(response.topics[0].partitions[0].error.0, 0);
        }
    }

    pub(crate) fn stop(self) {
        self.stop.cancel();
        self.runtime.block_on(self.running.join()).unwrap();
    }
}

fn send<R: Request>(mut client: &TcpStream, version: i16, request: &R) {
    let frame = encode_request(1, version, "me", request).concat();
    client.write_all(&frame).unwrap();
}

fn receive<R: Request>(mut client: &TcpStream, version: i16) -> R::Response {
    let mut length = [0; 4];
    client.read_exact(&mut length).unwrap();
    let mut frame = vec![0; u32::from_be_bytes(length) as usize];
    client.read_exact(&mut frame).unwrap();
    let mut reader = Reader::new(Bytes::from(frame), 1000);
    read_response::<R>(&mut reader, version).unwrap().1
}

fn produce(value: &[u8]) -> ProduceRequest {
    let record = NewRecord {
        value: Some(value),
        ..NewRecord::default()
    };
    let partition = ProducePartition {
        index: 0,
        records: Some(build_batch(&[record], ProducerStamp::NONE).into()),
    };
    let topic = ProduceTopic {
        name: "t".into(),
        partitions: vec![partition],
    };
    ProduceRequest {
        acks: -1,
        timeout_ms: 10_000,
        topics: vec![topic],
        ..ProduceRequest::default()
    }
}

fn fetch(offset: i64) -> FetchRequest {
    let partition = FetchPartition {
        offset,
        max_bytes: 1 << 20,
        ..FetchPartition::default()
    };
    let topic = FetchTopic {
        name: "t".into(),
        id: 0,
        partitions: vec![partition],
    };
    FetchRequest {
        max_wait_ms: 10_000,
        min_bytes: 1,
        max_bytes: 1 << 20,
        topics: vec![topic],
        ..FetchRequest::default()
    }
}

#[test]
fn produced_records_are_fetched_after_a_restart() {
    let disk = MemFs::default();
    let member = Member::start(&disk);
    member.write(&[]);
    let (producer, consumer) = (member.client(), member.client());
    // The fetch is delayed and then woken. The producer pipelines its requests.
    send(&consumer, 12, &fetch(0));
    let values = [1, 100_000, 2].map(|length| vec![7; length]);
    for value in &values {
        send(&producer, 9, &produce(value));
    }
    for offset in 0..3 {
        let response = receive::<ProduceRequest>(&producer, 9);
        assert_eq!(response.topics[0].partitions[0].base_offset, offset);
    }
    let found = receive::<FetchRequest>(&consumer, 12);
    assert!(found.topics[0].partitions[0].high_watermark > 0);
    member.stop();
    let member = Member::start(&disk);
    let consumer = member.client();
    send(&consumer, 12, &fetch(1));
    let found = receive::<FetchRequest>(&consumer, 12);
    let records = found.topics[0].partitions[0].records.clone().unwrap();
    assert!(
        (100_000..101_000).contains(&records.len()),
        "{}",
        records.len()
    );
    member.stop();
}

#[test]
fn a_bad_request_closes_only_its_connection() {
    let member = Member::start(&MemFs::default());
    let good = member.client();
    for bytes in [
        &b"GET / HTTP/1.1\r\n\r\n"[..],
        &[0, 0, 0, 9, 0, 99, 0, 0, 0, 0, 0, 0, 0],
    ] {
        let mut client = member.client();
        client.write_all(bytes).unwrap();
        let mut rest = Vec::new();
        let _ = client.read_to_end(&mut rest);
        assert_eq!(rest, b"");
    }
    send(&good, 3, &ApiVersionsRequest::default());
    assert!(!receive::<ApiVersionsRequest>(&good, 3).apis.is_empty());
    member.stop();
}

fn wait(what: &str, condition: impl Fn() -> bool) {
    let started = std::time::Instant::now();
    while !condition() {
        assert!(started.elapsed() < Duration::from_secs(60), "{what}");
        std::thread::sleep(Duration::from_millis(10));
    }
}

/// Stops a broker while a fetch waits for records. Returns the consumer's connection.
fn stop_during_fetch(max_wait_ms: i32) -> TcpStream {
    let member = Member::start(&MemFs::default());
    member.write(&[]);
    wait("the broker has been without clients", || {
        let report = member.running.reports.borrow();
        report.topics > 0 && report.clients == 0
    });
    let (consumer, requests) = (member.client(), member.metrics.requests.get());
    let request = FetchRequest {
        max_wait_ms,
        ..fetch(0)
    };
    send(&consumer, 12, &request);
    wait("the fetch is in flight", || {
        member.metrics.requests.get() > requests
    });
    member.stop();
    consumer
}

#[test]
fn an_in_flight_fetch_is_answered_at_shutdown() {
    let consumer = stop_during_fetch(500);
    assert_eq!(receive::<FetchRequest>(&consumer, 12).topics.len(), 1);
}

#[test]
fn shutdown_does_not_wait_for_a_long_fetch() {
    let mut response = Vec::new();
    let mut consumer = stop_during_fetch(30_000);
    consumer.read_to_end(&mut response).unwrap();
    assert_eq!(response, b"");
}

#[test]
fn a_slow_reader_gets_backpressure_and_every_response() {
    let member = Member::start(&MemFs::default());
    member.write(&[&vec![7; 1_000_000]]);
    let (client, requested) = (member.client(), 200);
    (0..requested).for_each(|_| send(&client, 12, &fetch(0)));
    let held = || member.memory.used(Use::Reply);
    wait("a response is buffered", || held() >= 1_000_000);
    assert!(held() < 2_000_000, "{}", held());
    for _ in 0..requested {
        let found = receive::<FetchRequest>(&client, 12);
        let records = found.topics[0].partitions[0].records.as_ref();
        assert!(records.unwrap().len() > 1_000_000);
    }
    member.stop();
}

#[test]
fn a_stalled_request_is_evicted_and_counted_as_a_refusal() {
    let member = Member::start(&MemFs::default());
    member.write(&[]);
    let mut stalled = member.client();
    let mut start = vec![0; 2048];
    start[..4].copy_from_slice(&(4_u32 << 20).to_be_bytes());
    stalled.write_all(&start).unwrap();
    wait("the whole length is reserved", || {
        member.memory.used(Use::Request) == 4 << 20
    });
    member.write(&[&vec![7; 1_000_000]]);
    assert_eq!(member.metrics.evicted.get(), 1);
    assert!(is_recent(Cause::MemoryFull));
    member.stop();
}

#[test]
fn an_announced_length_reserves_nothing() {
    let member = Member::start(&MemFs::default());
    let mut silent = member.client();
    silent.write_all(&(4_u32 << 20).to_be_bytes()).unwrap();
    member.write(&[&vec![7; 1_000_000]]);
    assert_eq!(member.metrics.evicted.get(), 0);
    member.stop();
}

#[test]
fn half_sent_requests_that_exceed_the_budget_all_finish() {
    let member = Member::start(&MemFs::default());
    member.write(&[]);
    let frame = encode_request(1, 9, "me", &produce(&vec![7; 3_500_000])).concat();
    let (first, rest) = frame.split_at(HELD / 2);
    std::thread::scope(|scope| {
        for mut client in [(); 3].map(|()| member.client()) {
            scope.spawn(move || {
                for part in first.chunks(HELD / 8).chain([rest]) {
                    client.write_all(part).unwrap();
                    std::thread::sleep(Duration::from_millis(200));
                }
                assert_eq!(receive::<ProduceRequest>(&client, 9).topics.len(), 1);
            });
        }
    });
    assert_eq!(member.metrics.evicted.get(), 0);
    member.stop();
}
