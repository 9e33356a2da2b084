//! The frame around every page.

use std::time::Duration;

use axum::response::{self, IntoResponse, Response};
use http::StatusCode;
use maud::{DOCTYPE, Html, html};
use quorate_resource_client::ClientError;

use crate::context::Context;
use crate::warnings;
use crate::widgets::{Tone, notice};

const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// An entry of the main navigation: its path and its title.
pub(crate) type Section = (&'static str, &'static str);
pub(crate) const RESOURCES: Section = ("resources", "Resources");
pub(crate) const REPORTS: Section = ("reports", "Lab reports");
pub(crate) const RUNBOOKS: Section = ("runbooks", "Runbooks");

pub(crate) struct Document {
    pub status: StatusCode,
    pub section: Section,
    pub title: String,
    pub main: Html,
    /// The pause before the script fetches the page again. `None` if it never changes.
    pub refresh: Option<Duration>,
}

impl Document {
    pub fn new(section: Section, title: impl Into<String>, main: Html) -> Self {
        Self {
            status: StatusCode::OK,
            section,
            title: title.into(),
            main,
            refresh: None,
        }
    }

    pub fn refreshed(self, interval: Duration) -> Self {
        Self {
            refresh: Some(interval),
            ..self
        }
    }

    pub fn not_found() -> Self {
        Self::error(
            StatusCode::NOT_FOUND,
            "Not found",
            "The console has no such page.",
        )
    }

    /// With 503, the script keeps the previous content and reports a lost connection.
    pub fn of_host_error(error: &ClientError) -> Self {
        let (status, title) = if error.is_host_failure() || error.is_transient() {
            (StatusCode::SERVICE_UNAVAILABLE, "No connection")
        } else if error.is_forbidden() {
            (StatusCode::FORBIDDEN, "Not allowed")
        } else {
            (StatusCode::NOT_FOUND, "Not found")
        };
        Self::error(status, title, &error.to_string()).refreshed(RETRY_INTERVAL)
    }

    fn error(status: StatusCode, title: &str, cause: &str) -> Self {
        let main = html! { h1 { (title) } div.notice.bad.error #cause { (cause) } };
        Self {
            status,
            ..Self::new(RESOURCES, title, main)
        }
    }

    pub fn respond(self, context: &Context) -> Response {
        let base = &context.base;
        let host = match context.client.state_dir() {
            Some(dir) => format!("quorate up · {}", dir.root().display()),
            None => format!("{:?}", context.client),
        };
        let body = html! {
            a.skip href="#main" { "Skip to the content" }
            header.top {
                (brand(base))
                nav aria-label="Console" {
                    @for section in [RESOURCES, REPORTS, RUNBOOKS] {
                        a href={ (base) "/" (section.0) }
                            aria-current=[(section == self.section).then_some("true")] { (section.1) }
                    }
                }
                span.host title=(host) { (host) }
                @if self.refresh.is_some() {
                    button #live type="button" title="Pause or resume the updates" { "Live" }
                }
            }
            div #connection role="alert" {}
            main #main tabindex="-1" data-refresh=[self.refresh.map(|it| it.as_millis())] {
                (self.main)
                @for warning in warnings::take() { (notice(Tone::Warn, warning)) }
            }
            dialog aria-labelledby="plan-title" {}
            div #toast role="status" {}
        };
        let page = skeleton(&self.title, base, Some("console.js"), body);
        (self.status, response::Html(page)).into_response()
    }
}

/// The link to the start page. `base` is the folder that holds `assets`.
pub(crate) fn brand(base: &str) -> Html {
    html! {
        a.brand href={ (base) "/" } {
            img src={ (base) "/assets/icon.svg" } alt="" width="20" height="20"; "Quorate"
        }
    }
}

/// A whole HTML document.
pub(crate) fn skeleton(title: &str, base: &str, script: Option<&str>, body: Html) -> String {
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                title { (title) " · Quorate" }
                link rel="icon" href={ (base) "/assets/icon.svg" };
                link rel="stylesheet" href={ (base) "/assets/console.css" };
                @if let Some(script) = script {
                    script type="module" src={ (base) "/assets/" (script) } {}
                }
            }
            body { (body) }
        }
    };
    page.into_string()
}
