//! Numbers that may be unknown, or may mean trouble.

use maud::{Html, html};

use crate::widgets::Tone;
use crate::widgets::format::count;

/// A table cell with a number, or a dash if that is unknown.
pub fn number_cell(text: Option<String>) -> Html {
    html! { td.num { (text.as_deref().unwrap_or("–")) } }
}

/// A count that stands out unless it is zero.
pub fn problem_count(number: u64, tone: Tone) -> Html {
    html! {
        @if number == 0 { "0" } @else { span class={ "toned " (tone.class()) } { (count(number)) } }
    }
}
