//! The keys over plain HTTP, for whoever has no client of Redis: each request does what commands do, on the data thread.

mod batch;
mod body;
mod keys;
mod look;
mod refused;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use ::http::header::AUTHORIZATION;
use ::http::{HeaderMap, Method, Uri};
use axum::Router;
use axum::routing::{MethodRouter, get, post};
use bytes::Bytes;
use quorate_node::http::admission::Admission;
use quorate_node::http::base64;
use quorate_node::http::parameters::Parameters;
use quorate_node::http::problem::{Refusal, bad_request, no_such_method, no_such_path};
use tokio::sync::watch;
use tokio::time::timeout;

use self::refused::{Refused, Stop, checked, outcome_unknown};
use crate::cluster::Standing;
use crate::data::{Desk, Door, Limits};

/// Requests that are under way at a time.
const MAX_PENDING: usize = 4096;
/// A body that takes longer is given up, and so is an answer that nobody acknowledges.
const PATIENCE: Duration = Duration::from_secs(10);

/// What the handlers share.
pub struct Api {
    door: Door,
    /// What is known of the cluster, of one in it.
    standing: Option<watch::Receiver<Standing>>,
    limits: Limits,
    admission: Admission,
    /// Where clients find this API on other members: all are configured alike.
    scheme: &'static str,
    port: u16,
}

impl Api {
    /// The API of a member.
    pub fn new(
        door: Door,
        standing: Option<watch::Receiver<Standing>>,
        limits: Limits,
        (scheme, port): (&'static str, u16),
    ) -> Self {
        let pending = limits.request.max(limits.value);
        Self {
            door,
            standing,
            limits,
            admission: Admission::new(MAX_PENDING, pending),
            scheme,
            port,
        }
    }

    /// The routes of the listener.
    pub fn routes(self) -> Router {
        let only = |method: MethodRouter<Arc<Self>>| {
            method.fallback(|method: Method| async move { no_such_method(method.as_str()) })
        };
        let keys = || only(get(keys::get).put(keys::put).delete(keys::delete));
        Router::new()
            .route("/cache/", keys())
            .route("/cache/{*key}", keys())
            .route("/cache:batch", only(post(batch::batch)))
            .route("/hot-keys", only(get(look::hot_keys)))
            .route("/cluster", only(get(look::cluster)))
            .fallback(|uri: Uri| async move {
                let api = "/cache/{key}, /cache:batch, /hot-keys and /cluster";
                no_such_path(uri.path(), api)
            })
            .with_state(Arc::new(self))
    }

    /// Runs an errand on the data thread, for who said the password if there is one.
    async fn run<T: Send + 'static>(
        &self,
        uri: &Uri,
        headers: &HeaderMap,
        errand: impl FnOnce(&mut Desk<'_>) -> Result<T, Stop> + Send + 'static,
    ) -> Result<T, Refused> {
        let said = credentials(headers)?;
        let came = self.door.run(move |desk| {
            if let Some((user, password)) = said {
                checked(desk.say([b"AUTH", &user, &password]))?;
            }
            errand(desk)
        });
        let came = timeout(PATIENCE, came).await.ok().and_then(Result::ok);
        let came = came.ok_or_else(outcome_unknown)?;
        came.map_err(|stop| self.refused(stop, uri))
    }
}

/// The user and the password of a request that has them.
fn credentials(headers: &HeaderMap) -> Result<Option<(Bytes, Bytes)>, Refusal> {
    let Some(header) = headers.get(AUTHORIZATION) else {
        return Ok(None);
    };
    let said = header.to_str().ok().and_then(|text| {
        let (scheme, said) = text.split_once(' ')?;
        let said = base64::decode(said.trim()).filter(|_| scheme.eq_ignore_ascii_case("basic"))?;
        let colon = said.iter().position(|byte| *byte == b':')?;
        Some((said.slice(..colon), said.slice(colon + 1..)))
    });
    let Some((user, password)) = said else {
        let words = "Give `Basic` and, in base64, `default:` and the password, as `curl -u default:PASSWORD` does.";
        return Err(bad_request(AUTHORIZATION.as_str(), words));
    };
    let user = match user.is_empty() {
        true => Bytes::from_static(b"default"),
        false => user,
    };
    Ok(Some((user, password)))
}

/// A parameter in milliseconds, one at least.
fn millis(parameters: &Parameters, name: &str) -> Result<Option<usize>, Refusal> {
    match parameters.number(name)? {
        Some(0) => Err(bad_request(name, "It must be at least 1.")),
        given => Ok(given),
    }
}
