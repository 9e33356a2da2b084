//! A browser of the keys behind `GET /kv`.

use std::time::Duration;

use anyhow::{Context, Result};
use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use jiff::Timestamp;
use maud::{Html, html};
use quorate_net_client::http::escape;
use serde::Deserialize;
use tokio::time::timeout;

use super::data::{Base64, block, preview};
use super::figures::number_cell;
use crate::page::{Page, status_of};
use crate::widgets::format::{bytes, count, counted};
use crate::widgets::{
    PAGE_SIZE, Table, Tone, card, empty, facts, filter_form, notice, or_error, pager, text_field,
};

/// Without a quorum, a linearizable read waits for longer than a page may take.
const STRONG_READ_TIMEOUT: Duration = Duration::from_secs(2);
/// Where Kubernetes keeps its Secrets when the store is its etcd.
const KUBERNETES_SECRETS: &[u8] = b"/registry/secrets/";

/// What differs between the kinds.
pub struct KeyBrowser {
    /// The start of each request's query, which ends with `&` unless it is empty.
    pub query: String,
    /// The value of `consistency` that needs no quorum.
    pub weak_consistency: &'static str,
    /// Form fields besides the prefix.
    pub fields: Html,
}

#[derive(Deserialize)]
struct KeyPage {
    entries: Vec<Entry>,
    next: Option<Base64>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Entry {
    key: Base64,
    value: Base64,
    version: Option<u64>,
    revision: Option<u64>,
    expires_at_ms: Option<i64>,
}

impl Entry {
    fn size(&self) -> String {
        bytes(self.value.0.len() as u64)
    }

    fn show_value(&self, show: impl FnOnce(&[u8]) -> Html) -> Html {
        if self.key.0.starts_with(KUBERNETES_SECRETS) {
            return html! { span.muted { "hidden: a Kubernetes Secret" } };
        }
        show(&self.value.0)
    }
}

impl KeyBrowser {
    pub async fn render(&self, page: &Page) -> Result<Html> {
        page.refresh_every(Duration::from_secs(2));
        if let Some(key) = bytes_parameter(page, "key")? {
            return self.key(page, &key).await;
        }
        let prefix = text_field("Key prefix", "prefix", page.params.get("prefix"));
        let content = html! {
            (filter_form("Search", html! { (self.fields) (prefix) }))
            (or_error(self.list(page).await))
        };
        Ok(card("Keys", content))
    }

    async fn list(&self, page: &Page) -> Result<Html> {
        let (params, start) = (&page.params, bytes_parameter(page, "start")?);
        let prefix = params.get("prefix").unwrap_or_default();
        let mut query = format!("prefix={}&limit={PAGE_SIZE}", escape(prefix));
        query.extend(start.iter().map(|key| format!("&start={}", escape(key))));
        let (found, warning) = self.read(page, &query).await?;
        let link =
            |name, key: &[u8]| params.link_with(&[(name, &BASE64_URL_SAFE_NO_PAD.encode(key))]);
        let table = Table::new("Keys")
            .column("Key")
            .column("Value")
            .number("Size")
            .number("Version")
            .if_empty(match prefix {
                "" => "There are no keys.",
                _ => "No key has this prefix.",
            });
        let rows = found.entries.iter().map(|entry| {
            html! {
                td { a href=(link("key", &entry.key.0)) { (preview(&entry.key.0)) } }
                td { (entry.show_value(preview)) }
                td.num { (entry.size()) }
                (number_cell(entry.version.map(count)))
            }
        });
        let links = [
            ("First", start.map(|_| link("start", b""))),
            ("Next", found.next.as_ref().map(|key| link("start", &key.0))),
        ];
        let summary = format!("{} on this page", counted(found.entries.len(), "key"));
        Ok(html! { (warning) (table.rows(rows)) (pager("Keys", &summary, &links)) })
    }

    async fn key(&self, page: &Page, key: &[u8]) -> Result<Html> {
        // A key sorts before all others that begin with it.
        let query = format!("prefix={}&limit=1", escape(key));
        let (found, warning) = self.read(page, &query).await?;
        let content = html! {
            p { a href=(page.params.link_with(&[("key", "")])) { "Back to the list" } }
            (warning)
            (block("Key", key))
            @match found.entries.first().filter(|entry| entry.key.0 == key) {
                Some(entry) => (details(entry)),
                None => (empty("This key does not exist.")),
            }
        };
        Ok(card("Key", content))
    }

    /// Reads a page, from a single replica if need be. The markup warns of that.
    async fn read(&self, page: &Page, query: &str) -> Result<(KeyPage, Html)> {
        let path = format!("/kv?{}{query}", self.query);
        match timeout(STRONG_READ_TIMEOUT, page.http("client").json(&path)).await {
            Ok(Ok(found)) => return Ok((found, html! {})),
            Ok(Err(error)) if matches!(status_of(&error), Some(400..500)) => return Err(error),
            Ok(Err(_)) | Err(_) => {}
        }
        let path = format!("{path}&consistency={}", self.weak_consistency);
        let found = page.http("client").json(&path).await;
        let warning = "No quorum responds. This is one replica's copy, and it may be stale.";
        Ok((
            found.context("no member can read the keys")?,
            notice(Tone::Warn, warning),
        ))
    }
}

fn details(entry: &Entry) -> Html {
    let expiry = entry.expires_at_ms.map(Timestamp::from_millisecond);
    let known = [
        ("Size", Some(entry.size())),
        ("Version", entry.version.map(count)),
        ("Revision", entry.revision.map(count)),
        (
            "Expires",
            expiry.and_then(Result::ok).map(|at| format!("{at:.0}")),
        ),
    ];
    let known = known.into_iter();
    html! {
        (facts(known.filter_map(|(name, value)| Some((name, html! { (value?) })))))
        h3 { "Value" }
        (entry.show_value(|value| block("Value", value)))
    }
}

/// Links carry keys in base64, because parameters are text.
pub fn bytes_parameter(page: &Page, name: &str) -> Result<Option<Vec<u8>>> {
    let bytes = page
        .params
        .get(name)
        .map(|it| BASE64_URL_SAFE_NO_PAD.decode(it));
    bytes
        .transpose()
        .with_context(|| format!("the parameter `{name}` is not base64"))
}
