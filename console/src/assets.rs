//! The stylesheet, the scripts and the icon, embedded in the binary.

use axum::response::{IntoResponse, Response};
use http::StatusCode;
use http::header::CONTENT_TYPE;

const SCRIPT: &str = "text/javascript; charset=utf-8";

/// Each file's name, type and content.
pub(crate) const ASSETS: [(&str, &str, &str); 5] = [
    (
        "console.css",
        "text/css; charset=utf-8",
        concat!(
            include_str!("../assets/console.css"),
            include_str!("kinds/kinds.css")
        ),
    ),
    ("console.js", SCRIPT, include_str!("../assets/console.js")),
    (
        "dashboard.js",
        SCRIPT,
        include_str!("../assets/dashboard.js"),
    ),
    ("observe.js", SCRIPT, include_str!("../assets/observe.js")),
    (
        "icon.svg",
        "image/svg+xml",
        include_str!("../assets/icon.svg"),
    ),
];

pub(crate) fn serve(name: &str) -> Response {
    match ASSETS.iter().find(|asset| asset.0 == name) {
        Some(&(_, content_type, content)) => {
            ([(CONTENT_TYPE, content_type)], content).into_response()
        }
        None => StatusCode::NOT_FOUND.into_response(),
    }
}
