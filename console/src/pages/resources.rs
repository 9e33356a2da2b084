//! The list of all resources.

use std::collections::BTreeMap;

use anyhow::Result;
use maud::{Html, html};

use crate::context::Context;
use crate::document::{Document, RESOURCES};
use crate::inventory::{State, Summary, custom_types};
use crate::page::from_host;
use crate::params::Params;
use crate::widgets::format::{ago, count};
use crate::widgets::{Table, Tone, badge, filter_form, notice, or_error, select_field, text_field};

/// The only resource if there is just one, as after `make up`, and otherwise the list.
pub(crate) async fn start_page(context: &Context) -> String {
    let state = context.inventory.state().await;
    match state.resources.values().next() {
        Some(only) if state.resources.len() == 1 => link(context, only),
        _ => format!("{}/resources", context.base),
    }
}

pub(crate) async fn list(context: &Context, params: &Params) -> Document {
    // A watch reconnects silently, so only a request shows whether the list is current.
    if let Err(error) = from_host(context.client.version()).await
        && (error.is_host_failure() || error.is_transient())
    {
        return Document::of_host_error(&error);
    }
    let state = context.inventory.state().await;
    let kinds = custom_types().map(|it| (&*it.kind, &*it.kind));
    let main = html! {
        div.heading { h1 { "Resources" } (tally(&state)) }
        (problems(&state))
        section.card {
            (filter_form("Filter", html! {
                (text_field("Name or namespace", "q", params.get("q")))
                (select_field("Kind", "kind", params.get("kind"), [("", "All")].into_iter().chain(kinds)))
            }))
            (or_error(table(context, &state, params)))
        }
    };
    Document::new(RESOURCES, "Resources", main).refreshed(context.refresh_interval())
}

fn link(context: &Context, it: &Summary) -> String {
    context.resource_link(
        &it.namespace,
        &it.resource_type.plural,
        &it.name,
        "overview",
    )
}

/// How many resources are in each state, the worst first.
fn tally(state: &State) -> Html {
    let mut counts = BTreeMap::<_, usize>::new();
    for Summary { health, .. } in state.resources.values() {
        *counts.entry((health.tone, health.word)).or_default() += 1;
    }
    html! {
        div.chips {
            @for ((tone, word), number) in counts {
                (badge(tone, format!("{} {}", count(number), word.to_lowercase())))
            }
        }
    }
}

fn problems(state: &State) -> Html {
    let mut kinds_by_cause = BTreeMap::<_, Vec<_>>::new();
    for kind in custom_types().map(|it| it.kind.as_str()) {
        let problem = state.problems.get(kind);
        if let Some(cause) = problem.map_or(Some("still loading"), Option::as_deref) {
            kinds_by_cause.entry(cause).or_default().push(kind);
        }
    }
    html! {
        @for (cause, kinds) in kinds_by_cause {
            (notice(Tone::Warn, format!("{}: {cause}", kinds.join(", "))))
        }
    }
}

fn table(context: &Context, state: &State, params: &Params) -> Result<Html> {
    let wanted = params.get("q").unwrap_or_default().trim().to_lowercase();
    let mut shown = Vec::from_iter(state.resources.values().filter(|it| {
        (it.name.contains(&wanted) || it.namespace.contains(&wanted))
            && params
                .get("kind")
                .is_none_or(|kind| it.resource_type.kind == kind)
    }));
    // Those that need attention come first.
    shown.sort_by_key(|it| it.health.tone.min(Tone::Info));
    let table = Table::new("Resources")
        .column("Name")
        .column("Kind")
        .column("Namespace")
        .column("Health")
        .number("Ready")
        .column("Version")
        .number("Error budget")
        .number("Created")
        .if_empty(if state.resources.is_empty() {
            "No resources. `quorate example KIND` prints one to apply."
        } else {
            "No resource matches the filter."
        });
    table.paged(params, "page", &shown, |it| {
        html! {
            td { a.name href=(link(context, it)) { (it.name) } }
            td { (it.resource_type.kind) }
            td { (it.namespace) }
            td {
                (badge(it.health.tone, it.health.word))
                @if it.health.tone != Tone::Good { " " span.muted { (it.health.reason) } }
            }
            td.num { @if let Some(replicas) = it.replicas { (it.ready_replicas) " / " (replicas) } }
            td { (it.version) }
            td.num { (it.budget) }
            td.num { @if let Some(time) = it.created { (ago(time)) } }
        }
    })
}
