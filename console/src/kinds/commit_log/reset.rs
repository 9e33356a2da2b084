//! The action that resets a consumer group's offsets.

use std::hash::{BuildHasher, RandomState};
use std::time::Duration;

use anyhow::{Context, Error, Result, bail};
use jiff::Timestamp;
use maud::{Html, html};
use quorate_kind_clients::commit_log::offset_reset::{
    self, OffsetChange, ResetTarget, TopicSelection,
};

use super::{api, time};
use crate::forms::{StalePlan, confirmation};
use crate::kinds::shared::figures::number_cell;
use crate::page::Page;
use crate::params::Params;
use crate::view::KindAction;
use crate::widgets::format::count;
use crate::widgets::{Table, hidden_field, select_field, text_field};

/// The console keeps each plan, because the end of a log moves before the user confirms.
const PLAN_LIFETIME: Duration = Duration::from_secs(600);

const NAME: &str = "reset-offsets";
const TARGETS: [(&str, &str); 5] = [
    ("earliest", "Earliest"),
    ("latest", "Latest"),
    ("time", "Time (2h, or UTC time)"),
    ("offset", "Offset"),
    ("shift", "Shift by"),
];

pub(super) const ACTION: KindAction = KindAction {
    name: NAME,
    title: |params| label(params.get("group").unwrap_or_default()),
    plan: |page| Box::pin(plan(page)),
    apply: |page, form| Box::pin(apply(page, form)),
};

#[derive(Clone, Hash)]
struct ResetPlan {
    group: String,
    changes: Vec<OffsetChange>,
}

fn label(group: &str) -> String {
    format!("Reset offsets of {group}")
}

/// The form that opens the plan.
pub(super) fn form(page: &Page, group: &str) -> Html {
    html! {
        form.toolbar action=(page.tab_link("action", &[])) data-dialog {
            (hidden_field("group", group))
            (select_field("Reset to", "to", None, TARGETS))
            (text_field("Value", "value", None))
            (text_field("Only TOPIC or TOPIC:0,2", "topic", None))
            button name="do" value=(NAME) { (label(group)) }
        }
    }
}

fn target(params: &Params) -> Result<ResetTarget> {
    let number = || {
        params
            .number::<i64>("value")?
            .context("enter a number as the value")
    };
    Ok(match (params.get("to"), params.get("value")) {
        (Some("earliest"), None) => ResetTarget::Earliest,
        (Some("latest"), None) => ResetTarget::Latest,
        (Some("time"), Some(text)) => ResetTarget::Time(time::parse(text, Timestamp::now())?),
        (Some("offset"), _) => ResetTarget::Offset(number()?),
        (Some("shift"), _) => ResetTarget::Shift(number()?),
        _ => bail!("Earliest and Latest take no value, and the other targets need one"),
    })
}

async fn plan(page: &Page) -> Result<Html> {
    let params = &page.params;
    let group = params
        .get("group")
        .context("the request names no group")?
        .to_owned();
    let target = target(params)?;
    let topic = params
        .get("topic")
        .map(|it| it.trim().parse::<TopicSelection>());
    let topic = topic.transpose().map_err(Error::msg)?;
    let plan = api::with_kafka(page, move |client| {
        let changes = offset_reset::plan(client, &group, topic.as_slice(), target)?;
        Ok(ResetPlan { group, changes })
    });
    let plan = plan.await?;
    let basis = format!("{NAME}/{:x}", RandomState::new().hash_one(&plan));
    let plan = page.remember(&basis, plan, PLAN_LIFETIME);
    let table = Table::new("New offsets")
        .column("Topic")
        .number("Partition")
        .number("Current")
        .number("New")
        .number("New lag")
        .column("Effect");
    let rows = plan.changes.iter().map(|change| {
        let (topic, index) = &change.partition;
        html! {
            td.mono { (topic) }
            td.num { (index) }
            (number_cell(change.current.map(count)))
            td.num { (count(change.new)) }
            td.num { (count(change.lag)) }
            td { (change.effect()) }
        }
    });
    Ok(html! {
        p { "The group's consumers continue at the new offsets when they start." }
        (table.rows(rows))
        (confirmation(page, &basis, html! {}, &label(&plan.group), true))
    })
}

async fn apply(page: &Page, form: &Params) -> Result<String> {
    let basis = form
        .get("basis")
        .context("an action needs its plan first")?;
    let plan = page.recall::<ResetPlan>(basis).ok_or(StalePlan)?;
    let ResetPlan { group, changes } = ResetPlan::clone(&plan);
    api::with_kafka(page, move |client| {
        offset_reset::apply(client, &group, &changes)
    })
    .await?;
    Ok(format!("The offsets of {} are reset.", plan.group))
}
