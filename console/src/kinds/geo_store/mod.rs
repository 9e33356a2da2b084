//! GeoStore: the regions, how far they have diverged, and the conflicts that they resolved.

mod conflicts;
mod regions;

use crate::view::{Tab, View};

pub(super) const VIEW: View = View {
    kind: "GeoStore",
    tabs: &[
        Tab {
            path: "regions",
            title: "Regions",
            render: |page| Box::pin(regions::render(page)),
        },
        Tab {
            path: "conflicts",
            title: "Conflicts",
            render: |page| Box::pin(conflicts::render(page)),
        },
    ],
    actions: &[],
};
