//! Fault injection for the Kubernetes tests: a tower layer for the operator's API client that fails its n-th mutating request.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll};

use anyhow::Result;
use futures::FutureExt;
use futures::future::BoxFuture;
use http::{HeaderValue, Method, Request, Response, header};
use kube::client::Body;
use serde::{Deserialize, Serialize};
use tower::{BoxError, Layer, Service};

/// How the request fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Fault {
    /// The request is executed, but the operator gets an error.
    Unanswered,
    /// The operator's process exits before sending it.
    Exit,
}

/// Which request of which operator fails.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct FaultPlan {
    pub fault: Fault,
    /// The 1-based number of the request, or 0 for none.
    pub at: usize,
    /// The operator's user agent in the audit log.
    pub agent: String,
    /// Each mutating request appends a line to this file before it is sent, so the count survives the process.
    pub tally: PathBuf,
}

impl FaultPlan {
    /// How many mutating requests were made, and how many were sent.
    pub fn counted(&self) -> Result<(usize, usize)> {
        let made = tally(&self.tally)?;
        let is_held_back = self.at > 0 && made >= self.at && self.fault == Fault::Exit;
        Ok((made, made - usize::from(is_held_back)))
    }
}

fn tally(file: &Path) -> Result<usize> {
    match std::fs::read_to_string(file) {
        Ok(text) => Ok(text.lines().count()),
        // No request was made yet.
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(0),
        Err(error) => Err(error.into()),
    }
}

/// Whether a request counts as mutating. Lease renewals run on a timer and events influence no decision, so neither counts.
fn is_mutating<B>(request: &Request<B>) -> bool {
    let path = request.uri().path();
    request.method() != Method::GET && !path.contains("/leases") && !path.contains("/events")
}

#[derive(Clone, Debug)]
pub struct FaultLayer(Arc<(FaultPlan, AtomicUsize)>);

impl FaultLayer {
    pub fn new(plan: FaultPlan) -> Self {
        Self(Arc::new((plan, AtomicUsize::new(0))))
    }
}

impl<S> Layer<S> for FaultLayer {
    type Service = FaultService<S>;

    fn layer(&self, inner: S) -> FaultService<S> {
        let faults = self.clone();
        FaultService { inner, faults }
    }
}

#[derive(Clone, Debug)]
pub struct FaultService<S> {
    inner: S,
    faults: FaultLayer,
}

impl<S, R> Service<Request<Body>> for FaultService<S>
where
    S: Service<Request<Body>, Response = Response<R>, Error = BoxError>,
    S::Future: Send + 'static,
    R: Send + 'static,
{
    type Response = Response<R>;
    type Error = BoxError;
    type Future = BoxFuture<'static, Result<Response<R>, BoxError>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, mut request: Request<Body>) -> Self::Future {
        let (plan, count) = &*self.faults.0;
        let agent = HeaderValue::from_str(&plan.agent).unwrap();
        request.headers_mut().insert(header::USER_AGENT, agent);
        if !is_mutating(&request) {
            return self.inner.call(request).boxed();
        }
        let mut file = std::fs::OpenOptions::new();
        let mut file = file.create(true).append(true).open(&plan.tally).unwrap();
        writeln!(file, "{} {}", request.method(), request.uri().path()).unwrap();
        if count.fetch_add(1, Ordering::Relaxed) + 1 != plan.at {
            return self.inner.call(request).boxed();
        }
        match plan.fault {
            Fault::Exit => std::process::exit(0),
            Fault::Unanswered => {
                let response = self.inner.call(request);
                async move {
                    response.await?;
                    Err("cut off before the answer".into())
                }
                .boxed()
            }
        }
    }
}
