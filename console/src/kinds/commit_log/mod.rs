//! CommitLog: topics with their partitions and records, and consumer groups with their lag.

mod api;
mod fetch;
mod groups;
mod records;
mod reset;
mod search;
mod time;
mod topics;

use crate::view::{Tab, View};

pub(super) const VIEW: View = View {
    kind: "CommitLog",
    tabs: &[
        Tab {
            path: "topics",
            title: "Topics",
            render: |page| Box::pin(topics::render(page)),
        },
        Tab {
            path: "records",
            title: "Records",
            render: |page| Box::pin(records::render(page)),
        },
        Tab {
            path: "groups",
            title: "Consumer groups",
            render: |page| Box::pin(groups::render(page)),
        },
    ],
    actions: &[reset::ACTION],
};
