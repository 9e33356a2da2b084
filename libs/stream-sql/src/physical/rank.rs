//! Deduplication and top-N nodes.

use super::{Builder, Built, Request};
use crate::check::Aggregation;
use crate::error::Result;
use crate::expr::Expr;
use crate::plan::{Frame, Input, Operation, TopN};
use crate::relation::{OrderedOperation, OrderedSpec, RankSpec, RankStrategy, Relation};

impl Builder {
    pub(super) fn rank(
        &mut self,
        rel: &Relation,
        spec: &RankSpec,
        strategy: RankStrategy,
        mut request: Request<'_>,
        needs_rank: bool,
    ) -> Result<Built> {
        if let RankStrategy::Unbounded(time) = strategy {
            let count = OrderedSpec {
                ranking: spec.ranking.clone(),
                time: Some(time),
                operation: OrderedOperation::Over(
                    Frame::Rows(None),
                    vec![Aggregation::count_rows()],
                ),
            };
            return self.ordered(rel, &count, request);
        }
        let limit = match spec.limit {
            Some(limit @ 1..) => limit as u64,
            Some(_) => return spec.position.fail("the limit must be at least 1"),
            None => return spec.position.fail("ROW_NUMBER needs an upper bound, such as WHERE row_num <= 10 in the enclosing query"),
        };
        let emit_rank = needs_rank && limit > 1;
        let (input, order) = (request.input, &spec.ranking.order);
        let window = match strategy {
            RankStrategy::Window(window) => Some(request.window(window)),
            _ => None,
        };
        let partition = spec
            .ranking
            .partition
            .iter()
            .filter(|key| window.is_none() || input.role(key).window().is_none());
        let key = partition.map(|key| request.add(key)).collect();
        let operation = match strategy {
            RankStrategy::Deduplicate { time, keep_last } => Operation::Deduplicate {
                time: request.time(time),
                keep_last,
            },
            _ => Operation::TopN(TopN {
                order: request.sort_keys(order),
                limit,
                emit_rank,
                window,
                newest_first: window.is_some()
                    && limit == 1
                    && matches!(order.as_slice(), [key] if key.descending && input.time(&key.expr).is_some()),
            }),
        };
        let node = self.fulfil(&request)?;
        let input = if window.is_some() {
            Input::new(node, Some(key))
        } else {
            self.expiring(node, key, None)
        };
        let mut built = self.append(rel, &request, operation, input, emit_rank.into())?;
        if limit == 1 {
            built.columns.insert(rel.columns.len() - 1, Expr::bigint(1));
        }
        Ok(built)
    }
}
