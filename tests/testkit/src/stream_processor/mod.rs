//! Test support for StreamProcessor: a workload, an oracle for the example, and the release fixture.

pub(crate) mod fixture;
mod orders;
mod revenue;
pub(crate) mod running_fixture;
mod workload;

pub use orders::{OrderTopics, check_example};
pub use revenue::check_revenue_example;
pub use workload::PipelineWorkload;

/// A stateful job that needs no brokers.
pub const COUNTING_SQL: &str = "
CREATE TABLE numbers (n INT) WITH ('connector' = 'datagen', 'rows-per-second' = '10', 'fields.n.min' = '0', 'fields.n.max' = '5');
CREATE TABLE totals (n INT, total BIGINT) WITH ('connector' = 'blackhole');
INSERT INTO totals SELECT n, COUNT(*) FROM numbers GROUP BY n;";
