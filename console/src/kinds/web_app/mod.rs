//! WebApp: the revisions of its pods, and the resources that it uses.

mod revisions;
mod uses;

use crate::view::{Tab, View};

pub(super) const VIEW: View = View {
    kind: "WebApp",
    tabs: &[
        Tab {
            path: "revisions",
            title: "Revisions",
            render: |page| Box::pin(revisions::render(page)),
        },
        Tab {
            path: "uses",
            title: "Uses",
            render: |page| Box::pin(uses::render(page)),
        },
    ],
    actions: &[],
};
