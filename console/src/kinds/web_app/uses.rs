//! The resources in `spec.uses`, and their health.

use anyhow::{Context, Result};
use futures::future::join_all;
use maud::{Html, html};
use quorate_local::resource_types;
use quorate_operations::status::fields::{items, text};
use serde_json::Value;

use crate::health::Health;
use crate::kinds::shared::graph::{self, Node};
use crate::page::Page;
use crate::widgets::{Table, Tone, badge, card, empty};

/// The state of one resource.
struct Found {
    tone: Tone,
    word: &'static str,
    /// Not the condition's message, which only that resource's own pages can redact.
    details: String,
    link: Option<String>,
}

impl Found {
    fn present(resource: &Value, link: Option<String>) -> Self {
        let (
            Health {
                tone, word, reason, ..
            },
            status,
        ) = (Health::of(resource), &resource["status"]);
        let number = |field: &str| status[field].as_u64().unwrap_or(0);
        let mut details = format!(
            "{} of {} members are ready",
            number("readyReplicas"),
            number("replicas")
        );
        if tone != Tone::Good && !reason.is_empty() {
            details = format!("{reason}: {details}");
        }
        Self {
            tone,
            word,
            details,
            link,
        }
    }

    fn absent(tone: Tone, word: &'static str, details: String) -> Self {
        Self {
            tone,
            word,
            details,
            link: None,
        }
    }

    fn node(&self, kind: &str, name: &str, inputs: Vec<usize>) -> Node {
        Node {
            title: format!("{kind} {name}"),
            lines: vec![self.word.to_owned()],
            tone: self.tone,
            href: self.link.clone(),
            inputs,
        }
    }
}

async fn read(page: &Page, entry: &Value) -> Result<Found> {
    let (kind, name) = (text(&entry["kind"]), text(&entry["name"]));
    let resource = resource_types()
        .iter()
        .find(|it| it.custom.is_some() && it.kind == kind);
    let resource = resource.with_context(|| format!("there is no kind {kind}"))?;
    Ok(
        match page.client().find(resource, page.namespace(), name).await? {
            Some(object) => {
                Found::present(&object, Some(page.resource_link(&resource.plural, name)))
            }
            None => Found::absent(
                Tone::Bad,
                "Missing",
                "it does not exist in this namespace".into(),
            ),
        },
    )
}

pub(super) async fn render(page: &Page) -> Result<Html> {
    let entries = items(&page.resource()["spec"]["uses"]);
    if entries.is_empty() {
        let text = "This application uses no resource. An entry in spec.uses connects it to one.";
        return Ok(card("Uses", empty(text)));
    }
    let results = join_all(entries.iter().map(|entry| read(page, entry))).await;
    let unknown = |error| Found::absent(Tone::Neutral, "Unknown", format!("{error:#}"));
    let found = results
        .into_iter()
        .map(|result| result.unwrap_or_else(unknown));
    let used: Vec<_> = entries.iter().zip(found).collect();

    let mut nodes =
        vec![Found::present(page.resource(), None).node("WebApp", page.name(), Vec::new())];
    for (entry, found) in &used {
        nodes.push(found.node(text(&entry["kind"]), text(&entry["name"]), vec![0]));
    }
    let table = Table::new("Used resources")
        .column("Kind")
        .column("Resource")
        .column("Health")
        .column("Details")
        .column("Options");
    let rows = used.iter().map(|(entry, found)| {
        let options = ["prefix", "region", "tenant", "user"].into_iter();
        let options = options.filter_map(|name| Some(format!("{name} {}", entry[name].as_str()?)));
        let name = text(&entry["name"]);
        html! {
            td { (text(&entry["kind"])) }
            td { @if let Some(link) = &found.link { a href=(link) { (name) } } @else { (name) } }
            td { (badge(found.tone, found.word)) }
            td { (found.details) }
            td { (Vec::from_iter(options).join(", ")) }
        }
    });
    let content = html! { (graph::draw("Graph of the used resources", &nodes)) (table.rows(rows)) };
    Ok(card("Uses", content))
}
