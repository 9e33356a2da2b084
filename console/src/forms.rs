//! The forms that open and confirm the plan of an action.
//!
//! A confirmation quotes the state that its plan assumed, so that a stale plan can be refused.

use anyhow::{Context, Result, ensure};
use maud::{Html, html};

use crate::page::Page;
use crate::params::Params;
use crate::widgets::hidden_field;

/// The state that a plan assumed has changed.
#[derive(Debug)]
pub(crate) struct StalePlan;

impl std::fmt::Display for StalePlan {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("The resource has changed since this plan was made, so nothing was done.")
    }
}

impl std::error::Error for StalePlan {}

pub(crate) fn ensure_basis(form: &Params, current: &str) -> Result<()> {
    let planned = form
        .get("basis")
        .context("an action needs its plan first")?;
    ensure!(planned == current, StalePlan);
    Ok(())
}

/// The fields that identify an action.
pub(crate) fn kept_fields(params: &Params) -> Html {
    html! {
        @for (name, value) in params.iter() {
            @if name != "basis" { (hidden_field(name, value)) }
        }
    }
}

/// It does not say "Cancel", which is also an action on jobs.
pub(crate) fn cancel_button() -> Html {
    html! { button type="button" data-close { "Close" } }
}

/// The form that carries out the plan above it.
pub(crate) fn confirmation(
    page: &Page,
    basis: &str,
    fields: Html,
    label: &str,
    is_harmful: bool,
) -> Html {
    html! {
        form.buttons method="post" action=(page.tab_link("action", &[])) data-dialog {
            (kept_fields(&page.params))
            (hidden_field("basis", basis))
            (fields)
            (cancel_button())
            button.primary.danger[is_harmful] { (label) }
        }
    }
}

/// A form whose buttons open plans.
pub(crate) fn plan_buttons(page: &Page, buttons: Html) -> Html {
    html! { form.actions action=(page.tab_link("action", &[])) data-dialog { (buttons) } }
}
