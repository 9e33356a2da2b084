//! The vital figures of a StreamProcessor: its job's progress, and the records that it has dropped.

use std::time::Duration;

use jiff::Timestamp;
use quorate_wire::stream_processor::{CheckpointStatus, JobStatus, StreamProcessorMemberStatus};
use serde::Deserialize;

use super::{GROUP_FREE_BYTES, KindVitals, Readings, Sources};
use crate::status::fields::text;
use crate::status::format::{count, counted, duration};
use crate::status::members::leader;

pub(super) const VITALS: KindVitals = KindVitals {
    kind: "StreamProcessor",
    free_bytes: Some(GROUP_FREE_BYTES),
    read,
};

fn read(sources: &Sources<'_>) -> Readings {
    let live =
        leader(sources.rows).and_then(|row| row.kind_status::<StreamProcessorMemberStatus>()?.job);
    let origin = if live.is_some() {
        ""
    } else {
        ", as recorded by the operator"
    };
    let Some(job) = live.or_else(|| recorded(sources)) else {
        return Vec::new();
    };
    let dropped = format!(
        "{} late, {} undecodable",
        count(job.late_records),
        count(job.undecodable_records)
    );
    let checkpoint = job.last_checkpoint.map_or_else(
        || "none yet".into(),
        |it| {
            format!(
                "number {}, {} ago",
                it.epoch,
                between(it.time_ms, sources.now.as_millisecond().max(it.time_ms))
            )
        },
    );
    vec![
        (
            "Job",
            Some(format!("{:?}, attempt {}{origin}", job.phase, job.attempt)),
        ),
        ("Input lag", Some(counted(job.lag_records, "record"))),
        ("Watermark", watermark(&job, sources.now)),
        ("Bad records", Some(dropped)),
        ("Checkpoint", Some(checkpoint)),
    ]
}

/// `status.job`, which has the same fields, except for its times.
fn recorded(sources: &Sources<'_>) -> Option<JobStatus> {
    let entry = &sources.resource["status"]["job"];
    let millis = |time: &str| Some(time.parse::<Timestamp>().ok()?.as_millisecond());
    let mut job = JobStatus::deserialize(entry).ok()?;
    job.watermark_ms = millis(text(&entry["watermark"]));
    job.last_checkpoint = job.last_checkpoint.and_then(|it| {
        let time_ms = millis(text(&entry["lastCheckpoint"]["time"]))?;
        Some(CheckpointStatus { time_ms, ..it })
    });
    Some(job)
}

/// `None` if the job has no event time, has not read any yet, or has ended.
fn watermark(job: &JobStatus, now: Timestamp) -> Option<String> {
    let time = Timestamp::from_millisecond(job.watermark_ms?).ok()?;
    let side = if time <= now { "behind" } else { "ahead of" };
    let distance = between(time.as_millisecond(), now.as_millisecond());
    let holder = job
        .watermark_held_by
        .as_ref()
        .map(|it| format!(", held by {it}"));
    Some(format!(
        "{time:.0}, {distance} {side} the clock{}",
        holder.unwrap_or_default()
    ))
}

fn between(a_ms: i64, b_ms: i64) -> String {
    duration(Duration::from_millis(a_ms.abs_diff(b_ms)))
}
