//! StreamProcessor: the plan with its rates and watermarks, and the checkpoints.

mod checkpoints;
mod plan;
mod report;

use crate::view::{Tab, View};

pub(super) const VIEW: View = View {
    kind: "StreamProcessor",
    tabs: &[
        Tab {
            path: "plan",
            title: "Plan",
            render: |page| Box::pin(plan::render(page)),
        },
        Tab {
            path: "checkpoints",
            title: "Checkpoints",
            render: |page| Box::pin(checkpoints::render(page)),
        },
    ],
    actions: &[],
};
