//! Reads from every member. One that is down is named, and does not hide the others' data.

use anyhow::{Result, anyhow};
use futures::{StreamExt, stream};
use maud::{Html, html};
use quorate_operations::status::member_row::MemberRow;
use quorate_resource_client::Member;

use crate::page::Page;
use crate::widgets::{Tone, badge, error_box, notice};

const MAX_CONCURRENT_READS: usize = 16;
const MAX_NAMED_MEMBERS: usize = 5;
const NO_MEMBER: &str = "no member responds; the overview shows their state";

/// The members' responses to one request.
pub struct Replies<T> {
    /// In the members' order.
    pub found: Vec<(Member, T)>,
    /// The members whose status could not be read. They were not asked.
    silent: Vec<String>,
    errors: Vec<(String, anyhow::Error)>,
}

impl<T> Replies<T> {
    /// Fails if no member has responded.
    pub async fn read(page: &Page, request: impl AsyncFn(&Member) -> Result<T>) -> Result<Self> {
        let rows = page.statuses().await;
        let members = rows.iter().filter(|row| row.reachable);
        let requests = members.filter_map(MemberRow::member).map(async |member| {
            let result = request(&member).await;
            (member, result)
        });
        let results = stream::iter(requests).buffered(MAX_CONCURRENT_READS);
        let (mut found, mut errors) = (Vec::new(), Vec::new());
        for (member, result) in results.collect::<Vec<_>>().await {
            match result {
                Ok(reply) => found.push((member, reply)),
                Err(error) => errors.push((member.name, error)),
            }
        }
        if found.is_empty() {
            return Err(match errors.pop() {
                Some((_, error)) => error,
                None => anyhow!(NO_MEMBER),
            });
        }
        Ok(Self {
            found,
            silent: silent(rows),
            errors,
        })
    }

    pub fn values(&self) -> impl Iterator<Item = &T> {
        self.found.iter().map(|(_, reply)| reply)
    }

    /// Says whose data is missing. Nothing if all have responded.
    pub fn warning(&self) -> Html {
        html! {
            (warning_for(&self.silent))
            @for (name, error) in self.errors.iter().take(MAX_NAMED_MEMBERS) {
                (notice(Tone::Warn, format!("The data of {name} is missing: {error:#}")))
            }
        }
    }
}

/// Names the members that do not respond. Nothing if all do.
pub fn warning(rows: &[MemberRow]) -> Html {
    if rows.iter().all(|row| !row.reachable) {
        return error_box(&anyhow!(NO_MEMBER));
    }
    warning_for(&silent(rows))
}

fn silent(rows: &[MemberRow]) -> Vec<String> {
    let silent = rows.iter().filter(|row| !row.reachable);
    silent.map(|row| row.name.clone()).collect()
}

fn warning_for(silent: &[String]) -> Html {
    let (named, rest) = silent.split_at(silent.len().min(MAX_NAMED_MEMBERS));
    let text = html! {
        "No response from " (named.join(", "))
        @if !rest.is_empty() { " and " (rest.len()) " more" }
        ". This page shows what the other members report."
    };
    html! { @if !silent.is_empty() { (notice(Tone::Warn, text)) } }
}

/// A member's role, or that it does not respond.
pub fn role_badge(row: &MemberRow) -> Html {
    let (tone, text) = role(row);
    badge(tone, text)
}

pub fn role(row: &MemberRow) -> (Tone, &str) {
    match row.role.as_deref() {
        _ if !row.reachable => (Tone::Bad, "Unreachable"),
        None if row.ready => (Tone::Neutral, "Ready"),
        None => (Tone::Warn, "Not ready"),
        Some(role @ ("Candidate" | "PreCandidate")) => (Tone::Warn, role),
        Some(role) if !row.ready => (Tone::Warn, role),
        Some(role @ ("Leader" | "Controller")) => (Tone::Info, role),
        Some(role) => (Tone::Neutral, role),
    }
}
