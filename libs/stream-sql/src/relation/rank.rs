//! `ROW_NUMBER()`: chooses between deduplication, top-N and window top-N.

use std::rc::Rc;

use super::join::bounds;
use super::{Column, Kind, Rel, Relation};
use crate::check::Ranking;
use crate::error::Position;
use crate::expr::Expr;
use crate::plan::{Time, WindowColumns};
use crate::types::DataType;

/// Emits the input columns, then the row number.
#[derive(Clone)]
pub(crate) struct RankSpec {
    pub position: Position,
    pub ranking: Ranking,
    /// Absent until a filter bounds the row number.
    pub limit: Option<i64>,
}

#[derive(Clone, Copy)]
pub(crate) enum RankStrategy {
    Deduplicate {
        time: Time,
        keep_last: bool,
    },
    TopN,
    Window(WindowColumns),
    /// Numbers all rows as this time advances.
    Unbounded(Time),
}

impl Relation {
    pub fn rank(self: Rel, spec: RankSpec) -> Rel {
        let Ranking { partition, order } = &spec.ranking;
        let strategy = match (self.window_in(partition), order.as_slice()) {
            _ if self.updating => RankStrategy::TopN,
            _ if spec.limit.is_none()
                && let Some(time) = self.ascending_time(order) =>
            {
                RankStrategy::Unbounded(time)
            }
            (Some((window, tag)), _) if tag.event_time => RankStrategy::Window(window),
            (_, [key])
                if spec.limit == Some(1)
                    && let Some(time) = self.time(&key.expr) =>
            {
                RankStrategy::Deduplicate {
                    time,
                    keep_last: key.descending,
                }
            }
            _ => RankStrategy::TopN,
        };
        let (mut columns, updating, upsert_key) = match strategy {
            RankStrategy::Deduplicate { keep_last, .. } => (
                self.columns.clone(),
                keep_last,
                partition.iter().map(Expr::as_column).collect(),
            ),
            RankStrategy::Window(_) => (
                self.columns_keeping(|role| role.window().is_some()),
                false,
                None,
            ),
            // A later filter can still turn this into a top-N, which has no event time.
            RankStrategy::Unbounded(_) => (
                self.columns_keeping(|role| {
                    role.window().is_some()
                        && self
                            .window_in(partition)
                            .is_some_and(|(_, tag)| tag.event_time)
                }),
                false,
                None,
            ),
            // Without an order, the first rows to arrive are never displaced.
            RankStrategy::TopN => (
                self.columns_keeping(|_| false),
                self.updating || !order.is_empty(),
                None,
            ),
        };
        columns.push(Column::new("row_number", DataType::BigInt));
        Rc::new(Self {
            updating,
            upsert_key,
            ..Self::new(Kind::Rank(spec, strategy), vec![self], columns)
        })
    }

    /// Ranks this input, and takes the limit from conditions on the result.
    pub(super) fn filter_rank(self: Rel, mut spec: RankSpec, mut conditions: Vec<Expr>) -> Rel {
        let is_rank = |expr: &Expr| expr.as_column() == Some(self.columns.len());
        conditions.retain(|condition| {
            let range = match condition.as_call() {
                Some((function, [a, b])) if is_rank(a) => {
                    b.as_int().and_then(|value| bounds(function, false, value))
                }
                Some((function, [a, b])) if is_rank(b) => {
                    a.as_int().and_then(|value| bounds(function, true, value))
                }
                _ => None,
            };
            let Some((lower, upper)) = range else {
                return true;
            };
            spec.limit = spec.limit.into_iter().chain(upper).min();
            lower > Some(1)
        });
        self.rank(spec).filter_here(conditions)
    }
}
