//! KvStore: the ranges of each member, and the keys.

mod ranges;

use anyhow::Result;
use maud::Html;
use quorate_net_client::http::escape;
use quorate_operations::status::fields::{items, text};

use super::shared::key_browser::KeyBrowser;
use crate::page::Page;
use crate::view::{Tab, View};
use crate::widgets::select_field;

const DEFAULT_TABLE: &str = "default";

pub(super) const VIEW: View = View {
    kind: "KvStore",
    tabs: &[
        Tab {
            path: "ranges",
            title: "Ranges",
            render: |page| Box::pin(ranges::render(page)),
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
    let selected = page.params.get("table").unwrap_or(DEFAULT_TABLE);
    let listed = items(&page.resource()["spec"]["tables"]).iter();
    let others = listed.map(|table| text(&table["name"]));
    let tables = std::iter::once(DEFAULT_TABLE).chain(others.filter(|it| *it != DEFAULT_TABLE));
    let browser = KeyBrowser {
        query: format!("table={}&", escape(selected)),
        weak_consistency: "local",
        fields: select_field("Table", "table", Some(selected), tables.map(|it| (it, it))),
    };
    browser.render(page).await
}
