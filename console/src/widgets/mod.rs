//! The building blocks of every page. `assets/console.css` styles them.

pub(crate) mod chart;
pub(crate) mod format;
pub(crate) mod log;
mod table;

use maud::{Html, ToHtml, html};

pub(crate) use table::{PAGE_SIZE, Paging, Table, pager};

/// The meaning of a colour. The text beside it must say the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Tone {
    Bad,
    Warn,
    Info,
    Neutral,
    Good,
}

impl Tone {
    /// The CSS class, which sets `--tone` and `--tone-soft`.
    pub fn class(self) -> &'static str {
        match self {
            Self::Bad => "bad",
            Self::Warn => "warn",
            Self::Info => "info",
            Self::Neutral => "neutral",
            Self::Good => "good",
        }
    }
}

pub(crate) fn badge(tone: Tone, text: impl ToHtml) -> Html {
    html! { span class={ "badge " (tone.class()) } { (text) } }
}

/// A box with a heading.
pub(crate) fn card(title: &str, body: Html) -> Html {
    html! { section.card { h2 { (title) } (body) } }
}

/// Names and their values.
pub(crate) fn facts<'a>(facts: impl IntoIterator<Item = (&'a str, Html)>) -> Html {
    html! { dl.facts { @for (name, value) in facts { dt { (name) } dd { (value) } } } }
}

/// A row of headline figures.
pub(crate) fn stats<'a>(stats: impl IntoIterator<Item = (&'a str, Html)>) -> Html {
    html! { dl.stats { @for (name, value) in stats { div { dt { (name) } dd { (value) } } } } }
}

/// A bar that is filled to `ratio`, between 0 and 1, and the same value as text.
pub(crate) fn meter(ratio: f64, tone: Tone, text: impl ToHtml) -> Html {
    let ratio = if ratio.is_nan() { 0.0 } else { ratio };
    html! {
        span class={ "meter " (tone.class()) } {
            // The content security policy forbids style attributes, but not SVG's geometry.
            svg aria-hidden="true" {
                rect width=(format!("{:.1}%", ratio.clamp(0.0, 1.0) * 100.0)) height="100%" {}
            }
            span { (text) }
        }
    }
}

pub(crate) fn notice(tone: Tone, body: impl ToHtml) -> Html {
    html! { div class={ "notice " (tone.class()) } { (body) } }
}

/// A message of the operator or the CLI, with its `quoted` parts as code.
pub(crate) fn message(text: &str) -> Html {
    let is_balanced = text.matches('`').count().is_multiple_of(2);
    html! {
        @if is_balanced {
            @for (index, part) in text.split('`').enumerate() {
                @if index % 2 == 1 { code { (part) } } @else { (part) }
            }
        } @else {
            (text)
        }
    }
}

/// An error with its causes.
pub(crate) fn error_box(error: &anyhow::Error) -> Html {
    html! { div.notice.bad.error { (message(&format!("{error:#}"))) } }
}

/// The content, or an error box, so that one failed read does not hide the rest of a page.
pub(crate) fn or_error(content: anyhow::Result<Html>) -> Html {
    content.unwrap_or_else(|error| error_box(&error))
}

/// Stands in for a list without entries.
pub(crate) fn empty(text: impl ToHtml) -> Html {
    html! { p.empty { (text) } }
}

/// Preformatted text, such as a value or a log. It scrolls, also with the keyboard.
pub(crate) fn text_block(label: &str, text: impl ToHtml) -> Html {
    // HTML drops a newline that directly follows `<pre>`.
    html! { pre.block tabindex="0" role="group" aria-label=(label) { "\n" (text) } }
}

/// A form that loads the same page with its fields as the parameters.
pub(crate) fn filter_form(button: &str, fields: Html) -> Html {
    html! { form.toolbar method="get" autocomplete="off" { (fields) button { (button) } } }
}

pub(crate) fn text_field(label: &str, name: &str, value: Option<&str>) -> Html {
    html! {
        label { (label) input type="text" name=(name) value=[value] autocomplete="off" spellcheck="false"; }
    }
}

/// `options` are pairs of a value and its text.
pub(crate) fn select_field<'a>(
    label: &str,
    name: &str,
    selected: Option<&str>,
    options: impl IntoIterator<Item = (&'a str, &'a str)>,
) -> Html {
    html! {
        label {
            (label)
            select name=(name) {
                @for (value, text) in options {
                    option value=(value) selected[selected == Some(value)] { (text) }
                }
            }
        }
    }
}

/// Keeps a parameter when a form is submitted.
pub(crate) fn hidden_field(name: &str, value: &str) -> Html {
    html! { input type="hidden" name=(name) value=(value); }
}
