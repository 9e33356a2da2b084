//! A server's health listener: `/livez`, `/readyz`, `/metrics` and `/status`. It is read-only and has no TLS.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use axum::extract::State;
use axum::response::{IntoResponse, Response};
use axum::{Json, Router};
use http::{StatusCode, Uri, header};
use quorate_wire::MemberStatus;

use crate::http::problem::{method_not_allowed, no_such_path};
use crate::http::route_table::RouteTable;
use crate::metrics::Registry;

/// Liveness signal: the main loop touches it, and `/livez` checks its age.
#[derive(Clone, Debug)]
pub struct Heartbeat(Arc<HeartbeatState>);

#[derive(Debug)]
struct HeartbeatState {
    origin: Instant,
    last_ms: AtomicU64,
}

impl Default for Heartbeat {
    fn default() -> Self {
        Self(Arc::new(HeartbeatState {
            origin: Instant::now(),
            last_ms: AtomicU64::new(0),
        }))
    }
}

impl Heartbeat {
    /// Records that the main loop is making progress.
    pub fn touch(&self) {
        self.0.last_ms.store(self.now_ms(), Ordering::Relaxed);
    }

    /// Time since the last heartbeat.
    pub fn age(&self) -> Duration {
        Duration::from_millis(
            self.now_ms()
                .saturating_sub(self.0.last_ms.load(Ordering::Relaxed)),
        )
    }

    fn now_ms(&self) -> u64 {
        self.0.origin.elapsed().as_millis() as u64
    }
}

/// The source of a member's status and readiness.
pub trait StatusSource: Send + Sync + 'static {
    /// The document at `/status`.
    fn status(&self) -> MemberStatus;
    /// `Err` holds the reason why the member is not ready.
    fn readiness(&self) -> Result<(), String>;
}

impl<M: StatusSource + ?Sized> StatusSource for Arc<M> {
    fn status(&self) -> MemberStatus {
        (**self).status()
    }

    fn readiness(&self) -> Result<(), String> {
        (**self).readiness()
    }
}

/// What the health listener serves.
pub struct Health<M> {
    pub member: M,
    /// Touched by the member's main loop, idle or not.
    pub heartbeat: Heartbeat,
    /// The heartbeat age at which liveness fails. It must exceed any disk stall that the member should survive.
    pub stalled_after: Duration,
    /// The process's metrics.
    pub registry: Registry,
}

impl<M: StatusSource> Health<M> {
    /// The routes.
    pub fn router(self) -> Router {
        table::<M>()
            .into_router()
            .fallback(|uri: Uri| async move {
                no_such_path(uri.path(), "/livez, /readyz, /metrics and /status")
            })
            .method_not_allowed_fallback(method_not_allowed)
            .with_state(Arc::new(self))
    }
}

/// The routes of the health listener.
pub(crate) fn table<M: StatusSource>() -> RouteTable<Arc<Health<M>>> {
    RouteTable::default()
        .get("/livez", live)
        .get("/readyz", ready)
        .get("/metrics", metrics)
        .get("/status", status)
}

async fn live<M: StatusSource>(State(health): State<Arc<Health<M>>>) -> Response {
    let age = health.heartbeat.age();
    match age <= health.stalled_after {
        true => "ok\n".into_response(),
        false => (
            StatusCode::SERVICE_UNAVAILABLE,
            format!("the main loop has been stalled for {} s\n", age.as_secs()),
        )
            .into_response(),
    }
}

async fn ready<M: StatusSource>(State(health): State<Arc<Health<M>>>) -> Response {
    match health.member.readiness() {
        Ok(()) => "ok\n".into_response(),
        Err(why) => (StatusCode::SERVICE_UNAVAILABLE, why + "\n").into_response(),
    }
}

async fn metrics<M: StatusSource>(State(health): State<Arc<Health<M>>>) -> Response {
    match crate::metrics::text(&health.registry) {
        Ok(text) => ([(header::CONTENT_TYPE, prometheus::TEXT_FORMAT)], text).into_response(),
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, format!("{error}\n")).into_response(),
    }
}

async fn status<M: StatusSource>(State(health): State<Arc<Health<M>>>) -> Json<MemberStatus> {
    Json(health.member.status())
}

#[cfg(test)]
mod tests {
    use axum::body::Body;
    use http_body_util::BodyExt;
    use tower::ServiceExt;

    use super::*;
    use crate::member_info::MemberInfo;

    struct NotReady;

    impl StatusSource for NotReady {
        fn status(&self) -> MemberStatus {
            let about = MemberInfo {
                kind: "RaftCluster",
                version: "1",
                feature_level: 1,
                cluster: "c".into(),
                name: "a-0".into(),
                tls: None,
            };
            about.status("0000000000000001".into(), false)
        }

        fn readiness(&self) -> Result<(), String> {
            Err("no leader is known".into())
        }
    }

    async fn get(stalled_after: Duration, path: &str) -> (StatusCode, String) {
        send("GET", stalled_after, path).await
    }

    async fn send(method: &str, stalled_after: Duration, path: &str) -> (StatusCode, String) {
        let health = Health {
            member: NotReady,
            heartbeat: Heartbeat::default(),
            stalled_after,
            registry: crate::metrics::registry("K", "1").unwrap(),
        };
        tokio::time::sleep(Duration::from_millis(5)).await;
        let request = http::Request::builder()
            .method(method)
            .uri(path)
            .body(Body::empty())
            .unwrap();
        let response = health.router().oneshot(request).await.unwrap();
        let status = response.status();
        let body = response.into_body().collect().await.unwrap().to_bytes();
        (status, String::from_utf8(body.to_vec()).unwrap())
    }

    #[tokio::test]
    async fn stalled_main_loop_fails_liveness() {
        assert_eq!(get(Duration::from_secs(60), "/livez").await.0, 200);
        assert_eq!(get(Duration::ZERO, "/livez").await.0, 503);
    }

    #[tokio::test]
    async fn readiness_reports_the_reason() {
        assert_eq!(
            get(Duration::ZERO, "/readyz").await,
            (
                StatusCode::SERVICE_UNAVAILABLE,
                "no leader is known\n".into()
            )
        );
    }

    #[tokio::test]
    async fn status_and_metrics_are_served() {
        let (code, body) = get(Duration::ZERO, "/status").await;
        assert_eq!(
            (code, serde_json::from_str::<MemberStatus>(&body).unwrap()),
            (StatusCode::OK, NotReady.status())
        );
        assert!(
            get(Duration::ZERO, "/metrics")
                .await
                .1
                .contains("quorate_build_info")
        );
    }

    #[tokio::test]
    async fn unknown_path_and_method_are_explained() {
        let (code, body) = get(Duration::ZERO, "/health").await;
        assert!(code == 404 && body.contains("/livez, /readyz"), "{body}");
        let (code, body) = send("POST", Duration::ZERO, "/status").await;
        assert!(
            code == 405 && body.contains("POST is not allowed"),
            "{body}"
        );
    }

    #[test]
    fn touch_resets_the_heartbeat_age() {
        let heartbeat = Heartbeat::default();
        std::thread::sleep(Duration::from_millis(20));
        assert!(heartbeat.age() >= Duration::from_millis(15));
        heartbeat.touch();
        assert!(heartbeat.age() < Duration::from_millis(15));
    }
}
