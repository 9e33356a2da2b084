//! The CommitLog broker's Prometheus metrics.

use prometheus::{Histogram, IntCounter, IntCounterVec, IntGauge};
use quorate_commit_log_core::{Broker, Millis, ProduceOutcome, Task};
use quorate_server_base::metrics::{Registrar, Registry};

use super::Report;
use super::offset_metrics::OffsetMetrics;

/// The data thread's counters, and the gauges that it publishes periodically.
#[derive(Clone)]
pub struct Metrics {
    /// Client requests.
    pub requests: IntCounter,
    /// Completed produce requests.
    pub produced: IntCounter,
    /// Produce requests that failed through no fault of the client.
    pub unserved: IntCounter,
    /// Produce latency.
    pub produce_seconds: Histogram,
    /// Malformed or unsupported requests.
    pub malformed: IntCounter,
    /// Failed produce requests with `acks=0`.
    pub acks0_failures: IntCounter,
    /// Connections on which SASL failed.
    pub authentication_failures: IntCounter,
    /// Requests after which a quota muted the connection.
    pub throttled: IntCounter,
    /// Consumers' cold reads that gave way to producers.
    pub throttled_reads: IntCounter,
    /// Connections beyond the limit.
    pub refused: IntCounter,
    /// Stalled connections that were closed to free memory.
    pub evicted: IntCounter,
    /// The duration of a flush round.
    pub flush_seconds: Histogram,
    /// The bytes verified by scrubbing.
    pub verified_bytes: IntCounter,
    /// Corruptions found by scrubbing.
    pub damaged: IntCounter,
    /// The errors of [`Broker::take_errors`], by task.
    pub errors: IntCounterVec,
    partitions: IntGauge,
    offline: IntGauge,
    lagging: IntGauge,
    unassigned: IntGauge,
    clients: IntGauge,
    leaders: IntGauge,
    moving: IntGauge,
    open_transactions: IntGauge,
    under_replicated: IntGauge,
    under_min_isr: IntGauge,
    producer_states: IntGauge,
    forgotten_producers: IntCounter,
    refused_producer_batches: IntCounter,
    full_copies: IntCounter,
    catch_up_bytes: IntCounter,
    offsets: OffsetMetrics,
}

impl Metrics {
    /// Registers them.
    pub fn new(registry: &Registry, max_offset_series: usize) -> Result<Self, prometheus::Error> {
        let add = Registrar::new(registry, "quorate_commit_log");
        let histogram = |name, help, first| add.histogram(name, help, first, 18);
        let errors = add.counters(
            "background_errors_total",
            "Storage errors, failed deletions and undecodable internal records; the log has the cause",
            &["operation"],
        )?;
        for task in Task::ALL {
            errors.with_label_values(&[task.label()]).reset();
        }
        Ok(Self {
            errors,
            requests: add.counter(
                "requests_total",
                "Kafka requests received",
            )?,
            produced: add.counter(
                "produced_total",
                "Completed produce requests",
            )?,
            unserved: add.counter(
                "unserved_total",
                "Produce requests that failed with a server error or timed out",
            )?,
            produce_seconds: histogram(
                "produce_seconds",
                "Produce latency, from request to response",
                0.001,
            )?,
            malformed: add.counter(
                "malformed_requests_total",
                "Malformed or unsupported requests; each closes its connection",
            )?,
            acks0_failures: add.counter(
                "acks0_failures_total",
                "Produce requests with acks=0 that failed: their records were dropped and the connection closed",
            )?,
            authentication_failures: add.counter(
                "authentication_failures_total",
                "Connections on which SASL authentication failed",
            )?,
            throttled: add.counter(
                "throttled_requests_total",
                "Requests that exceeded a byte-rate quota",
            )?,
            throttled_reads: add.counter(
                "throttled_reads_total",
                "Fetches of old data that were throttled because such reads delayed fsyncs",
            )?,
            refused: add.counter(
                "refused_connections_total",
                "Connections refused because maxClients or the memory for connections was reached",
            )?,
            evicted: add.counter(
                "dismissed_connections_total",
                "Stalled connections closed to free buffer memory",
            )?,
            flush_seconds: histogram(
                "flush_seconds",
                "Duration of one fsync round over all partitions with new records",
                0.000_05,
            )?,
            verified_bytes: add.counter(
                "verified_bytes_total",
                "Log bytes whose checksums were verified by scrubbing",
            )?,
            damaged: add.counter(
                "damaged_total",
                "Corruptions found by scrubbing",
            )?,
            partitions: add.gauge(
                "partitions",
                "Partition replicas on this broker",
            )?,
            offline: add.gauge(
                "offline_partitions",
                "Offline partitions: corrupt, failed or without a leader. The lowest live broker adds those with no live replica",
            )?,
            lagging: add.gauge(
                "lagging_partitions",
                "Under-replicated partitions in which this broker is a follower outside the ISR",
            )?,
            unassigned: add.gauge(
                "unread_partitions",
                "Partitions that a consumer group subscribes to but has not assigned for a minute",
            )?,
            clients: add.gauge("clients", "Connected clients")?,
            leaders: add.gauge(
                "leader_partitions",
                "Partitions that this broker leads",
            )?,
            under_replicated: add.gauge(
                "under_replicated_partitions",
                "Partitions led by this broker with a replica outside the ISR",
            )?,
            under_min_isr: add.gauge(
                "under_min_isr_partitions",
                "Partitions led by this broker whose ISR is smaller than min.insync.replicas",
            )?,
            open_transactions: add.gauge(
                "open_transactions",
                "Open transactions in the partitions that this broker leads, counted once per partition",
            )?,
            moving: add.gauge(
                "moving_partitions",
                "Partitions of the cluster that are being reassigned",
            )?,
            producer_states: add.gauge(
                "producer_states",
                "Idempotent producer states in memory: one for each producer and partition",
            )?,
            forgotten_producers: add.counter(
                "forgotten_producer_states_total",
                "Producer states dropped after at least 15 idle minutes, because memory was short",
            )?,
            refused_producer_batches: add.counter(
                "refused_producer_batches_total",
                "Batches of new idempotent producers refused because active ones fill their memory",
            )?,
            full_copies: add.counter(
                "full_copies_total",
                "Replicas outside the ISR that began to copy their leader into an empty log",
            )?,
            catch_up_bytes: add.counter(
                "catch_up_bytes_total",
                "Record bytes received for replicas outside the ISR",
            )?,
            offsets: OffsetMetrics::new(registry, max_offset_series)?,
        })
    }

    /// Records completed produce requests.
    pub fn record_produces(&self, produced: &[ProduceOutcome], now: Millis) {
        for one in produced {
            self.produced.inc();
            self.unserved.inc_by(u64::from(!one.is_served));
            self.produce_seconds
                .observe((now - one.received_at) as f64 / 1000.0);
        }
    }

    /// Sets the gauges from a report.
    pub fn publish(&self, report: &Report) {
        self.partitions.set(report.partitions as i64);
        self.offline
            .set((report.offline.len() + report.without_live_replica) as i64);
        self.lagging.set(report.under_replicated as i64);
        self.unassigned.set(report.unassigned as i64);
        self.clients.set(report.clients as i64);
    }

    /// Copies the counters that the broker keeps itself.
    pub fn publish_counters(&self, broker: &Broker) {
        let raise = |counter: &IntCounter, value: u64| counter.inc_by(value - counter.get());
        let producers = broker.producer_stats();
        self.producer_states.set(producers.states as i64);
        raise(&self.forgotten_producers, producers.forgotten);
        raise(&self.refused_producer_batches, producers.refused_batches);
        let recovery = broker.recovery_counters();
        raise(&self.full_copies, recovery.full_copies);
        raise(&self.catch_up_bytes, recovery.catch_up_bytes);
    }

    /// Updates the ISR and offset gauges.
    pub fn publish_partitions(&mut self, broker: &Broker, now: Millis) {
        let isr = broker.isr_stats();
        self.leaders.set(isr.leaders as i64);
        self.under_replicated.set(isr.under_replicated as i64);
        self.under_min_isr.set(isr.under_min_isr as i64);
        self.open_transactions
            .set(broker.open_transactions() as i64);
        let metadata = broker.cluster_metadata();
        self.moving
            .set((metadata.moving_partitions() + metadata.reassigning_partitions()) as i64);
        self.offsets.refresh(broker, now);
    }
}
