//! Operators that visit the rows of each key in order: sorts, `OVER` and `MATCH_RECOGNIZE`.

mod frame;
mod match_recognize;
mod nfa;
mod over;
mod time_order;
mod updating_over;

use quorate_stream_sql::{Node, Operation, RowOrder};

use self::frame::FrameAggregates;
use self::time_order::{Consumer, Sort, TimeOrder};
use super::KeyedOperator;

pub(super) fn build(order: &RowOrder, node: &Node, input: &Node) -> Box<dyn KeyedOperator> {
    let keys = order.keys.clone();
    let consumer: Box<dyn Consumer> = match &node.operation {
        Operation::Over(_, frame, calls) => {
            let frames = FrameAggregates::new(*frame, calls, input, node);
            if order.time.is_none() {
                return Box::new(updating_over::UpdatingOver { keys, frames });
            }
            Box::new(over::Over::new(frames))
        }
        Operation::Match(_, pattern) => {
            Box::new(match_recognize::MatchRecognize::new(pattern, node))
        }
        _ => Box::new(Sort),
    };
    Box::new(TimeOrder {
        time: order.time.expect("the planner requires a time attribute"),
        keys,
        consumer,
    })
}
