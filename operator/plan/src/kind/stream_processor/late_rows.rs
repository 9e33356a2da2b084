//! `spec.lateRows`: whether the job writes late rows to a topic of their own.

use quorate_api::StreamProcessorSpec;
use quorate_api::stream_processor::LateRows;
use quorate_stream_sql::{KafkaSink, Mode, Plan, compile_accepted};
use serde_json::{Value, json};

use crate::Impact;

/// The sink on whose brokers the job writes the topic, if it does.
pub(super) fn sink<'a>(spec: &StreamProcessorSpec, plan: &'a Plan) -> Option<&'a KafkaSink> {
    let keeps = spec.dead_letter.is_none() && spec.late_rows != Some(LateRows::Drop);
    plan.late_row_sink().filter(|_| keeps)
}

/// Before 0.7.0, late rows were dropped unless there was a dead-letter topic.
pub(super) fn convert_recorded_spec(spec: &mut Value) {
    if spec["deadLetter"].is_null() {
        spec["lateRows"] = json!(LateRows::Drop);
    }
}

/// Holds a running job that would start to write the topic only because the field is omitted, unless
/// the operator manages its login. A refused write would stop all of its output.
pub(super) fn unverified_right(
    old: &StreamProcessorSpec,
    new: &StreamProcessorSpec,
) -> Option<Impact> {
    if old.late_rows != Some(LateRows::Drop) || new.late_rows.is_some() {
        return None;
    }
    let plan = compile_accepted(&new.sql, Mode::Resource).ok()?;
    let is_on_log = sink(new, &plan)?.table.bootstrap_servers.is_empty();
    let log = new.commit_log.as_ref().filter(|_| is_on_log);
    if log.is_some_and(|it| it.user.is_none() && it.certificate_secret_name.is_none()) {
        return None;
    }
    let effect = "a late row stops the output unless the job's login may create and write the topic \
                  NAMESPACE.NAME.late";
    Some(Impact::of_defaulted("spec.lateRows", effect).with_values("Drop", "Keep"))
}
