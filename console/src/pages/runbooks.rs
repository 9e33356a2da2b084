//! The runbooks as pages of the console.

use crate::context::Context;
use crate::document::{Document, RUNBOOKS};
use crate::runbooks;

pub(crate) fn index(context: &Context) -> Document {
    let folder = format!("{}/runbooks", context.base);
    Document::new(RUNBOOKS, "Runbooks", runbooks::index(&folder))
}

/// `file` is `ALERT.html`.
pub(crate) fn page(file: &str) -> Document {
    let alert = file.trim_end_matches(".html");
    match runbooks::article(alert) {
        Some(article) => Document::new(RUNBOOKS, alert, article),
        None => Document::not_found(),
    }
}
