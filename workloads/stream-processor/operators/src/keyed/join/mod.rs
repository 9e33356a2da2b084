//! Joins. Input 0 is the left one.

mod interval;
mod matcher;
mod regular;
mod temporal;
mod window;

use quorate_stream_sql::{Join, JoinStrategy, Node};

use self::matcher::Matcher;
use super::KeyedOperator;

pub(super) fn build(join: &Join, node: &Node, inputs: &[&Node]) -> Box<dyn KeyedOperator> {
    let matcher = Matcher::new(join, node, inputs);
    match join.strategy {
        JoinStrategy::Regular => Box::new(regular::RegularJoin {
            matcher,
            earlier_widths: node.earlier_widths.clone(),
        }),
        JoinStrategy::Interval {
            times,
            lower,
            upper,
        } => Box::new(interval::IntervalJoin {
            matcher,
            times,
            lower,
            upper,
        }),
        JoinStrategy::Window(columns) => Box::new(window::WindowJoin { matcher, columns }),
        JoinStrategy::Temporal(columns) => Box::new(temporal::TemporalJoin {
            matcher,
            columns,
            key_columns: join.null_safe.len(),
            right_columns: inputs[1].columns.len(),
        }),
    }
}
