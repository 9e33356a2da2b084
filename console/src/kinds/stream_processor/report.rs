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
}

pub async fn read(page: &Page) -> Result<Replies<Report>> {
    Replies::read(page, async |member| {
        page.http("client").member(member).json("/v1/plan").await
    })
    .await
}

/// The first plan, with the rows of all members and the lowest of their watermarks.
pub fn merge<'a>(plans: impl Iterator<Item = &'a [PlanNode]>) -> Vec<PlanNode> {
    let mut plans = plans.filter(|nodes| !nodes.is_empty());
    let mut merged = plans.next().map_or_else(Vec::new, <[_]>::to_vec);
    for node in plans.flatten() {
        // During an edit, a member may still have the other script.
        if let Some(total) = merged.iter_mut().find(|it| it.id == node.id) {
            total.rows += node.rows;
            total.rows_per_second += node.rows_per_second;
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
