//! Aggregate nodes.

use super::{Builder, Built, Request, inline_all};
use crate::error::Result;
use crate::expr::Expr;
use crate::plan::{Input, Operation, Window, Windowing};
use crate::relation::{AggregateSpec, Column, Kind, Relation, WindowSpec};

impl Builder {
    pub(super) fn aggregate(&mut self, rel: &Relation, spec: &AggregateSpec) -> Result<Built> {
        let mut request = Request::new(&rel.inputs[0], []);
        let key = request.add_all(&spec.keys);
        let calls = request.calls(&spec.calls);
        let (operation, input) = if let Some(window) = spec.window {
            if spec.state_ttl_ms.is_some() {
                return spec.position.fail(
                    "STATE_TTL does not apply to a window, whose state is removed when it closes",
                );
            }
            let (windowing, node) = if let Some((windows, mut request, conditions)) =
                before_windows(&request, key.len())
            {
                let windowing =
                    Windowing::Assign(request.window_time(windows.time), windows.window);
                (
                    windowing,
                    self.lower(
                        request.input,
                        request.exprs.clone(),
                        conditions,
                        request.fields(),
                    )?,
                )
            } else if request.input.columns[window.start]
                .role
                .window()
                .is_some_and(|tag| tag.event_time)
            {
                (
                    Windowing::Attached(request.window(window)),
                    self.fulfil(&request)?,
                )
            } else {
                return spec.position.fail("a processing-time window must be aggregated directly, with its bounds used only in GROUP BY and the select list");
            };
            (
                Operation::WindowAggregate(windowing, calls),
                Input::new(node, Some(key)),
            )
        } else {
            let node = self.fulfil(&request)?;
            (
                Operation::Aggregate(calls),
                self.expiring(node, key, spec.state_ttl_ms),
            )
        };
        let node = self.push(
            operation,
            vec![input],
            rel.columns.iter().map(Column::field).collect(),
            rel.updating,
        )?;
        Ok(self.built(node, (0..).map(Some)))
    }
}

/// Rewrites a request, and the filters below it, to the input of the window function. The aggregate
/// then assigns the windows itself, and receives each row once instead of once per window.
fn before_windows<'a>(
    request: &Request<'a>,
    key_count: usize,
) -> Option<(&'a WindowSpec, Request<'a>, Vec<Expr>)> {
    let (mut rel, mut exprs, mut conditions) = (request.input, request.exprs.clone(), Vec::new());
    let spec = loop {
        match &rel.kind {
            Kind::Project(definitions) => {
                (exprs, conditions) = (
                    inline_all(&exprs, definitions)?,
                    inline_all(&conditions, definitions)?,
                )
            }
            Kind::Filter(earlier) => conditions = [earlier.clone(), conditions].concat(),
            Kind::Windows(spec) => break spec,
            _ => return None,
        }
        rel = &rel.inputs[0];
    };
    let (input, keys) = (&*rel.inputs[0], &exprs[..key_count]);
    let reads_window = exprs
        .iter()
        .chain(&conditions)
        .flat_map(Expr::columns)
        .any(|column| column >= input.columns.len());
    // Another key, or dropping rows first, would give different sessions.
    let same_sessions = conditions.is_empty()
        && keys.iter().all(|key| spec.partition.contains(key))
        && spec.partition.iter().all(|key| keys.contains(key));
    let possible =
        !reads_window && (same_sessions || !matches!(spec.window, Window::Session { .. }));
    possible.then_some((spec, Request { input, exprs }, conditions))
}
