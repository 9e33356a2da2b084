//! Sort, `OVER` and `MATCH_RECOGNIZE` nodes.

use super::{Builder, Built, Request};
use crate::column::Column;
use crate::error::Result;
use crate::expr::Expr;
use crate::plan::{Frame, Input, Operation, RowOrder};
use crate::relation::{OrderedOperation, OrderedSpec, Relation};

impl Builder {
    pub(super) fn ordered(
        &mut self,
        rel: &Relation,
        spec: &OrderedSpec,
        mut request: Request<'_>,
    ) -> Result<Built> {
        let passes_rows = !matches!(spec.operation, OrderedOperation::Match(_));
        if !passes_rows {
            request.exprs.clear();
        }
        let key = request.add_all(&spec.ranking.partition);
        let order = RowOrder {
            time: spec.time.map(|time| request.time(time)),
            keys: request.sort_keys(&spec.ranking.order[usize::from(spec.time.is_some())..]),
        };
        let (operation, expires) = match &spec.operation {
            OrderedOperation::Sort => (Operation::Sort(order), false),
            OrderedOperation::Over(frame, calls) => (
                Operation::Over(order, *frame, request.calls(calls)),
                !matches!(frame, Frame::Range(Some(_))),
            ),
            OrderedOperation::Match(pattern) => {
                let mut pattern = pattern.clone();
                for value in &mut pattern.values {
                    value.argument = value.argument.rewrite(&mut |part| {
                        Some(Expr::column(
                            request.column(part.as_column()?),
                            part.data_type.clone(),
                        ))
                    });
                }
                let expires = pattern.within_ms.is_none();
                (Operation::Match(order, pattern), expires)
            }
        };
        let node = self.fulfil(&request)?;
        let input = if expires {
            self.expiring(node, key, None)
        } else {
            Input::new(node, Some(key))
        };
        if passes_rows {
            return self.append(
                rel,
                &request,
                operation,
                input,
                rel.columns.len() - request.input.columns.len(),
            );
        }
        let node = self.push(
            operation,
            vec![input],
            rel.columns.iter().map(Column::field).collect(),
            false,
        )?;
        Ok(self.built(node, (0..).map(Some)))
    }
}
