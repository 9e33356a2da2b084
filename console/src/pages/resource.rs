//! The heading and the tabs of a resource.

use std::time::Duration;

use anyhow::anyhow;
use maud::{Html, html};
use tokio::time::timeout;

use super::{backups, events, logs, objectives, overview, spec};
use crate::actions;
use crate::document::{Document, RESOURCES};
use crate::health::Health;
use crate::kinds::VIEWS;
use crate::page::Page;
use crate::view::Tab;
use crate::widgets::{badge, error_box};

const RENDER_TIMEOUT: Duration = Duration::from_secs(10);

/// The tabs of every kind. A kind's own tabs follow the first.
static COMMON: [Tab; 6] = [
    Tab {
        path: "overview",
        title: "Overview",
        render: |page| Box::pin(overview::render(page)),
    },
    Tab {
        path: "events",
        title: "Events",
        render: |page| Box::pin(events::render(page)),
    },
    Tab {
        path: "logs",
        title: "Logs",
        render: |page| Box::pin(logs::render(page)),
    },
    Tab {
        path: "backups",
        title: "Backups",
        render: |page| Box::pin(backups::render(page)),
    },
    Tab {
        path: "objectives",
        title: "SLOs",
        render: |page| Box::pin(objectives::render(page)),
    },
    Tab {
        path: "spec",
        title: "Spec",
        render: |page| Box::pin(spec::render(page)),
    },
];

fn tabs(kind: &str) -> Vec<&'static Tab> {
    let own = VIEWS
        .iter()
        .filter(|view| view.kind == kind)
        .flat_map(|view| view.tabs);
    COMMON[..1].iter().chain(own).chain(&COMMON[1..]).collect()
}

pub(crate) async fn tab(page: &Page, path: &str) -> Document {
    let tabs = tabs(&page.resource_type.kind);
    let Some(current) = tabs.iter().find(|tab| tab.path == path) else {
        return Document::not_found();
    };
    let content = timeout(RENDER_TIMEOUT, (current.render)(page)).await;
    let content = content.unwrap_or_else(|_| Err(anyhow!("no response within {RENDER_TIMEOUT:?}")));
    // A kind's view would show the members as down, and their group without a leader.
    let is_own = COMMON.iter().all(|tab| tab.path != path);
    let content = match page.members_refusal().filter(|_| is_own) {
        Some(refusal) => Err(anyhow!("could not read {refusal}")),
        None => content,
    };
    let content = match content {
        Ok(content) => content,
        Err(error) => {
            let text = page.redactor().await.text(&format!("{error:#}"));
            // A rotated password or a broken connection must not be used again.
            page.forget_all();
            error_box(&anyhow!(text))
        }
    };
    let main = html! {
        (heading(page))
        nav.tabs aria-label="Resource" {
            @for tab in &tabs {
                a href=(page.tab_link(tab.path, &[]))
                    aria-current=[(tab.path == path).then_some("page")] { (tab.title) }
            }
        }
        (content)
    };
    let title = format!("{} · {}", page.name(), current.title);
    Document::new(RESOURCES, title, main).refreshed(page.refresh_interval())
}

fn heading(page: &Page) -> Html {
    let health = Health::of(page.resource());
    html! {
        div.heading {
            div {
                p.muted { (page.resource_type.kind) " in " (page.namespace()) }
                div.chips { h1 { (page.name()) } (badge(health.tone, health.word)) }
            }
            (actions::resource_buttons(page))
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::inventory::custom_types;

    #[test]
    fn every_kind_has_a_view_whose_paths_are_its_own() {
        for kind in custom_types().map(|it| &it.kind) {
            let tabs = tabs(kind);
            let paths = BTreeSet::from_iter(tabs.iter().map(|tab| tab.path).chain(["action"]));
            assert!(tabs.len() > COMMON.len(), "{kind} has no view");
            assert_eq!(paths.len(), tabs.len() + 1, "{kind} repeats a path");
        }
    }
}
