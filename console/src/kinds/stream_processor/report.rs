//! What each member reports of the running plan.

use anyhow::Result;
use quorate_wire::stream_processor::CheckpointStatus;
use serde::Deserialize;

use crate::kinds::shared::members::Replies;
use crate::page::Page;

#[derive(Deserialize)]
pub struct Report {
    pub nodes: Vec<PlanNode>,
    pub explanation: String,
    pub backpressured: bool,
    pub checkpoints: Vec<CheckpointStatus>,
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PlanNode {
    pub id: String,
    pub inputs: Vec<String>,
    pub stateful: bool,
    pub rows: u64,
    pub rows_per_second: f64,
    pub watermark_ms: Option<i64>,
    /// Members before 0.5 report neither this nor the size of the state.
    pub busy_ratio: Option<f64>,
    pub state_bytes: Option<u64>,
    #[serde(default)]
    pub state_estimated: bool,
}

pub async fn read(page: &Page) -> Result<Replies<Report>> {
    Replies::read(page, async |member| {
        page.http("client").member(member).json("/v1/plan").await
    })
    .await
}

/// The first plan, with the rows and the state of all members, the lowest of their watermarks and
/// the highest of their busy times.
pub fn merge<'a>(plans: impl Iterator<Item = &'a [PlanNode]>) -> Vec<PlanNode> {
    let mut plans = plans.filter(|nodes| !nodes.is_empty());
    let mut merged = plans.next().map_or_else(Vec::new, <[_]>::to_vec);
    for node in plans.flatten() {
        // During an edit, a member may still have the other script.
        if let Some(total) = merged.iter_mut().find(|it| it.id == node.id) {
            total.rows += node.rows;
            total.rows_per_second += node.rows_per_second;
            let busy = total.busy_ratio.zip(node.busy_ratio);
            total.busy_ratio = busy.map(|(a, b)| a.max(b));
            // A sum without one member's part would look complete.
            total.state_bytes = total.state_bytes.zip(node.state_bytes).map(|(a, b)| a + b);
            total.state_estimated |= node.state_estimated;
            total.watermark_ms = total
                .watermark_ms
                .into_iter()
                .chain(node.watermark_ms)
                .min();
        }
    }
    merged
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn state_adds_up_once_all_members_know_it_and_the_busiest_member_counts() {
        let plan = |busy, state_bytes| {
            [PlanNode {
                busy_ratio: Some(busy),
                state_bytes,
                ..PlanNode::default()
            }]
        };
        let plans = [plan(0.5, Some(1)), plan(0.25, Some(2)), plan(0.75, None)];
        let first = |count: usize| merge(plans[..count].iter().map(|it| &it[..]));
        assert_eq!(first(2), plan(0.5, Some(3)));
        assert_eq!(first(3), plan(0.75, None));
    }

    #[test]
    fn rows_are_summed_and_the_lowest_known_watermark_counts() {
        let node = |rows: u32, watermark_ms| PlanNode {
            rows: rows.into(),
            rows_per_second: rows.into(),
            watermark_ms,
            ..PlanNode::default()
        };
        let plans = [
            vec![],
            vec![node(1, None)],
            vec![node(2, Some(9))],
            vec![node(4, Some(7))],
        ];
        assert_eq!(merge(plans.iter().map(Vec::as_slice)), [node(7, Some(7))]);
    }
}
