//! Faults of one member under `quorate up`.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use maud::{Html, html};
use quorate_faults::{Injector, LocalInjector};
use quorate_lab_plan::{Fault, FaultAction};
use quorate_operations::status::member_row::MemberRow;
use quorate_resource_client::{container_status, main_container};

use super::{basis, has_volume};
use crate::forms::{confirmation, ensure_basis};
use crate::page::Page;
use crate::params::Params;
use crate::widgets::{Tone, notice, select_field};

const DURATIONS: [(&str, &str); 4] = [
    ("10", "10 seconds"),
    ("30", "30 seconds"),
    ("120", "2 minutes"),
    ("600", "10 minutes"),
];
const MAX_SECONDS: u64 = 600;

#[derive(Clone, Copy)]
pub(super) enum MemberFault {
    Kill,
    Pause,
    Isolate,
}

impl MemberFault {
    pub const ALL: [Self; 3] = [Self::Kill, Self::Pause, Self::Isolate];

    pub fn named(name: &str) -> Option<Self> {
        Self::ALL
            .into_iter()
            .find(|it| it.verb().eq_ignore_ascii_case(name))
    }

    pub fn verb(self) -> &'static str {
        match self {
            Self::Kill => "Kill",
            Self::Pause => "Pause",
            Self::Isolate => "Isolate",
        }
    }

    fn participle(self) -> &'static str {
        match self {
            Self::Kill => "killed",
            Self::Pause => "paused",
            Self::Isolate => "isolated",
        }
    }

    /// How it starts, and how it ends.
    fn steps(self, has_volume: bool) -> [&'static str; 2] {
        match self {
            Self::Kill => [
                "Its process gets SIGKILL, and is kept down.",
                if has_volume {
                    "It then restarts from its volume. What it held only in memory is lost."
                } else {
                    "It then restarts empty, because it has no volume."
                },
            ],
            Self::Pause => [
                "Its process gets SIGSTOP. Its connections stay open.",
                "It then gets SIGCONT.",
            ],
            Self::Isolate => [
                "iptables drops the packets between it and the other members. Clients still reach it.",
                "The rules are then removed.",
            ],
        }
    }

    /// The injector and its fault, if this machine can inject it.
    async fn prepare(self, page: &Page, victim: &str) -> Result<(LocalInjector, Fault)> {
        let action = match self {
            Self::Kill => FaultAction::Kill,
            Self::Pause => FaultAction::Pause,
            Self::Isolate => {
                let others = page
                    .members()
                    .await?
                    .into_iter()
                    .map(|it| it.name)
                    .filter(|name| name != victim);
                let links = others.flat_map(|other| {
                    [
                        (victim.to_owned(), other.clone()),
                        (other, victim.to_owned()),
                    ]
                });
                FaultAction::Partition(links.collect())
            }
        };
        let (injector, fault) = (
            LocalInjector::new(page.client().clone(), page.resource())?,
            Fault::new(action, [victim]),
        );
        injector.supports(&fault).await?;
        Ok((injector, fault))
    }

    pub async fn plan(self, page: &Page) -> Result<Html> {
        let victim = victim(page, &page.params).await?;
        self.prepare(page, &victim.name).await?;
        let others = page
            .statuses()
            .await
            .iter()
            .filter(|row| row.name != victim.name);
        let (ready, unready): (Vec<_>, Vec<_>) = others.partition(|row| row.ready && row.reachable);
        let duration = select_field("For", "seconds", None, DURATIONS);
        let label = format!("{} {}", self.verb(), victim.name);
        Ok(html! {
            p {
                @if let Some(role) = role(victim) { "Its role is " strong { (role) } ". " }
                @if ready.is_empty() && unready.is_empty() {
                    "It is the only member, so the service stops."
                } @else {
                    "Other members that are ready: " (ready.len()) " of " (ready.len() + unready.len()) "."
                }
            }
            @if !unready.is_empty() {
                (notice(Tone::Warn, "Other members are already down, so this fault may stop the service."))
            }
            ol.steps { @for step in self.steps(victim.pod.as_ref().is_some_and(has_volume)) { li { (step) } } }
            (confirmation(page, &member_basis(page, victim), duration, &label, true))
        })
    }

    /// Returns a sentence that confirms it.
    pub async fn inject(self, page: &Page, form: &Params) -> Result<String> {
        let victim = victim(page, form).await?;
        ensure_basis(form, &member_basis(page, victim))?;
        let seconds = form
            .number("seconds")?
            .filter(|it| (1..=MAX_SECONDS).contains(it));
        let seconds =
            seconds.with_context(|| format!("a fault lasts from 1 to {MAX_SECONDS} seconds"))?;
        let (injector, fault) = self.prepare(page, &victim.name).await?;
        let active = injector.inject(&fault).await?;
        let duration = Duration::from_secs(seconds);
        page.context.faults.hold(
            page.resource(),
            victim.pod.as_ref().expect("a victim has a pod"),
            self.participle(),
            active,
            duration,
        );
        Ok(format!("{} was {}.", victim.name, self.participle()))
    }
}

async fn victim<'a>(page: &'a Page, params: &Params) -> Result<&'a MemberRow> {
    let name = params
        .get("member")
        .context("the request names no member")?;
    let mut rows = page.statuses().await.iter();
    let row = rows.find(|row| row.name == name);
    let found = row.and_then(|row| Some((row, row.pod.as_ref()?)));
    let (row, pod) = found.with_context(|| format!("{} has no pod {name}", page.name()))?;
    forget_deleted_pods(page).await;
    ensure!(
        !page.context.faults.affects(page.resource(), name),
        "{name} already has a fault; end that one first"
    );
    ensure!(
        container_status(pod, main_container(pod))["state"]["running"].is_object(),
        "{name} has no process that runs"
    );
    Ok(row)
}

/// Ends the faults whose pod is gone.
pub(super) async fn forget_deleted_pods(page: &Page) {
    let faults = &page.context.faults;
    if !faults.of(page.resource()).is_empty()
        && let Ok(pods) = page.pods().await
    {
        faults.retain(page.resource(), pods).await;
    }
}

fn role(row: &MemberRow) -> Option<&str> {
    row.role.as_deref().filter(|_| row.reachable)
}

/// A plan to kill a follower must not kill a leader, or a new pod of the same name.
fn member_basis(page: &Page, victim: &MemberRow) -> String {
    let uid = victim.pod.as_ref().map(|pod| &pod["metadata"]["uid"]);
    format!(
        "{} {}",
        basis(page.resource()),
        serde_json::json!([uid, role(victim)])
    )
}
