//! Notices a watermark that has run ahead of the input, and lowers it on request.

use std::collections::BTreeMap;

use quorate_stream_sql::time::{DEFAULT_PATTERN, Pattern};
use quorate_wire::MemberProblem;
use quorate_wire::stream_processor::{ALL_INPUT_LATE, WATERMARK_AHEAD};

use super::Coordinator;
use crate::connectors::FAR_AHEAD_MS;
use crate::message::{FutureWatermark, Lateness};
use crate::metadata::Lowering;

/// An input is all late after this many late rows, and this long without another row.
const MIN_LATE_ROWS: u64 = 10;
const MIN_LATE_MS: i64 = 10_000;

impl Coordinator {
    /// Whether a lowering waits for its checkpoint.
    pub(super) fn is_lowering(&self) -> bool {
        let lowering = self.metadata.lowering;
        lowering.is_some_and(|it| it.epoch > self.metadata.checkpoint.epoch)
    }

    pub(super) fn requested_lowering(&self) -> Option<Lowering> {
        // Without a barrier, no worker can begin the next epoch before it has learned of this.
        if self.metadata.barrier.is_some() || self.is_lowering() {
            return None;
        }
        let done = self.metadata.lowering;
        let mut requests = self
            .members
            .live()
            .filter_map(|it| it.progress.wanted_lowering);
        let request = requests.find(|request| done.is_none_or(|it| !it.satisfies(*request)))?;
        Some(Lowering {
            epoch: self.metadata.checkpoint.epoch + 2,
            ..request
        })
    }

    /// The highest watermark that is more than `margin_ms` ahead of its worker's clock.
    fn future_watermark(&self, margin_ms: i64) -> Option<&FutureWatermark> {
        let ahead = self.reports().filter_map(|report| {
            let watermark = report.future_watermark.as_ref()?;
            (watermark.time_ms > report.unix_ms + margin_ms).then_some(watermark)
        });
        ahead.max_by_key(|it| it.time_ms)
    }

    pub(super) fn watermark_ahead(&self) -> Option<MemberProblem> {
        Some(MemberProblem {
            code: WATERMARK_AHEAD.into(),
            message: format!(
                "{}, so the records after it can be late. Run `quorate stream lower-watermark`",
                describe(self.future_watermark(FAR_AHEAD_MS)?)
            ),
        })
    }

    pub(super) fn all_input_late(&self) -> Option<MemberProblem> {
        let now = self.reports().map(|it| it.unix_ms).max()?;
        let mut inputs = BTreeMap::<_, Vec<&Lateness>>::new();
        for it in self.reports().flat_map(|report| &report.lateness) {
            inputs.entry((&it.node, it.input)).or_default().push(it);
        }
        let ((node, _), _) = inputs.iter().find(|(_, it)| is_all_late(it, now))?;
        let cause = self.future_watermark(0).map_or_else(
            || "Check the rows' times and the watermark's delay".into(),
            |watermark| format!("The likely cause is that {}", describe(watermark)),
        );
        Some(MemberProblem {
            code: ALL_INPUT_LATE.into(),
            message: format!(
                "all recent rows of an input of {node} were late, so the results lack them. {cause}. \
                 If the watermark is wrong, run `quorate stream lower-watermark`"
            ),
        })
    }
}

/// Whether one input of a node has had only late rows lately, on all workers together.
fn is_all_late(workers: &[&Lateness], now: i64) -> bool {
    let on_time_ms = workers.iter().filter_map(|it| it.on_time_ms).max();
    let recent = workers.iter().filter(|it| it.late_ms >= on_time_ms);
    recent.map(|it| it.late_rows).sum::<u64>() >= MIN_LATE_ROWS
        && on_time_ms.is_none_or(|time| now - time >= MIN_LATE_MS)
}

fn describe(watermark: &FutureWatermark) -> String {
    let pattern = Pattern::new(DEFAULT_PATTERN).expect("a valid pattern");
    format!(
        "{} has moved the watermark ahead of the clock, to {} UTC",
        watermark.record,
        pattern.format(watermark.time_ms.saturating_mul(1000))
    )
}
