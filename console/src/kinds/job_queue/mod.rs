//! JobQueue: the tenants' shares, the jobs and why they wait, and workflows as graphs.

mod api;
mod job;
mod jobs;
mod state;
mod tenants;
mod workflows;

use crate::view::{Tab, View};

pub(super) const VIEW: View = View {
    kind: "JobQueue",
    tabs: &[
        Tab {
            path: "tenants",
            title: "Tenants",
            render: |page| Box::pin(tenants::render(page)),
        },
        Tab {
            path: "jobs",
            title: "Jobs",
            render: |page| Box::pin(jobs::render(page)),
        },
        Tab {
            path: "workflows",
            title: "Workflows",
            render: |page| Box::pin(workflows::render(page)),
        },
    ],
    actions: &[],
};
