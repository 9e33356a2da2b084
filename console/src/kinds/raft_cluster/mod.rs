//! RaftCluster: the members' roles and lag, and the keys.

mod replication;

use anyhow::Result;
use maud::{Html, html};

use super::shared::key_browser::KeyBrowser;
use crate::page::Page;
use crate::view::{Tab, View};

pub(super) const VIEW: View = View {
    kind: "RaftCluster",
    tabs: &[
        Tab {
            path: "replication",
            title: "Replication",
            render: |page| Box::pin(replication::render(page)),
        },
        Tab {
            path: "keys",
            title: "Keys",
            render: |page| Box::pin(keys(page)),
        },
    ],
    actions: &[],
};

async fn keys(page: &Page) -> Result<Html> {
    let browser = KeyBrowser {
        query: String::new(),
        weak_consistency: "stale",
        fields: html! {},
    };
    browser.render(page).await
}
