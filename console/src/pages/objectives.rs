//! A resource's error budgets, alerts and dashboard, if a Prometheus evaluates its rules.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail};
use axum::Json;
use axum::response::{IntoResponse, Response};
use http::StatusCode;
use maud::{Html, html};
use quorate_client::QueryRange;
use quorate_local::MonitoredResource;
use quorate_operations::status::discovery;
use quorate_operations::status::objectives::{Alert, Objectives};
use quorate_operations::status::prometheus::PrometheusSource;
use quorate_operations::status::reader::Reader;
use quorate_plan::Platform;
use serde_json::{Value, json};
use tokio::task::spawn_local;
use tokio::time::timeout;

use crate::inventory::HOST_TIMEOUT;
use crate::page::Page;
use crate::params::encode;
use crate::runbooks;
use crate::widgets::format::percent;
use crate::widgets::{Table, Tone, card, empty, filter_form, message, meter, notice, select_field};

/// How long the overview waits for alerts. A later refresh shows those that arrive afterwards.
const QUICK: Duration = Duration::from_millis(100);
/// How long the overview shows the last alerts while it cannot read new ones.
const ALERTS_LIFETIME: Duration = Duration::from_secs(60);
const ALERTS: &str = "objectives/alerts";

/// The scrape interval of `quorate up --observe`, or the usual one of a cluster.
fn scrape_interval(page: &Page) -> Duration {
    Duration::from_secs(if page.context.is_local() { 5 } else { 30 })
}

/// The resource's Prometheus, or why there is none.
async fn source(page: &Page) -> Rc<Result<PrometheusSource, String>> {
    const KEY: &str = "objectives/source";
    if let Some(known) = page.recall(KEY) {
        return known;
    }
    let reader = Reader::new(page.client(), HOST_TIMEOUT);
    let operators = reader
        .try_read(discovery::operator_pods(page.client()))
        .await;
    let explicit = page.context.prometheus.clone();
    let found = discovery::find(&reader, explicit, &operators, page.resource()).await;
    let found = found.ok_or_else(|| failures(&reader));
    page.remember(KEY, found, 2 * scrape_interval(page))
}

fn failures(reader: &Reader<'_>) -> String {
    Vec::from_iter(reader.failures().iter().map(ToString::to_string)).join("; ")
}

/// The budgets, the alerts, and what could not be read. `Err` if there is no Prometheus.
async fn read(page: &Page) -> Result<Rc<(Objectives, String)>, String> {
    const KEY: &str = "objectives/state";
    if let Some(known) = page.recall(KEY) {
        return Ok(known);
    }
    let source = source(page).await;
    let source = Result::as_ref(&source).map_err(String::clone)?;
    let reader = Reader::new(page.client(), HOST_TIMEOUT);
    let objectives = Objectives::read(&reader, source, page.resource()).await;
    Ok(page.remember(KEY, (objectives, failures(&reader)), scrape_interval(page)))
}

/// The firing alerts, without making the page wait for a slow or missing Prometheus.
pub(super) async fn alerts_if_quick(page: &Page) -> Html {
    const STARTED: &str = "objectives/started";
    if page.recall::<()>(STARTED).is_none() {
        page.remember(STARTED, (), scrape_interval(page));
        let page = page.detached();
        let update = spawn_local(async move {
            if let Ok(state) = read(&page).await {
                page.remember(ALERTS, alerts(&page, &state.0), ALERTS_LIFETIME);
            }
        });
        let _ = timeout(QUICK, update).await;
    }
    page.recall::<Html>(ALERTS)
        .map(Rc::unwrap_or_clone)
        .unwrap_or_default()
}

fn alerts(page: &Page, objectives: &Objectives) -> Html {
    // One incident may fire with both severities, and `page` sorts first.
    let mut seen = BTreeSet::new();
    let alerts = objectives.alerts.iter().flatten();
    html! {
        @for Alert { severity, name } in alerts.filter(|it| seen.insert(&it.name)) {
            (notice(if severity == "page" { Tone::Bad } else { Tone::Warn }, html! {
                strong { (name) } " is firing (" (severity) "). "
                @if runbooks::alerts().any(|alert| alert == name) {
                    a href={ (page.context.base) "/runbooks/" (encode(name)) ".html" } { "Open its runbook" }
                }
            }))
        }
    }
}

/// The choice of the plotted period, in seconds.
pub(crate) fn range_field(selected: Option<&str>) -> Html {
    let ranges = [
        ("300", "5 minutes"),
        ("1800", "30 minutes"),
        ("21600", "6 hours"),
        ("604800", "7 days"),
    ];
    select_field("Last", "range", selected, ranges)
}

pub(super) async fn render(page: &Page) -> Result<Html> {
    let state = match read(page).await {
        Ok(state) => state,
        Err(cause) => {
            return Ok(card(
                "SLOs",
                empty(message(&format!(
                    "The plots need a Prometheus with this resource's rules. {cause}"
                ))),
            ));
        }
    };
    let (objectives, failures) = &*state;
    let seconds = page.params.number::<std::num::NonZeroU32>("range")?;
    let table = Table::new("Error budgets")
        .column("Requests")
        .column("Objective")
        .column("Budget left");
    let budgets = objectives.budgets.iter().flatten().map(|it| {
        let tone = match it.remaining {
            ..=0.0 => Tone::Bad,
            ..0.25 => Tone::Warn,
            _ => Tone::Good,
        };
        html! { td { (it.class) } td { (it.objective) } td { (meter(it.remaining, tone, percent(it.remaining))) } }
    });
    Ok(html! {
        @if !failures.is_empty() { (notice(Tone::Warn, format!("Could not read {failures}"))) }
        (alerts(page, objectives))
        @if objectives.budgets.as_ref().is_some_and(|it| !it.is_empty()) {
            (card("Error budgets", table.rows(budgets)))
        }
        (filter_form("Show", range_field(page.params.get("range"))))
        div #dashboard data-source={ (page.tab_link("objectives", &[])) "/" }
            data-range=(seconds.map_or(300, u32::from)) data-scrape=(scrape_interval(page).as_secs()) {}
    })
}

/// The dashboard's panels, and the results of its queries in the format of Prometheus' API.
pub(crate) async fn data(page: &Page, file: &str) -> Response {
    let result = match file {
        "panels" => monitored(page).map(|it| it.panels()),
        "query" => query(page, None).await,
        "query_range" => async { query(page, Some(range(page)?)).await }.await,
        _ => return StatusCode::NOT_FOUND.into_response(),
    };
    Json(match result {
        Ok(data) => json!({ "status": "success", "data": data }),
        Err(error) => json!({ "status": "error", "error": format!("{error:#}") }),
    })
    .into_response()
}

pub(super) fn monitored(page: &Page) -> Result<MonitoredResource> {
    let platform = if page.context.is_local() {
        Platform::Local
    } else {
        Platform::Kubernetes
    };
    let Some(monitored) = MonitoredResource::of(page.resource_type, page.resource(), platform)
    else {
        bail!("the spec is invalid, so the resource has no dashboard");
    };
    Ok(monitored)
}

fn range(page: &Page) -> Result<QueryRange> {
    let number = |name| {
        page.params
            .number(name)?
            .with_context(|| format!("`{name}` is missing"))
    };
    Ok(QueryRange {
        start: number("start")?,
        end: number("end")?,
        step: number("step")?,
    })
}

async fn query(page: &Page, range: Option<QueryRange>) -> Result<Value> {
    let query = page.params.get("query").context("`query` is missing")?;
    let source = source(page).await;
    let source = Result::as_ref(&source).map_err(|cause| anyhow!("{cause}"))?;
    let reader = Reader::new(page.client(), 2 * HOST_TIMEOUT);
    let series = source.query(&reader, query, range).await?;
    let series = series
        .iter()
        .map(|it| json!({ "metric": it.labels, "values": it.points }));
    Ok(json!({ "result": Vec::from_iter(series) }))
}
