//! Compares the notifications and the error budget of a scenario with what it expects. Each check returns its mismatches.

use std::path::Path;

use anyhow::Result;
use jiff::Timestamp;

use super::alertmanager::Notification;
use super::prometheus::Prometheus;
use super::scenario::{NAME, Page, Scenario};
use crate::install::path;

/// The team that has a route in the shipped configuration.
const ROUTED_TEAM: &str = "example";

/// Reports the notifications that are about no scenario, such as those about the operator.
pub fn check_unrelated(scenarios: &[Scenario], all: &[Notification]) -> Vec<String> {
    let is_related = |it: &Notification| scenarios.iter().any(|of| it.is_about(&of.name));
    let unrelated = all.iter().filter(|it| !is_related(it));
    unrelated.map(|it| format!("unexpected {it}")).collect()
}

/// `fault` is when the scenario's fault began.
pub fn check(
    scenario: &Scenario,
    fault: Timestamp,
    all: &[Notification],
    prometheus: &Prometheus,
) -> Result<Vec<String>> {
    let own = all.iter().filter(|it| it.is_about(&scenario.name));
    let (pages, tickets): (Vec<_>, Vec<_>) = own.clone().partition(|it| it.is_page());
    let mut mismatches: Vec<_> = own.flat_map(|it| check_alerts(scenario, it)).collect();
    match (&scenario.page, pages.as_slice()) {
        (None, []) => {}
        (Some(expected), [page]) => {
            let seconds = page.received.duration_since(fault).as_secs();
            println!("{}: paged after {seconds} s", scenario.name);
            mismatches.extend(check_page(scenario, expected, page));
        }
        (expected, pages) => {
            let pages: Vec<_> = pages.iter().map(ToString::to_string).collect();
            mismatches.push(format!("expected the page {expected:?}, got {pages:#?}"));
        }
    }
    mismatches.extend(check_tickets(scenario, &tickets));
    mismatches.extend(check_healthy_time(scenario, fault, prometheus)?);
    mismatches.extend(check_budget(scenario, fault, prometheus)?);
    Ok(mismatches)
}

/// Every alert has the team's label and a runbook.
fn check_alerts(scenario: &Scenario, notification: &Notification) -> Vec<String> {
    let mut mismatches = Vec::new();
    for alert in &notification.alerts {
        if alert.label("team") != scenario.team {
            mismatches.push(format!("an alert lacks the team's label {notification}"));
        }
        let runbook = alert.annotation("runbook");
        if !Path::new(&path(runbook)).is_file() {
            mismatches.push(format!("the runbook `{runbook}` does not exist"));
        }
    }
    mismatches
}

fn check_page(scenario: &Scenario, expected: &Page, page: &Notification) -> Option<String> {
    let receiver = match scenario.team.as_str() {
        ROUTED_TEAM => "example-pages",
        _ => "pages",
    };
    let names_cause = page.alerts.iter().all(|alert| {
        alert.label("alertname") == expected.alert
            && alert.annotation("summary").contains(&expected.cause)
    });
    let is_right = page.receiver == receiver && names_cause;
    (!is_right).then(|| format!("expected {expected:?} to {receiver}, got a page {page}"))
}

/// A spent budget may also open the ticket of a burn-rate alert, depending on when its rules are evaluated.
fn check_tickets(scenario: &Scenario, tickets: &[&Notification]) -> Vec<String> {
    let mut mismatches = Vec::new();
    for ticket in tickets {
        let is_expected = ticket.alerts.iter().all(|alert| {
            scenario.ticket.as_deref() == Some(alert.label("alertname"))
                || scenario.spends_budget && !alert.label("objective").is_empty()
        });
        if !is_expected || ticket.receiver != "tickets" {
            mismatches.push(format!("an unexpected ticket {ticket}"));
        }
    }
    if let Some(expected) = &scenario.ticket
        && !tickets.iter().any(|it| it.has(expected))
    {
        mismatches.push(format!("no ticket {expected}"));
    }
    mismatches
}

/// No alert fired during the creation or the upgrade. The page of the fault could have inhibited its notification.
fn check_healthy_time(
    scenario: &Scenario,
    fault: Timestamp,
    prometheus: &Prometheus,
) -> Result<Option<String>> {
    let name = &scenario.name;
    let firing = format!("ALERTS{{alertstate=\"firing\",resource=~\".+ {name}/.+\"}}");
    let count = prometheus.value_at(&format!("count(count_over_time({firing}[1h]))"), fault)?;
    Ok(count.map(|count| format!("{count} alerts fired before the fault")))
}

fn check_budget(
    scenario: &Scenario,
    fault: Timestamp,
    prometheus: &Prometheus,
) -> Result<Option<String>> {
    let name = &scenario.name;
    let query = format!(
        "min(quorate:budget_left:ratio{{namespace=\"{name}\",name=\"{NAME}\",objective=\"availability\"}})"
    );
    // It is first recorded up to four minutes after the resource is created.
    let before = prometheus.value_at(&query, fault)?.unwrap_or(1.0);
    let after = prometheus.value_at(&query, Timestamp::now())?;
    println!("{name}: the error budget went from {before} to {after:?}");
    let is_spent = after.is_some_and(|after| after < before);
    Ok((scenario.spends_budget && !is_spent)
        .then(|| format!("the fault spent no error budget: {before}, then {after:?}")))
}
