//! The reports of the chaos lab: a list, and each report in a sandbox.

use std::cmp::Reverse;
use std::io::{self, ErrorKind, Read};
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result};
use axum::response::{self, IntoResponse, Response};
use http::StatusCode;
use http::header::CONTENT_SECURITY_POLICY;
use jiff::Timestamp;
use maud::{Html, html};
use tokio::task::spawn_blocking;

use crate::context::Context;
use crate::document::{Document, REPORTS};
use crate::params::{Params, encode};
use crate::widgets::format::{ago, bytes};
use crate::widgets::{Table, Tone, badge, or_error};

const FILE: &str = "report.html";
const REFRESH_INTERVAL: Duration = Duration::from_secs(5);
/// The title comes within this many bytes.
const HEAD_BYTES: u64 = 1024;
/// A report may come from anyone. `sandbox` gives it an origin of its own.
const POLICY: &str = "sandbox allow-scripts; default-src 'none'; style-src 'unsafe-inline'; \
    script-src 'unsafe-inline'; form-action 'none'; base-uri 'none'; frame-ancestors 'none'";

struct Report {
    /// The name of its folder.
    run: String,
    written: Timestamp,
    size: u64,
}

/// The reports in the subfolders of `folder`, the newest first.
fn find(folder: &Path) -> io::Result<Vec<Report>> {
    let entries = match std::fs::read_dir(folder) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries?,
    };
    let mut reports = Vec::from_iter(entries.flatten().filter_map(|entry| {
        // A link in a downloaded run could point to any file of the user.
        let file = entry
            .path()
            .join(FILE)
            .symlink_metadata()
            .ok()
            .filter(|it| it.is_file())?;
        Some(Report {
            run: entry.file_name().into_string().ok()?,
            written: file.modified().ok()?.try_into().ok()?,
            size: file.len(),
        })
    }));
    reports.sort_by_key(|report| Reverse(report.written));
    Ok(reports)
}

/// A report's title begins with its verdict.
fn verdict(file: &Path) -> Option<(Tone, &'static str)> {
    let mut head = Vec::new();
    std::fs::File::open(file)
        .ok()?
        .take(HEAD_BYTES)
        .read_to_end(&mut head)
        .ok()?;
    let head = String::from_utf8_lossy(&head);
    let verdicts = [
        (Tone::Good, "valid"),
        (Tone::Bad, "invalid"),
        (Tone::Warn, "unknown"),
    ];
    verdicts
        .into_iter()
        .find(|(_, word)| head.contains(&format!("<title>{word}: ")))
}

pub(crate) async fn list(context: &Context, params: &Params) -> Document {
    let (folder, base, params) = (
        context.reports.clone(),
        context.reports_base.clone(),
        params.clone(),
    );
    let table = spawn_blocking(move || table(&folder, &base, &params)).await;
    let main = html! {
        div.heading { h1 { "Lab reports" } span.muted.mono { (context.reports.display()) } }
        section.card { (or_error(table.unwrap_or_else(|error| Err(error.into())))) }
    };
    Document::new(REPORTS, "Lab reports", main).refreshed(REFRESH_INTERVAL)
}

fn table(folder: &Path, base: &str, params: &Params) -> Result<Html> {
    let reports = find(folder).with_context(|| format!("cannot list {}", folder.display()))?;
    let table = Table::new("Lab reports")
        .column("Run")
        .column("Verdict")
        .number("Size")
        .number("Written")
        .if_empty(
            "No reports in this folder. `quorate lab run register` writes one to ./lab-runs.",
        );
    table.paged(params, "page", &reports, |report| {
        html! {
            td {
                a.name href={ (base) "/" (encode(&report.run)) } target="_blank" rel="noopener noreferrer" { (report.run) }
            }
            td { @if let Some((tone, word)) = verdict(&folder.join(&report.run).join(FILE)) { (badge(tone, word)) } }
            td.num { (bytes(report.size)) }
            td.num { (ago(report.written)) }
        }
    })
}

/// Serves only what the list shows, so a path cannot leave the folder.
pub(crate) async fn serve(context: &Context, path: &[&str]) -> Response {
    let (folder, run) = (context.reports.clone(), path.join("/"));
    let content = spawn_blocking(move || {
        if !find(&folder)?.iter().any(|report| report.run == run) {
            return Err(io::Error::other("there is no such report"));
        }
        std::fs::read(folder.join(run).join(FILE))
    });
    match content.await.unwrap_or_else(|error| Err(error.into())) {
        Ok(content) => {
            ([(CONTENT_SECURITY_POLICY, POLICY)], response::Html(content)).into_response()
        }
        Err(error) => (StatusCode::NOT_FOUND, error.to_string()).into_response(),
    }
}
