//! The notices of active faults, and the action that ends one early.

use std::time::Duration;

use anyhow::{Context, Result};
use maud::{Html, html};

use crate::page::Page;
use crate::params::Params;
use crate::widgets::hidden_field;

/// An election takes about a second, and should be seen step by step.
const REFRESH_INTERVAL: Duration = Duration::from_millis(250);

pub(super) async fn heal(page: &Page, form: &Params) -> Result<String> {
    let member = form.get("member").context("the request names no member")?;
    page.context.faults.heal(page.resource(), member).await?;
    Ok(format!("The fault of {member} has ended."))
}

/// A notice for each fault of this resource, with a button that ends it.
pub(crate) async fn active_faults(page: &Page) -> Html {
    super::fault::forget_deleted_pods(page).await;
    let own = page.context.faults.of(page.resource());
    if !own.is_empty() {
        page.refresh_every(REFRESH_INTERVAL);
    }
    html! {
        @for (member, participle, left) in &own {
            form.notice.warn.fault method="post" action=(page.tab_link("action", &[])) data-dialog {
                span {
                    strong { (member) } " was " (participle) ". The fault ends in "
                    (left.as_secs() + 1) " s."
                }
                (hidden_field("member", member))
                button.small name="do" value="heal" { "End this fault" }
            }
        }
    }
}
