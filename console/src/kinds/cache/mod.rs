//! Cache: the slots of each shard, the members' memory, the keys and the hot keys.

mod hot_keys;
mod keys;
mod keyspace;
mod memory;
mod slots;
mod value;

use anyhow::Result;
use maud::{Html, html};
use quorate_kind_clients::cache::credentials;
use quorate_resource_client::Member;
use serde::de::DeserializeOwned;

use super::shared::members;
use crate::page::Page;
use crate::view::{Tab, View};
use crate::widgets::{card, or_error};

pub(super) const VIEW: View = View {
    kind: "Cache",
    tabs: &[
        Tab {
            path: "slots",
            title: "Slots and memory",
            render: |page| Box::pin(slots_and_memory(page)),
        },
        Tab {
            path: "keys",
            title: "Keys",
            render: |page| Box::pin(keys::render(page)),
        },
        Tab {
            path: "hot-keys",
            title: "Hot keys",
            render: |page| Box::pin(hot_keys::render(page)),
        },
    ],
    actions: &[],
};

async fn slots_and_memory(page: &Page) -> Result<Html> {
    let rows = page.statuses().await;
    Ok(html! {
        (members::warning(rows))
        (card("Slots", or_error(slots::render(page, rows).await)))
        (card("Memory", memory::render(page, rows)?))
    })
}

async fn get<T: DeserializeOwned>(page: &Page, member: &Member, path: &str) -> Result<T> {
    let login = page
        .cached("login", credentials(page.access(), None))
        .await?;
    let http = page.http("http").credentials(login.as_ref().as_ref());
    http.member(member).json(path).await
}
