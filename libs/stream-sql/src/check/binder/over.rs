//! Calls with an `OVER` clause. All but `ROW_NUMBER()` become aggregates over a frame.

use super::{Binder, FIRST_OVER_CALL, ROW_NUMBER};
use crate::check::aggregate::{self, Aggregation};
use crate::check::ranking::{OverCall, Ranking, SortExpr};
use crate::check::scalar::resolve;
use crate::error::{Position, Result};
use crate::expr::Expr;
use crate::function::{AggregateFunction, Function};
use crate::plan::Frame;
use crate::syntax::{Call, Order, Over, Term};
use crate::types::DataType;

impl Binder<'_> {
    pub fn bind_ranking(&mut self, partition: &[Term<'_>], order: &[Order<'_>]) -> Result<Ranking> {
        Ok(Ranking {
            partition: self.bind_all(partition)?,
            order: order
                .iter()
                .map(|key| SortExpr::new(self.bind(&key.term)?, key))
                .collect::<Result<_>>()?,
        })
    }

    pub(super) fn over(
        &mut self,
        call: &Call<'_>,
        over: &Over<'_>,
        position: Position,
    ) -> Result<Expr> {
        if !std::mem::take(&mut self.allow_ranking) {
            return position.fail("OVER is allowed only in SELECT and QUALIFY, outside aggregates");
        }
        let clause = match over {
            Over::Clause(clause) => clause,
            Over::Named(name) => match self.windows.iter().find(|(known, _)| known == name) {
                Some((_, clause)) => clause,
                None => {
                    return position.fail(format!("the WINDOW clause does not declare `{name}`"));
                }
            },
        };
        let ranking = self.bind_ranking(&clause.partition, &clause.order)?;
        let name = call.name.as_str();
        let expr = if let Some(function) = aggregate::function(name) {
            let aggregation = self.aggregation(function, call, position)?;
            self.add_over_call(
                aggregation,
                &ranking,
                clause.frame.unwrap_or(Frame::Range(None)),
                position,
            )
        } else {
            let is_bounded = matches!(
                clause.frame,
                Some(Frame::Rows(Some(_)) | Frame::Range(Some(_)))
            );
            let is_plain =
                !(call.distinct || call.filter.is_some() || is_bounded || ranking.order.is_empty());
            match (name, &self.bind_all(&call.args)?[..]) {
                ("ROW_NUMBER", []) if is_plain => self.row_number(ranking, position)?,
                ("RANK", []) if is_plain => {
                    self.rank(AggregateFunction::Rank, &ranking, position)?
                }
                ("DENSE_RANK", []) if is_plain => {
                    self.rank(AggregateFunction::DenseRank, &ranking, position)?
                }
                ("LAG", args) if is_plain => self.lag(args, &ranking, position)?,
                ("ROW_NUMBER" | "RANK" | "DENSE_RANK" | "LAG", _) => {
                    let args = if name == "LAG" {
                        "value [, offset [, default]]"
                    } else {
                        ""
                    };
                    return position.fail(format!(
                        "expected {name}({args}) OVER ([PARTITION BY ...] ORDER BY ...)"
                    ));
                }
                _ => return position.unsupported(&format!("{name} with OVER")),
            }
        };
        self.allow_ranking = true;
        Ok(expr)
    }

    fn add_over_call(
        &mut self,
        aggregation: Aggregation,
        ranking: &Ranking,
        frame: Frame,
        position: Position,
    ) -> Expr {
        let placeholder = Expr::column(
            FIRST_OVER_CALL + self.over_calls.len(),
            aggregation.data_type.clone(),
        );
        self.over_calls.push(OverCall {
            position,
            ranking: ranking.clone(),
            frame,
            aggregation,
        });
        placeholder
    }

    fn row_number(&mut self, ranking: Ranking, position: Position) -> Result<Expr> {
        if self
            .ranking
            .as_ref()
            .is_some_and(|(_, other)| *other != ranking)
        {
            return position.fail("a SELECT can have only one ROW_NUMBER; use a subquery");
        }
        self.ranking = Some((position, ranking));
        Ok(Expr::column(ROW_NUMBER, DataType::BigInt))
    }

    fn rank(
        &mut self,
        function: AggregateFunction,
        ranking: &Ranking,
        position: Position,
    ) -> Result<Expr> {
        let keys: Vec<_> = ranking.order.iter().map(|key| key.expr.clone()).collect();
        let keys = resolve("ROW", &keys).or_else(|error| position.fail(error))?;
        Ok(self.add_over_call(
            Aggregation::new(function, Some(keys), DataType::BigInt),
            ranking,
            Frame::Rows(None),
            position,
        ))
    }

    fn lag(&mut self, args: &[Expr], ranking: &Ranking, position: Position) -> Result<Expr> {
        let (args, default) = match args {
            [_, _, default] => (&args[..2], Some(default)),
            _ => (args, None),
        };
        let aggregation = aggregate::resolve(AggregateFunction::Lag(1), args, false, None)
            .or_else(|error| position.fail(error.describe("LAG", args)))?;
        let value = self.add_over_call(aggregation, ranking, Frame::Rows(None), position);
        let Some(default) = default else {
            return Ok(value);
        };
        // The default replaces a missing row, but not a null.
        let rows = self.add_over_call(
            Aggregation::count_rows(),
            ranking,
            Frame::Rows(None),
            position,
        );
        let exists = Expr::predicate(Function::Gt, vec![rows, args[1].clone()]);
        resolve("CASE WHEN", &[exists, value, default.clone()])
            .or_else(|_| position.fail("the default of LAG must have the type of its value"))
    }
}
