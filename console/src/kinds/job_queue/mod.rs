//! JobQueue: the tenants' shares, the jobs and why they wait, workflows as graphs, and schedules.

mod api;
mod job;
mod jobs;
mod log_frames;
mod run_actions;
mod schedule_actions;
mod schedules;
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
        Tab {
            path: "schedules",
            title: "Schedules",
            render: |page| Box::pin(schedules::render(page)),
        },
    ],
    actions: &[
        run_actions::CANCEL,
        run_actions::RERUN,
        schedule_actions::TRIGGER,
        schedule_actions::PAUSE,
        schedule_actions::RESUME,
    ],
};
