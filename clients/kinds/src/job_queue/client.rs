//! The client of a JobQueue's HTTP API.

use std::ops::Range;
use std::path::Path;

use anyhow::{Context, Result, bail, ensure};
use http::{Method, Request, header};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use quorate_net_client::http::{Endpoints, Refusal, escape, json_body, status_of, text};
use quorate_resource_client::{Access, ResourceClient};
use serde_json::Value;

use super::target::Target;
use super::token::token;
use crate::discovery::endpoints;

/// How many responses in a row may break off without a byte before a download fails.
const MAX_STALLED_DOWNLOADS: u32 = 10;

/// A response whose body is not read yet.
pub type Response = http::Response<Incoming>;

/// A client of one JobQueue, with one token.
pub struct Client {
    endpoints: Endpoints,
    token: String,
    tenant: Option<String>,
}

impl Client {
    /// `host` is needed only without URLs.
    pub async fn new(host: Result<ResourceClient>, target: &Target) -> Result<Self> {
        let read = |file: &std::path::PathBuf| {
            std::fs::read_to_string(file).with_context(|| format!("cannot read {}", file.display()))
        };
        let selects_token = target.at.is_empty() && (target.admin || target.tenant.is_some());
        let given = target
            .token_file
            .as_ref()
            .map(read)
            .transpose()?
            .or(std::env::var("QUORATE_TOKEN")
                .ok()
                .filter(|_| !selects_token));
        let (endpoints, token) = if target.at.is_empty() {
            let access = Access::find(&host?, "jobqueues", target.of.as_deref()).await?;
            let access = access.with_ca_file(target.ca.as_deref())?;
            let endpoints = endpoints(&access).await?;
            let token = match given.filter(|it| !it.is_empty() || target.token_file.is_some()) {
                Some(given) => given,
                None => token(&access, target.tenant.as_deref(), target.admin)
                    .await
                    .context("cannot read the token (--token-file can supply it)")?,
            };
            ensure!(!token.trim().is_empty(), "the token is empty");
            (endpoints, token)
        } else {
            (endpoints_at(&target.at)?, given.unwrap_or_default())
        };
        let token = token.trim().to_owned();
        ensure!(
            !token.is_empty(),
            "--at needs a token in QUORATE_TOKEN or --token-file"
        );
        Ok(Self {
            endpoints: endpoints.trusting(target.ca.as_deref(), target.server_name.clone())?,
            token,
            tenant: target.tenant.clone(),
        })
    }

    /// Reports requests that have been retried for several seconds.
    pub fn with_warnings(mut self, warn: fn(&str)) -> Self {
        self.endpoints.warn = Some(warn);
        self
    }

    /// Whether every request names a tenant.
    pub fn selects_tenant(&self) -> bool {
        self.tenant.is_some()
    }

    fn request(&self, method: Method, path: &str) -> http::request::Builder {
        let separator = if path.contains('?') { '&' } else { '?' };
        let tenant = self
            .tenant
            .as_ref()
            .map(|tenant| format!("{separator}tenant={}", escape(tenant)))
            .unwrap_or_default();
        Request::builder()
            .method(method)
            .uri(format!("/api/v1/{path}{tenant}"))
            .header(header::AUTHORIZATION, format!("Bearer {}", self.token))
    }

    /// Sends a request to `/api/v1/PATH`, and returns the successful response before its body is read.
    pub async fn send(
        &self,
        method: Method,
        path: &str,
        body: &Value,
        key: Option<&str>,
    ) -> Result<Response> {
        // Adding the same tasks again has no effect.
        let is_repeatable = key.is_some()
            || path.ends_with("/tasks")
            || matches!(method, Method::GET | Method::PUT);
        let request = self.request(method, path);
        let request = key.into_iter().fold(request, |request, key| {
            request.header("idempotency-key", key)
        });
        let if_unknown = key.map(|key| {
            format!("the submission may have been accepted; repeat it with --idempotency-key {key}")
        });
        self.endpoints
            .send(request.body(json_body(body))?, is_repeatable, if_unknown)
            .await
            .map_err(explain_missing_route)
    }

    /// Stores a file under its digest.
    pub async fn upload(&self, sha256: &str, file: &Path) -> Result<()> {
        let request = self
            .request(Method::PUT, &format!("files/{sha256}"))
            .body(())?;
        self.endpoints
            .send_file(request, file)
            .await
            .map(drop)
            .map_err(explain_missing_route)
    }

    /// Passes a stored file from `missing.start` to `write`. `missing.end` is its size, and `path`
    /// has a query. A broken transfer resumes at the next scheduler.
    pub async fn download(
        &self,
        path: &str,
        mut missing: Range<u64>,
        mut write: impl FnMut(&[u8]) -> std::io::Result<()>,
    ) -> Result<()> {
        let mut stalls = 0;
        while !missing.is_empty() {
            let start = missing.start;
            let path = format!("{path}&offset={start}");
            let mut response = self.send(Method::GET, &path, &Value::Null, None).await?;
            while let Some(Ok(frame)) = response.frame().await {
                let bytes = frame.into_data().unwrap_or_default();
                missing.start += bytes.len() as u64;
                write(&bytes)?;
            }
            if !missing.is_empty() {
                stalls = if missing.start == start {
                    stalls + 1
                } else {
                    0
                };
                ensure!(
                    stalls < MAX_STALLED_DOWNLOADS,
                    "the download broke off after {start} of {} bytes",
                    missing.end
                );
                self.endpoints.use_next().await;
            }
        }
        Ok(())
    }

    /// The body at `/api/v1/PATH`.
    pub async fn text(&self, path: &str) -> Result<String> {
        text(self.send(Method::GET, path, &Value::Null, None).await?).await
    }

    /// Like [`Client::send`], but parses the response.
    pub async fn json(
        &self,
        method: Method,
        path: &str,
        body: &Value,
        key: Option<&str>,
    ) -> Result<Value> {
        Ok(serde_json::from_str(
            &text(self.send(method, path, body, key).await?).await?,
        )?)
    }

    /// The document at `/api/v1/PATH`.
    pub async fn get(&self, path: &str) -> Result<Value> {
        self.json(Method::GET, path, &Value::Null, None).await
    }

    /// Posts a document without an idempotency key.
    pub async fn post(&self, path: &str, body: &Value) -> Result<Value> {
        self.json(Method::POST, path, body, None).await
    }

    /// Submits a job or a workflow.
    pub async fn submit(&self, spec: &Value, key: Option<String>) -> Result<Value> {
        self.post_once(collection(spec), spec, key).await
    }

    /// Posts with an idempotency key. Without a key it makes one up, so that it can retry.
    pub async fn post_once(&self, path: &str, body: &Value, key: Option<String>) -> Result<Value> {
        let random = quorate_certificates::random_bytes().map_err(anyhow::Error::msg)?;
        let key = key.unwrap_or_else(|| random.map(|byte| format!("{byte:02x}"))[..16].concat());
        self.json(Method::POST, path, body, Some(&key)).await
    }

    /// The job or workflow with this ID.
    pub async fn find(&self, id: u64) -> Result<Value> {
        for collection in ["jobs", "workflows"] {
            match self.get(&format!("{collection}/{id}")).await {
                Err(error) if status_of(&error) == Some(404) => {}
                // A task's token may read its workflow, but no job.
                Err(error) if status_of(&error) == Some(403) && collection == "jobs" => {}
                found => return found,
            }
        }
        bail!(
            "this tenant has no job or workflow {id}; finished ones are deleted beyond limits.maxFinishedJobs"
        )
    }
}

/// The schedulers at these URLs. A job finds their CA and the other schedulers in its environment.
fn endpoints_at(urls: &[String]) -> Result<Endpoints> {
    let variable = |name| std::env::var(name).ok().filter(|value| !value.is_empty());
    let file = variable("QUORATE_JOBS_CA").map(std::fs::read).transpose();
    let authority = file.context("cannot read QUORATE_JOBS_CA")?;
    let all = variable("QUORATE_JOBS_ALL_URLS").unwrap_or_default();
    let mut urls = urls.to_vec();
    // The token for another JobQueue must not go to these schedulers.
    if all.split(',').any(|url| urls == [url]) {
        urls.extend(all.split(',').map(String::from));
    }
    let endpoints = Endpoints::at(&urls)?;
    Ok(match authority {
        Some(pem) => endpoints.with_trust_anchor(pem, variable("QUORATE_JOBS_SERVER_NAME")),
        None => endpoints,
    })
}

/// Whether the scheduler does not know the request's route, as the previous release may not.
fn is_missing_route(error: &anyhow::Error) -> bool {
    matches!(error.downcast_ref(), Some(Refusal(problem)) if problem.kind.ends_with("no-such-path"))
}

fn explain_missing_route(error: anyhow::Error) -> anyhow::Error {
    if is_missing_route(&error) {
        error.context("the JobQueue may run a release without this feature")
    } else {
        error
    }
}

/// Whether a spec or a document is that of a workflow.
pub fn is_workflow(document: &Value) -> bool {
    document.get("tasks").is_some()
}

fn collection(document: &Value) -> &'static str {
    if is_workflow(document) {
        "workflows"
    } else {
        "jobs"
    }
}

/// The path of a job's or a workflow's document.
pub fn path_of(document: &Value) -> String {
    format!("{}/{}", collection(document), document["id"])
}
