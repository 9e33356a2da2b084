//! The rules with their decisions, and the tenants' overrides.

use std::collections::BTreeMap;

use anyhow::{Context, Result};
use maud::{Html, html};
use quorate_operations::status::fields::items;
use quorate_operations::status::member_row::MemberRow;
use quorate_wire::rate_limiter::{Condition, Mode, OverridesStatus, RateLimiterMemberStatus, Rule};
use serde::Deserialize;

use crate::kinds::shared::figures::{number_cell, problem_count};
use crate::kinds::shared::members;
use crate::page::Page;
use crate::widgets::format::count;
use crate::widgets::{Table, Tone, badge, card, meter, stats};

const DECISIONS: &str = "quorate_rate_limiter_decisions_total{";

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Decisions {
    within_limit: u64,
    over_limit: u64,
}

pub(super) async fn render(page: &Page) -> Result<Html> {
    let rows = page.statuses().await;
    let statuses = rows
        .iter()
        .filter_map(MemberRow::kind_status::<RateLimiterMemberStatus>);
    let statuses: Vec<_> = statuses.collect();
    let sum = |field: fn(&RateLimiterMemberStatus) -> u64| statuses.iter().map(field).sum::<u64>();
    let counters = format!(
        "{} of {}",
        count(sum(|it| it.counters)),
        count(sum(|it| it.max_counters))
    );
    let summary = stats([
        ("Allowed", html! { (count(sum(|it| it.allowed))) }),
        ("Refused", problem_count(sum(|it| it.refused), Tone::Warn)),
        ("Counters", html! { (counters) }),
    ]);
    let rules = html! {
        (summary)
        (rule_table(page, rows).await?)
        p.muted { "Each member counts since its start. In shadow mode, a request over the limit is allowed." }
    };
    let overrides = statuses
        .iter()
        .filter_map(|status| status.overrides.as_ref());
    let overrides = overrides
        .max_by_key(|it| it.version)
        .filter(|it| it.count > 0);
    Ok(html! {
        (members::warning(rows))
        (card("Rules", rules))
        @if let Some(overrides) = overrides { (card("Overrides", override_table(page, overrides)?)) }
    })
}

/// The decisions of each rule, summed over the members' metrics.
fn decisions<'a>(metrics: impl Iterator<Item = &'a str>) -> BTreeMap<&'a str, Decisions> {
    let parse = |line: &'a str| {
        let (labels, value) = line.strip_prefix(DECISIONS)?.rsplit_once("} ")?;
        let label = |name: &str| {
            labels
                .split(',')
                .find_map(|it| it.strip_prefix(name)?.strip_suffix('"'))
        };
        Some((
            label("rule=\"")?,
            label("outcome=\"")?,
            value.parse::<u64>().ok()?,
        ))
    };
    let mut by_rule = BTreeMap::<_, Decisions>::new();
    for (rule, outcome, number) in metrics.flat_map(str::lines).filter_map(parse) {
        let decisions = by_rule.entry(rule).or_default();
        match outcome {
            "over" | "shadow" => decisions.over_limit += number,
            _ => decisions.within_limit += number,
        }
    }
    by_rule
}

async fn rule_table(page: &Page, rows: &[MemberRow]) -> Result<Html> {
    let rules = items(&page.resource()["spec"]["rules"])
        .iter()
        .map(Rule::deserialize);
    let rules: Vec<_> = rules
        .collect::<Result<_, _>>()
        .context("cannot read spec.rules")?;
    let by_rule = decisions(rows.iter().filter_map(|row| row.metrics.as_deref()));
    let redactor = page.redactor().await;
    let table = Table::new("Rules")
        .column("Rule")
        .column("Applies to")
        .column("Counted by")
        .column("Limit")
        .number("Within the limit")
        .column("Over the limit")
        .if_empty("There are no rules.");
    table.paged(&page.params, "page", &rules, |rule| {
        let decisions = by_rule.get(&*rule.name).copied().unwrap_or_default();
        let ratio = decisions.over_limit as f64 / (decisions.over_limit + decisions.within_limit) as f64;
        let domain = rule.domain.iter().map(|domain| format!("domain {domain}"));
        let conditions: Vec<_> = domain.chain(rule.when.iter().map(condition)).collect();
        html! {
            td {
                (rule.name)
                @if rule.mode == Mode::Shadow { " " (badge(Tone::Info, "Shadow")) }
            }
            td {
                @for text in &conditions { div.mono { (redactor.text(text)) } }
                @if conditions.is_empty() { span.muted { "all requests" } }
            }
            td { @if rule.by.is_empty() { span.muted { "one counter" } } @else { span.mono { (rule.by.join(", ")) } } }
            td { (limit(rule)) }
            td.num { (count(decisions.within_limit)) }
            td { (meter(ratio, Tone::Warn, count(decisions.over_limit))) }
        }
    })
}

fn condition(condition: &Condition) -> String {
    let matchers = [
        ("=", &condition.value),
        ("starts with", &condition.prefix),
        ("in", &condition.network),
    ];
    let matchers = matchers.into_iter();
    let matchers =
        matchers.filter_map(|(verb, value)| Some(format!(" {verb} {}", value.as_ref()?)));
    condition.key.clone() + &String::from_iter(matchers)
}

fn limit(rule: &Rule) -> Html {
    let Some(limit) = rule.limit.filter(|_| rule.mode != Mode::Unlimited) else {
        return html! { "unlimited" };
    };
    let unit = format!("{:?}", rule.unit).to_lowercase();
    html! {
        span.nowrap {
            (count(limit)) " per "
            @if rule.every == 1 { (unit) } @else { (rule.every) " " (unit) "s" }
        }
        div.muted {
            (format!("{:?}", rule.algorithm))
            @if let Some(burst) = rule.burst { ", burst " (count(burst)) }
            @if let Some(service) = &rule.scale_with { ", scales with " (service) }
        }
    }
}

fn override_table(page: &Page, overrides: &OverridesStatus) -> Result<Html> {
    let table = Table::new("Overrides")
        .column("Rule")
        .column("Tenant")
        .number("Limit")
        .number("Burst")
        .column("Expires");
    let table = table.paged(&page.params, "overrides", &overrides.items, |item| {
        html! {
            td { (item.rule) @if !item.active { " " (badge(Tone::Warn, "Inactive")) } }
            td.mono { (item.tenant) }
            td.num { (count(item.limit)) }
            (number_cell(item.burst.map(count)))
            td { (item.expires_at.as_deref().unwrap_or("never")) }
        }
    })?;
    Ok(html! {
        (table)
        @if overrides.count > overrides.items.len() as u64 {
            p.muted { "These are the first of " (count(overrides.count)) ". The policy API lists all." }
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decisions_are_summed_over_outcomes_and_members() {
        let metrics =
            [("allowed", 1), ("near", 2), ("over", 4), ("shadow", 8)].map(|(outcome, n)| {
                format!("# HELP x\n{DECISIONS}outcome=\"{outcome}\",rule=\"a\"}} {n}\n")
            });
        let expected = Decisions {
            within_limit: 3,
            over_limit: 12,
        };
        assert_eq!(
            decisions(metrics.iter().map(String::as_str)),
            [("a", expected)].into()
        );
    }
}
