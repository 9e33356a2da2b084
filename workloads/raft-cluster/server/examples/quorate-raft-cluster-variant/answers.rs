//! The builds that run, join and lead, and serve clients badly: only what they answer tells.

use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use axum::Router;
use axum::extract::Request;
use axum::http::StatusCode;
use axum::middleware::{Next, from_fn};
use axum::response::{IntoResponse, Response};

/// Longer than an answer may take by default.
const DELAY: Duration = Duration::from_millis(200);

/// One of five requests is answered with an error.
pub fn err(routes: Router) -> Router {
    routes.layer(from_fn(one_of_five))
}

/// Every answer comes late.
pub fn delay(routes: Router) -> Router {
    routes.layer(from_fn(late))
}

/// So much memory is lost at a time, until the process has more than 90 % of the 512 MiB that tests give it: with all of them it
/// would be ended, and be one that crashes.
const LEAK: usize = 8 << 20;
const MOST: usize = 472 << 20;
const EVERY: Duration = Duration::from_millis(100);

/// Every answer is right and in time, while the process takes more and more memory.
pub fn leak(routes: Router) -> Router {
    std::thread::spawn(|| {
        while resident().is_some_and(|bytes| bytes < MOST) {
            // Written to, or it would not be taken.
            std::mem::forget(std::hint::black_box(vec![1_u8; LEAK]));
            std::thread::sleep(EVERY);
        }
    });
    routes
}

fn resident() -> Option<usize> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let kibibytes = status.split_once("VmRSS:")?.1.split_whitespace().next()?;
    Some(kibibytes.parse::<usize>().ok()? << 10)
}

async fn one_of_five(request: Request, next: Next) -> Response {
    static ASKED: AtomicU32 = AtomicU32::new(0);
    match ASKED.fetch_add(1, Ordering::Relaxed) % 5 {
        0 => StatusCode::SERVICE_UNAVAILABLE.into_response(),
        _ => next.run(request).await,
    }
}

async fn late(request: Request, next: Next) -> Response {
    tokio::time::sleep(DELAY).await;
    next.run(request).await
}
