//! RateLimiter: the rules and their decisions, the most limited keys, and the adaptive limits.

mod limited_keys;
mod rules;
mod services;

use crate::view::{Tab, View};

pub(super) const VIEW: View = View {
    kind: "RateLimiter",
    tabs: &[
        Tab {
            path: "rules",
            title: "Rules",
            render: |page| Box::pin(rules::render(page)),
        },
        Tab {
            path: "limited-keys",
            title: "Limited keys",
            render: |page| Box::pin(limited_keys::render(page)),
        },
        Tab {
            path: "adaptive-limits",
            title: "Adaptive limits",
            render: |page| Box::pin(services::render(page)),
        },
    ],
    actions: &[],
};
