//! Divides sorted keys into one request per range.

use std::ops::Range;

use bytes::Bytes;

use crate::context::Context;

/// Positions in a transaction's sorted keys.
pub(super) type Span = Range<usize>;

/// The limit on the concurrent requests of one phase.
const MAX_IN_FLIGHT: usize = 256;

/// How many of the sorted keys the first one's range probably holds. A wrong guess costs only a
/// further request, because the range reports how many it has handled.
pub(super) fn same_range(keys: &[Bytes], ctx: &Context) -> usize {
    if keys.len() > 1
        && let Some(route) = ctx.routes.find(&keys[0])
    {
        return keys
            .partition_point(|key| *key < route.descriptor.end)
            .max(1);
    }
    keys.len()
}

/// The requests of one phase. With one in flight at a time, they are in key order.
#[derive(Debug)]
pub(super) struct FanOut {
    unsent: Vec<Span>,
    in_flight: usize,
}

impl FanOut {
    pub fn new(span: Span) -> Self {
        let mut fan_out = Self {
            unsent: Vec::new(),
            in_flight: 0,
        };
        fan_out.requeue(span);
        fan_out
    }

    /// The keys of the next request.
    pub fn next(&mut self, keys: &[Bytes], ctx: &Context) -> Option<Span> {
        if self.in_flight == MAX_IN_FLIGHT {
            return None;
        }
        let rest = self.unsent.pop()?;
        let end = rest.start + same_range(&keys[rest.clone()], ctx);
        self.requeue(end..rest.end);
        self.in_flight += 1;
        Some(rest.start..end)
    }

    /// Takes back keys that a request has not handled.
    pub fn requeue(&mut self, span: Span) {
        if !span.is_empty() {
            self.unsent.push(span);
        }
    }

    pub fn on_result(&mut self) {
        self.in_flight -= 1;
    }

    pub fn in_flight(&self) -> usize {
        self.in_flight
    }

    pub fn is_done(&self) -> bool {
        self.in_flight == 0 && self.unsent.is_empty()
    }
}
