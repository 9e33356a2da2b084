//! The overview's charts of requests and latency. The console scrapes the pods itself while the
//! page is open, and reads the series that define the resource's SLOs.

mod counters;
mod history;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::{Duration, Instant};

use futures::{StreamExt, stream};
use maud::{Html, html};
use quorate_operations::status::fields::text;
use quorate_operations::status::member_row::MemberRow;
use quorate_operations::status::reader::Reader;
use quorate_plan::slo::RequestClass;

use super::objectives::monitored;
use crate::page::Page;
use crate::widgets::chart::{Chart, Line};
use crate::widgets::format::{latency, rate};
use crate::widgets::{Tone, card, message};
use counters::Counters;
use history::{History, Interval, WINDOW};

const MEMBER_SCRAPE_INTERVAL: Duration = Duration::from_millis(900);
/// A scrape may be costly for an application, and may count as one of its requests.
const APPLICATION_SCRAPE_INTERVAL: Duration = Duration::from_secs(5);
const MAX_CONCURRENT_SCRAPES: usize = 16;

#[derive(Default)]
struct Traffic {
    history: History,
    /// Says how many pods the last scrape has reached.
    coverage: String,
}

pub(super) async fn render(page: &Page) -> Html {
    let classes = async { anyhow::Ok(monitored(page)?.slo().classes().to_vec()) };
    let classes = match page.cached("traffic/classes", classes).await {
        Ok(classes) if !classes.is_empty() => classes,
        Ok(_) => return without_charts("Enable `spec.monitoring` to see requests and latency."),
        Err(_) => return without_charts("There are no charts while the spec is invalid."),
    };
    let traffic = recall(page);
    // Taken first, because a silent member delays the end of a scrape but not the others' data.
    let now = Instant::now();
    let interval = if has_members(page) {
        MEMBER_SCRAPE_INTERVAL
    } else {
        APPLICATION_SCRAPE_INTERVAL
    };
    let is_due = traffic.borrow().history.is_due(now, interval);
    if is_due {
        let (counters, coverage) = scrape(page, &classes).await;
        let mut traffic = traffic.borrow_mut();
        // Another browser tab may have been faster.
        if traffic.history.is_due(now, interval) {
            traffic.history.record(now, counters);
            traffic.coverage = coverage;
        }
    }
    let traffic = traffic.borrow();
    html! {
        (charts(&traffic.history, &classes))
        p.muted { (traffic.coverage) }
    }
}

fn without_charts(reason: &str) -> Html {
    card("Requests", html! { p.muted { (message(reason)) } })
}

fn has_members(page: &Page) -> bool {
    page.resource_type
        .custom
        .is_some_and(|kind| kind.has_members())
}

/// Unlike the page's own cache, it outlasts a change of the spec, whose effect the charts show.
fn recall(page: &Page) -> Rc<RefCell<Traffic>> {
    let memo = &page.context.memo;
    let uid = text(&page.resource()["metadata"]["uid"]);
    let known = memo.get::<Rc<RefCell<Traffic>>>(uid, "traffic");
    let traffic = known.map_or_else(Rc::default, Rc::unwrap_or_clone);
    memo.insert(uid, "traffic", Rc::clone(&traffic), WINDOW);
    traffic
}

/// The counters by pod, and a sentence about their coverage.
async fn scrape(page: &Page, classes: &[RequestClass]) -> (BTreeMap<String, Counters>, String) {
    let rows = page.statuses().await;
    let reader = page.reader();
    let scrapes = stream::iter(rows).map(async |row| {
        let counters = if has_members(page) {
            Counters::parse(row.metrics.as_deref()?, classes)
        } else {
            scrape_application(page, &reader, row, classes).await?
        };
        Some((row.name.clone(), counters))
    });
    let scrapes: Vec<_> = scrapes.buffered(MAX_CONCURRENT_SCRAPES).collect().await;
    let counters = BTreeMap::from_iter(scrapes.into_iter().flatten());
    let mut coverage = format!(
        "The charts cover {} of {} pods.",
        counters.len(),
        rows.len()
    );
    if let Some(failure) = reader.failures().first() {
        coverage += &format!(" Could not read {failure}");
    }
    (counters, coverage)
}

async fn scrape_application(
    page: &Page,
    reader: &Reader<'_>,
    row: &MemberRow,
    classes: &[RequestClass],
) -> Option<Counters> {
    let member = row.member()?;
    let annotations = &row.pod.as_ref()?["metadata"]["annotations"];
    let port = text(&annotations["prometheus.io/port"]).parse().ok()?;
    let path = text(&annotations["prometheus.io/path"]);
    let body = reader
        .read("the metrics", page.client().http_get(&member, port, path))
        .await?;
    let body = String::from_utf8_lossy(&body);
    let metric = classes.first()?.seconds.series.metric();
    // A rate of zero would be wrong for an application that counts under another name.
    if !body.contains(metric) {
        reader.record(metric, format!("{} does not export it", row.name));
        return None;
    }
    Some(Counters::parse(&body, classes))
}

fn charts(history: &History, classes: &[RequestClass]) -> Html {
    let line =
        |name: &'static str, class: &'static str, value: fn(&Interval) -> Option<f64>| Line {
            name,
            class,
            points: history.points(value),
        };
    let names = Vec::from_iter(classes.iter().map(|class| class.name)).join(", ");
    let requests = Chart {
        title: format!("Requests/s ({names})"),
        window: history.window(),
        format: rate,
        if_empty: "Waiting for samples",
        lines: vec![
            line("All", "series-0", |it| {
                Some(it.increase.requests / it.seconds)
            }),
            line("Failed", Tone::Bad.class(), |it| {
                Some(it.increase.failures / it.seconds)
            }),
        ],
    };
    let latencies = Chart {
        title: "Latency".into(),
        window: history.window(),
        format: latency,
        if_empty: "No latency samples",
        lines: vec![
            line("p50", "series-2", |it| it.increase.quantile(0.5)),
            line("p99", "series-1", |it| it.increase.quantile(0.99)),
        ],
    };
    html! { div.columns #traffic { (requests.draw()) (latencies.draw()) } }
}
