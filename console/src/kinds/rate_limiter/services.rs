//! The adaptive concurrency limit of each protected service, and each member's share of it.

use anyhow::Result;
use maud::{Html, html};
use quorate_operations::status::fields::{items, text};
use serde::Deserialize;
use serde_json::Value;

use crate::kinds::shared::figures::problem_count;
use crate::kinds::shared::members::Replies;
use crate::page::Page;
use crate::widgets::format::count;
use crate::widgets::{Paging, Table, Tone, badge, card, empty, meter, stats};

#[derive(Deserialize)]
struct Services {
    services: Vec<Service>,
}

/// One member's view of a service.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Service {
    name: String,
    limit: u32,
    reason: String,
    share: u32,
    leased: bool,
    in_flight: u32,
    queued: u32,
    breaker_open: bool,
    rate_scale: f64,
    coordinator: Option<String>,
}

pub(super) async fn render(page: &Page) -> Result<Html> {
    let specs = items(&page.resource()["spec"]["backpressure"]["services"]);
    if specs.is_empty() {
        let text = "No service is protected. Each entry of spec.backpressure.services gets a limit that follows its latency.";
        return Ok(card("Adaptive limits", empty(text)));
    }
    let replies = Replies::<Services>::read(page, async |member| {
        page.http("client")
            .member(member)
            .json("/api/v1/services")
            .await
    });
    let replies = replies.await?;
    let paging = Paging::new(&page.params, "page", specs.len())?;
    let cards = specs[paging.range()].iter().map(|spec| {
        let name = text(&spec["name"]);
        let views = replies.found.iter().filter_map(|(member, reply)| {
            let service = reply.services.iter().find(|service| service.name == name)?;
            Some((member.name.as_str(), service))
        });
        card(
            &format!("Service {name}"),
            service(spec, &Vec::from_iter(views)),
        )
    });
    Ok(html! { (replies.warning()) @for card in cards { (card) } (paging.links("services")) })
}

fn service(spec: &Value, views: &[(&str, &Service)]) -> Html {
    // The coordinator sets the limit, and the others hear of it later.
    let coordinator = views
        .iter()
        .find(|(member, it)| it.coordinator.as_deref() == Some(member));
    let Some((_, service)) = coordinator.or(views.first()) else {
        return empty("No member has loaded this service yet.");
    };
    let sum = |field: fn(&Service) -> u32| {
        views
            .iter()
            .map(|(_, it)| u64::from(field(it)))
            .sum::<u64>()
    };
    let breaker = if service.breaker_open {
        badge(Tone::Bad, "Open")
    } else {
        badge(Tone::Good, "Closed")
    };
    let summary = stats([
        ("Concurrency limit", html! { (count(service.limit)) }),
        ("In flight", html! { (count(sum(|it| it.in_flight))) }),
        ("Queued", problem_count(sum(|it| it.queued), Tone::Warn)),
        (
            "Rate scale",
            html! { (format!("{:.0}%", service.rate_scale * 100.0)) },
        ),
        ("Circuit breaker", breaker),
    ]);
    let label = format!("Members of {}", service.name);
    let table = Table::new(&label)
        .column("Member")
        .column("In flight, of its share")
        .number("Queued");
    let rows = views.iter().map(|(member, view)| {
        let ratio = f64::from(view.in_flight) / f64::from(view.share);
        let tone = if view.queued > 0 { Tone::Warn } else { Tone::Info };
        html! {
            td {
                (member)
                @if view.coordinator.as_deref() == Some(member) { " " (badge(Tone::Info, "Coordinator")) }
                @if !view.leased { " " (badge(Tone::Warn, "No lease: onPartition applies")) }
            }
            td { (meter(ratio, tone, format!("{} of {}", count(view.in_flight), count(view.share)))) }
            td.num { (count(view.queued)) }
        }
    });
    html! {
        (summary)
        p {
            (explain(&service.reason))
            @if spec["mode"] == "Shadow" { " In shadow mode, no request is queued or shed." }
        }
        (table.rows(rows))
    }
}

fn explain(reason: &str) -> &str {
    match reason {
        "configuration" => "The limit has its initial value, or a bound from the spec.",
        "demand" => "The limit rose because the service kept up.",
        "latency" => "The limit was fitted to the service's latency.",
        "errors" => "The limit fell because requests failed or timed out.",
        "probe" => "The limit is lowered briefly to measure the baseline latency.",
        "load" => "The limit fell because the service reported a load above the target.",
        "prometheus" => "The limit fell because the query's result is above the target.",
        other => other,
    }
}
