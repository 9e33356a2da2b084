//! Join nodes.
//!
//! A join's columns are numbered through both inputs: the right one's start at the left one's
//! width. Each input supplies only the requested columns, so conditions are renumbered at the end.

use std::collections::BTreeSet;

use super::{Builder, Built, Request};
use crate::error::Result;
use crate::expr::Expr;
use crate::plan::{Input, Join, JoinStrategy, Operation};
use crate::relation::{JoinAnalysis, JoinSpec, Relation};

impl Builder {
    pub(super) fn join(
        &mut self,
        rel: &Relation,
        spec: &JoinSpec,
        analysis: &JoinAnalysis,
        needed: &BTreeSet<usize>,
    ) -> Result<Built> {
        let width = rel.inputs[0].columns.len();
        let mut requests = input_requests(rel, analysis, needed);
        let strategy = request_times(spec, analysis, &rel.inputs[1], &mut requests)?;
        let (mut inputs, mut layout, mut fields) = (Vec::new(), Vec::new(), Vec::new());
        for (side, request) in requests.iter_mut().enumerate() {
            let key = analysis
                .keys
                .iter()
                .map(|key| request.add(&key.sides[side]))
                .collect();
            let node = self.fulfil(request)?;
            inputs.push(match strategy {
                JoinStrategy::Regular | JoinStrategy::Temporal(_) => {
                    self.expiring(node, key, spec.state_ttl_ms[side])
                }
                _ => Input::new(node, Some(key)),
            });
            layout.extend(
                request
                    .layout()
                    .into_iter()
                    .map(|column| Some(column? + side * width)),
            );
            if side == 0 || spec.kind.emits_right() {
                fields.extend(request.fields());
            }
        }
        let place = |column| {
            layout
                .iter()
                .position(|known| *known == Some(column))
                .expect("the column was requested")
        };
        let join = Join {
            kind: spec.kind,
            strategy,
            null_safe: analysis.keys.iter().map(|key| key.null_safe).collect(),
            condition: Expr::all(analysis.residual.clone())
                .map(|condition| condition.renumber(&place)),
        };
        let node = self.push(Operation::Join(join), inputs, fields, rel.updating)?;
        Ok(self.built(node, layout))
    }
}

/// Requests the columns that the consumers, the keys and the residual condition need.
fn input_requests<'a>(
    rel: &'a Relation,
    analysis: &JoinAnalysis,
    needed: &BTreeSet<usize>,
) -> [Request<'a>; 2] {
    let (left, right) = (&rel.inputs[0], &rel.inputs[1]);
    let width = left.columns.len();
    let mut needed = needed.clone();
    needed.extend(analysis.residual.iter().flat_map(Expr::columns));
    // Key columns keep their place whether or not they are selected, which keeps edits compatible.
    for key in &analysis.keys {
        needed.extend(
            [0, 1]
                .into_iter()
                .filter_map(|side| Some(key.sides[side].as_column()? + side * width)),
        );
    }
    [
        Request::new(left, needed.range(..width).copied()),
        Request::new(right, needed.range(width..).map(|column| column - width)),
    ]
}

/// Requests the strategy's time columns, and returns the strategy with their new positions.
fn request_times(
    spec: &JoinSpec,
    analysis: &JoinAnalysis,
    right: &Relation,
    requests: &mut [Request<'_>; 2],
) -> Result<JoinStrategy> {
    Ok(match analysis.strategy {
        JoinStrategy::Regular => JoinStrategy::Regular,
        _ if spec.state_ttl_ms != [None; 2] => {
            return spec.position.fail(
                "STATE_TTL applies only to regular joins; the watermark removes this join's state",
            );
        }
        JoinStrategy::Interval {
            times,
            lower,
            upper,
        } => JoinStrategy::Interval {
            times: [0, 1].map(|side| requests[side].time(times[side])),
            lower,
            upper,
        },
        JoinStrategy::Window(windows) => {
            JoinStrategy::Window([0, 1].map(|side| requests[side].window(windows[side])))
        }
        JoinStrategy::Temporal(times) => {
            let unmatched = |column: &&usize| {
                analysis
                    .keys
                    .iter()
                    .all(|key| key.sides[1].as_column() != Some(**column))
            };
            if let Some(column) = right.upsert_key.iter().flatten().find(unmatched) {
                return spec.position.fail(format!(
                    "a temporal join needs an equality on the primary key column \
                     `{}`, in its type",
                    right.columns[*column].name
                ));
            }
            JoinStrategy::Temporal([0, 1].map(|side| requests[side].column(times[side])))
        }
    })
}
