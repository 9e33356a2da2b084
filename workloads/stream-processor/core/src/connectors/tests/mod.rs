//! Tests of the connectors, and ten situations from the issue trackers of Flink, Arroyo and ksqlDB.
//! Each of those is named after its report.

mod fixture;
mod formats;
mod jobs;
mod malformed;
mod scripts;
mod sinks;
mod sources;
