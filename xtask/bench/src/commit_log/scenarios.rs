//! The scenarios of the CommitLog benchmark.

/// One benchmark scenario.
pub struct Scenario {
    pub name: &'static str,
    pub brokers: usize,
    pub replicas: i64,
    pub partitions: i64,
    /// The flush policies to compare: whether brokers sync before they acknowledge.
    pub syncs: &'static [bool],
    /// The number of partitions that a consumer replays from the disk meanwhile.
    pub replay: Option<i64>,
    /// Record size. `records` is their number.
    pub bytes: u64,
    pub records: u64,
    /// Records per second; `None` for as fast as possible.
    pub rate: Option<u64>,
    /// Producer settings in addition to `acks=all`. `None` consumes the previous scenario's records.
    pub settings: Option<&'static [&'static str]>,
}

const LARGE: Scenario = Scenario {
    name: "100 B, large batches",
    brokers: 1,
    replicas: 1,
    partitions: 1,
    syncs: &[true, false],
    replay: None,
    bytes: 100,
    records: 2_000_000,
    rate: None,
    settings: Some(&[]),
};

const CONSUMED: Scenario = Scenario {
    name: "100 B, large, consumed",
    settings: None,
    ..LARGE
};

pub const KIBIBYTE: Scenario = Scenario {
    name: "1 KiB, large batches",
    bytes: 1024,
    records: 200_000,
    ..LARGE
};

const PACED: Scenario = Scenario {
    name: "100 B, 100,000/s",
    records: 300_000,
    rate: Some(100_000),
    settings: Some(&["linger.ms=1"]),
    ..LARGE
};

const WIDE: Scenario = Scenario {
    name: "1,000 partitions",
    partitions: 1000,
    records: 1_000_000,
    settings: Some(&["linger.ms=100", "sticky.partitioning.linger.ms=0"]),
    ..LARGE
};

/// The scenarios by suite. Each suite runs on new brokers.
pub const SUITES: [(&str, &[Scenario]); 4] = [
    (
        "throughput",
        &[
            LARGE,
            CONSUMED,
            KIBIBYTE,
            Scenario {
                name: "100 B, idempotent",
                settings: Some(&["enable.idempotence=true"]),
                ..LARGE
            },
            Scenario {
                name: "100 B, transactional",
                settings: Some(&["transactional.id=bench"]),
                ..LARGE
            },
            WIDE,
        ],
    ),
    (
        "latency",
        &[
            // First, so that Kafka's request path is compiled before its latency is measured.
            Scenario {
                name: "100 B, unbatched",
                records: 10_000,
                settings: Some(&["batch.num.messages=1", "linger.ms=0"]),
                ..LARGE
            },
            PACED,
            Scenario {
                name: "replay, 1 partition",
                replay: Some(1),
                ..PACED
            },
            Scenario {
                name: "replay, 16 partitions",
                replay: Some(16),
                ..PACED
            },
        ],
    ),
    (
        "replicated",
        &[Scenario {
            name: "100 B, three replicas",
            brokers: 3,
            replicas: 3,
            records: 1_000_000,
            ..LARGE
        }],
    ),
    // One topic on three brokers, so that an open-file limit of 20,000 suffices.
    (
        "partitions",
        &[Scenario {
            name: "10,000 partitions",
            brokers: 3,
            partitions: 10_000,
            syncs: &[true],
            records: 500_000,
            ..WIDE
        }],
    ),
];
