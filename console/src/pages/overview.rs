//! The first tab of a resource: its health in words, its members and what happened last.

use std::time::Duration;

use anyhow::Result;
use jiff::Timestamp;
use maud::{Html, html};
use quorate_kind_clients::redactor::Redactor;
use quorate_operations::rollout::status_line;
use quorate_operations::status::certificate::Certificate;
use quorate_operations::status::discovery::operator_pods;
use quorate_operations::status::fields::{items, text};
use quorate_operations::status::member_row::MemberRow;
use quorate_operations::status::staleness::absent_operator;
use quorate_operations::status::{members::leader, members::term, summary, vitals};
use quorate_wire::Suffrage;

use super::{events, members, objectives, traffic};
use crate::actions;
use crate::health::Health;
use crate::page::Page;
use crate::widgets::{Table, Tone, badge, card, facts, message, meter, notice, or_error, stats};

const RECENT_EVENTS: usize = 6;
/// How long the check for a running operator is reused. It lists pods in all namespaces.
const OPERATOR_CHECK_LIFETIME: Duration = Duration::from_secs(15);

pub(super) async fn render(page: &Page) -> Result<Html> {
    let (operator, rows, redactor, alerts, traffic, events) = tokio::join!(
        operator_notice(page),
        page.statuses(),
        page.redactor(),
        objectives::alerts_if_quick(page),
        traffic::render(page),
        page.client().events_of(page.resource()),
    );
    let events = events.map(|events| {
        let recent = events.iter().rev().take(RECENT_EVENTS);
        events::table().rows(recent.map(|event| events::row(event, &redactor)))
    });
    let may_ask = page.members_refusal().is_none();
    let faults = actions::active_faults(page).await;
    Ok(html! {
        (lost_quorum(rows).unwrap_or_default())
        (operator)
        (health(page, &redactor))
        (alerts)
        (faults)
        (figures(page, rows, may_ask))
        (rollout(page, rows, &redactor))
        (traffic)
        (vital_figures(page, rows))
        (card("Members", members::render(page, &redactor).await?))
        (card("Operations", state(page, rows, &redactor).await))
        (card("Recent events", or_error(events.map_err(Into::into))))
    })
}

fn health(page: &Page, redactor: &Redactor) -> Html {
    let health = Health::of(page.resource());
    html! {
        div #health {
            (notice(health.tone, html! { strong { (health.word) ": " } (message(&redactor.text(&health.message))) }))
        }
    }
}

/// A notice if no operator runs. Nothing if that is unknown.
async fn operator_notice(page: &Page) -> Html {
    const KEY: &str = "overview/operator";
    let warning = match page.recall::<Option<String>>(KEY) {
        Some(known) => known,
        None => {
            let read = async {
                let pods = operator_pods(page.client()).await.unwrap_or_default();
                absent_operator(page.client(), &pods).await
            };
            let warning = page.reader().try_read(read).await.unwrap_or_default();
            page.remember(KEY, warning, OPERATOR_CHECK_LIFETIME)
        }
    };
    html! {
        @if let Some(warning) = warning.as_deref() {
            (notice(Tone::Warn, html! { strong { "Warning: " } (warning) }))
        }
    }
}

fn vital_figures(page: &Page, rows: &[MemberRow]) -> Html {
    let vitals = vitals::of(page.resource(), rows, Timestamp::now());
    if vitals.is_empty() {
        return html! {};
    }
    let lines = vitals
        .into_iter()
        .map(|(title, it)| (title, html! { (it) }));
    card("Vital figures", facts(lines))
}

/// A notice if too few voters respond to elect a leader. The members show that before the operator.
fn lost_quorum(rows: &[MemberRow]) -> Option<Html> {
    let groups = rows.iter().filter_map(MemberRow::group);
    let newest = &groups
        .max_by_key(|it| it.configuration.index)?
        .configuration;
    let voters = Vec::from_iter(
        newest
            .members
            .iter()
            .filter(|it| it.suffrage == Suffrage::Voter),
    );
    let responds = |name: &str| rows.iter().any(|row| row.name == name && row.reachable);
    let responding = voters.iter().filter(|it| responds(&it.name)).count();
    let needed = voters.len() / 2 + 1;
    let is_lost = !voters.is_empty() && responding < needed && leader(rows).is_none();
    is_lost.then(|| notice(Tone::Bad, html! {
        strong { "No quorum: " } (responding) " of " (voters.len()) " voters respond, and " (needed)
        " are needed. Nothing that goes through the Raft group can be written."
    }))
}

fn figures(page: &Page, rows: &[MemberRow], may_ask: bool) -> Html {
    let status = &page.resource()["status"];
    let ready = rows
        .iter()
        .filter(|row| members::is_ready(row, may_ask))
        .count();
    let mut figures = vec![(
        "Members ready",
        html! { span #ready { (ready) " of " (rows.len()) } },
    )];
    if let Some(term) = term(rows) {
        let leader = match leader(rows) {
            Some(leader) => html! { span #leader { (leader.name) } },
            None => html! { span.toned.warn #leader { "None elected" } },
        };
        figures.extend([
            ("Raft leader", leader),
            ("Term", html! { span #term { (term) } }),
        ]);
    }
    for (title, field) in [
        ("Version", "currentVersion"),
        ("Error budget left", "errorBudgetRemaining"),
    ] {
        figures.extend(
            status[field]
                .as_str()
                .map(|value| (title, html! { (value) })),
        );
    }
    stats(figures)
}

/// Nothing unless a rollout is in progress.
fn rollout(page: &Page, rows: &[MemberRow], redactor: &Redactor) -> Html {
    let status = &page.resource()["status"];
    let rollout = &status["rollout"];
    if rollout.is_null() {
        return html! {};
    }
    let updated = rollout["updated"].as_u64().unwrap_or(0);
    let tone = match text(&rollout["progress"]["phase"]) {
        "RolledBack" => Tone::Bad,
        "Paused" => Tone::Warn,
        _ => Tone::Info,
    };
    // The count includes members whose pods are being replaced.
    let total = updated.max(rows.len() as u64);
    let progress = format!("{updated} of {total} members updated");
    card(
        "Rollout",
        html! {
            p { (message(&redactor.text(&status_line(status)))) }
            div.toolbar {
                (meter(updated as f64 / total as f64, tone, progress))
                (actions::rollout_buttons(page))
            }
        },
    )
}

async fn state(page: &Page, rows: &[MemberRow], redactor: &Redactor) -> Html {
    let (resource, now) = (page.resource(), Timestamp::now());
    let status = &resource["status"];
    let certificate = match page.resource_type.certificates(resource) {
        Some(secret) => Some(Certificate::read(&page.reader(), &secret, rows, now).await),
        None => None,
    };
    let conditions = items(&status["conditions"]).iter().map(|it| {
        html! {
            td { (text(&it["type"])) }
            td { (badge(Tone::Neutral, text(&it["status"]))) }
            td { (text(&it["reason"])) }
            td.message { (message(&redactor.text(text(&it["message"])))) }
        }
    });
    let table = Table::new("Conditions")
        .column("Condition")
        .column("Status")
        .column("Reason")
        .column("Message");
    let endpoints = items(&status["endpoints"]["client"]);
    let mut lines = vec![
        (
            "Last backup",
            html! { (redactor.text(&summary::backup(resource, now))) },
        ),
        (
            "Certificate",
            html! { (summary::certificate(certificate.as_ref(), now)) },
        ),
    ];
    if status["rollout"].is_null() {
        lines.push(("Rollout", html! { (status_line(status)) }));
    }
    if let Some(first) = endpoints.first() {
        lines.push(("Endpoint", html! { span.mono { (text(first)) } }));
    }
    html! {
        (facts(lines))
        details { summary { "Conditions" } (table.rows(conditions)) }
    }
}
