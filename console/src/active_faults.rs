//! The faults that this console has injected and not healed yet.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use anyhow::{Context, Result};
use maud::{Markup, html};
use quorate_faults::ActiveFault;
use tokio::time::{Instant, sleep_until};

use crate::page::Page;
use crate::params::Params;
use crate::widgets::hidden_field;

/// An election takes about a second, and should be seen step by step.
const REFRESH_INTERVAL: Duration = Duration::from_millis(250);

/// The resource's UID, and the member.
type Key = (String, String);

fn key(page: &Page, member: &str) -> Key {
    (
        page.resource()["metadata"]["uid"].to_string(),
        member.into(),
    )
}

struct Held {
    participle: &'static str,
    ends: Instant,
    fault: Box<dyn ActiveFault>,
}

#[derive(Default)]
pub(crate) struct ActiveFaults(RefCell<BTreeMap<Key, Held>>);

impl ActiveFaults {
    /// Keeps a fault for `duration`, unless it is healed earlier.
    pub(super) fn hold(
        self: &Rc<Self>,
        page: &Page,
        member: &str,
        participle: &'static str,
        fault: Box<dyn ActiveFault>,
        duration: Duration,
    ) {
        let (faults, key, ends) = (
            Rc::clone(self),
            key(page, member),
            Instant::now() + duration,
        );
        self.0.borrow_mut().insert(
            key.clone(),
            Held {
                participle,
                ends,
                fault,
            },
        );
        tokio::task::spawn_local(async move {
            sleep_until(ends).await;
            // The member may have a later fault by now.
            let is_due = faults
                .0
                .borrow()
                .get(&key)
                .is_some_and(|held| held.ends == ends);
            if is_due {
                // A failed heal stays in the fault journal, which `quorate up` reverts and reports.
                let _ = faults.heal(&key).await;
            }
        });
    }

    pub(super) fn affects(&self, page: &Page, member: &str) -> bool {
        self.0.borrow().contains_key(&key(page, member))
    }

    async fn heal(&self, key: &Key) -> Result<()> {
        let held = self.0.borrow_mut().remove(key);
        if let Some(held) = held {
            held.fault.heal().await?;
        }
        Ok(())
    }

    pub async fn heal_all(&self) {
        for held in self.0.take().into_values() {
            let _ = held.fault.heal().await;
        }
    }
}

pub(super) async fn heal(page: &Page, form: &Params) -> Result<String> {
    let member = form.get("member").context("the request names no member")?;
    page.context.faults.heal(&key(page, member)).await?;
    Ok(format!("The fault of {member} has ended."))
}

/// A notice for each fault of this resource, with a button that ends it.
pub(crate) fn active_faults(page: &Page) -> Markup {
    let (faults, (uid, _)) = (page.context.faults.0.borrow(), key(page, ""));
    let own = Vec::from_iter(faults.iter().filter(|(key, _)| key.0 == uid));
    if !own.is_empty() {
        page.refresh_every(REFRESH_INTERVAL);
    }
    html! {
        @for ((_, member), held) in own {
            form.notice.warn.fault method="post" action=(page.tab_link("action", &[])) data-dialog {
                span {
                    strong { (member) } " was " (held.participle) ". The fault ends in "
                    (held.ends.duration_since(Instant::now()).as_secs() + 1) " s."
                }
                (hidden_field("member", member))
                button.small name="do" value="heal" { "End it now" }
            }
        }
    }
}
