//! Operators that visit the rows of each partition in order: sorts, `OVER` and `MATCH_RECOGNIZE`.

use std::rc::Rc;

use super::{Kind, Rel, Relation};
use crate::check::{Aggregation, Ranking, SortExpr};
use crate::column::{Column, Role};
use crate::error::{Position, Result};
use crate::plan::{Frame, Time};
use crate::row_pattern::RowPattern;

pub(crate) struct OrderedSpec {
    pub ranking: Ranking,
    /// The first sort key, if rows are processed as that time advances.
    pub time: Option<Time>,
    pub operation: OrderedOperation,
}

pub(crate) enum OrderedOperation {
    Sort,
    Over(Frame, Vec<Aggregation>),
    Match(RowPattern),
}

impl OrderedSpec {
    pub(super) fn size(&self) -> usize {
        self.ranking.size()
            + match &self.operation {
                OrderedOperation::Sort => 0,
                OrderedOperation::Over(_, calls) => {
                    calls.iter().map(Aggregation::size).sum::<usize>()
                }
                OrderedOperation::Match(pattern) => {
                    let conditions = pattern.variables.iter().map(|it| it.condition.size());
                    conditions
                        .chain(pattern.values.iter().map(|it| it.argument.size()))
                        .sum()
                }
            }
    }
}

impl Relation {
    /// The time attribute with which an order starts, if it ascends and no row is retracted.
    pub fn ascending_time(&self, order: &[SortExpr]) -> Option<Time> {
        self.time(
            &order
                .first()
                .filter(|key| !key.descending && !self.updating)?
                .expr,
        )
    }

    pub fn ordered(self: Rel, spec: OrderedSpec, columns: Vec<Column>) -> Rel {
        Rc::new(Self {
            updating: spec.time.is_none(),
            ..Self::new(Kind::Ordered(spec), vec![self], columns)
        })
    }

    /// The columns of rows that have waited for a time. The watermark may have passed any other.
    fn columns_after(&self, time: Option<Time>) -> Vec<Column> {
        let Some(Time::Event(column)) = time else {
            return self.columns_keeping(|_| time.is_some());
        };
        let mut columns =
            self.columns_keeping(|role| role == Role::ProcessingTime || role.window().is_some());
        columns[column].role = self.columns[column].role;
        columns
    }

    pub fn sort(self: Rel, time: Time, order: Vec<SortExpr>) -> Rel {
        let columns = self.columns_after(Some(time));
        self.ordered(
            OrderedSpec {
                ranking: Ranking {
                    partition: Vec::new(),
                    order,
                },
                time: Some(time),
                operation: OrderedOperation::Sort,
            },
            columns,
        )
    }

    /// Appends a column for each call.
    pub fn over(
        self: Rel,
        ranking: Ranking,
        frame: Frame,
        calls: Vec<Aggregation>,
        position: Position,
    ) -> Result<Rel> {
        let time = self
            .ascending_time(&ranking.order)
            .filter(|_| matches!(frame, Frame::Rows(_)) || ranking.order.len() == 1);
        if time.is_none() && matches!(frame, Frame::Range(Some(_))) {
            return position.fail("RANGE with an interval needs append-only rows, ordered by one ascending time attribute");
        }
        let mut columns = self.columns_after(time);
        for call in &calls {
            columns.push(Column::new(
                &format!("EXPR${}", columns.len()),
                call.data_type.clone(),
            ));
        }
        self.ordered(
            OrderedSpec {
                ranking,
                time,
                operation: OrderedOperation::Over(frame, calls),
            },
            columns,
        )
        .within_limits(position)
    }
}
