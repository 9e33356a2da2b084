//! Windows over a `TIMESTAMP_LTZ`, which follow the local time of the script's zone.
//!
//! A window node works on local times throughout. Its time column is converted on the way in, and
//! `window_time` on the way out.

use std::collections::BTreeSet;

use super::{Builder, Built, Request};
use crate::check::coercion::local_time;
use crate::error::Result;
use crate::expr::Expr;
use crate::function::Function;
use crate::plan::{JoinStrategy, Time};
use crate::relation::{Kind, RankStrategy, Relation};
use crate::session;
use crate::types::DataType;

impl Request<'_> {
    pub(super) fn window_time(&mut self, time: Time) -> Time {
        match time {
            Time::Event(column) => Time::Event(self.add(&local_time(&self.input.column(column)))),
            Time::Processing => time,
        }
    }
}

impl Builder {
    /// Like [`Self::operator`], and gives a window node its zone.
    pub(super) fn zoned_operator(
        &mut self,
        rel: &Relation,
        needed: &BTreeSet<usize>,
    ) -> Result<Built> {
        let mut built = self.operator(rel, needed)?;
        let Some(zone) = session::time_zone() else {
            return Ok(built);
        };
        let is_local = |rel: &Relation, column: usize| {
            rel.columns[column]
                .role
                .window()
                .is_some_and(|tag| tag.local_time_zone)
        };
        let last = rel.columns.len().saturating_sub(1);
        let has_zone = match &rel.kind {
            Kind::Windows(_) => is_local(rel, last),
            Kind::Aggregate(spec) => spec.window.is_some() && is_local(rel, last),
            Kind::Rank(_, RankStrategy::Window(window)) => is_local(&rel.inputs[0], window.end),
            Kind::Join(spec, analysis) if let JoinStrategy::Window(windows) = analysis.strategy => {
                let [left, right] =
                    [0, 1].map(|side| is_local(&rel.inputs[side], windows[side].end));
                if left != right {
                    return spec
                        .position
                        .unsupported("a window join of TIMESTAMP with TIMESTAMP_LTZ outside UTC");
                }
                left
            }
            _ => false,
        };
        if !has_zone {
            return Ok(built);
        }
        let node = &mut self.nodes[built.node];
        if matches!(rel.kind, Kind::Windows(_) | Kind::Aggregate(_)) {
            let index = node.columns.len() - 1;
            node.columns[index].data_type = DataType::Timestamp(3);
            let args = vec![
                Expr::column(index, DataType::Timestamp(3)),
                Expr::string(zone.name()),
            ];
            built.columns.insert(
                last,
                Expr::call(Function::LastInstant, args, DataType::TimestampLtz(3)),
            );
        }
        node.window_zone = Some(zone);
        Ok(built)
    }
}
