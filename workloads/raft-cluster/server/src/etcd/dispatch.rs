//! Admits a call, runs its method's handler and records the result.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Instant;

use futures::{FutureExt, StreamExt};
use http::StatusCode;
use quorate_etcd_proto::EtcdError;
use quorate_server_base::trace::{Span, SpanKind};
use tonic::Code;

use super::call::{Call, Input, Response};
use super::error::{Error, Result};
use super::methods::{Handler, Kind, Method, Needs};

impl Call {
    /// Runs a method, and records its metrics and its span.
    pub async fn run(
        self,
        method: &'static Method,
        input: impl Future<Output = Result<Input>>,
    ) -> Result<Response> {
        let (server, started) = (self.server.clone(), Instant::now());
        let mut span = Span::start(self.trace, &method.path[1..], SpanKind::Server);
        let result = span.scope(Box::pin(self.admit(method, input))).await;
        let error = result.as_ref().err();
        let (code, status) = (
            error.map(|it| it.0.code()),
            error.map_or(StatusCode::OK, Error::http_status),
        );
        span.set("rpc.system", "grpc");
        span.set("rpc.grpc.status_code", code.unwrap_or(Code::Ok) as i64);
        if status.is_server_error() {
            span.fail(status);
        }
        server
            .metrics
            .count(method.names(), method.kind.grpc_type(), code);
        if method.kind == Kind::Unary {
            // As on the HTTP API, overload and a full disk count against the availability objective.
            let status = if code == Some(Code::ResourceExhausted) {
                StatusCode::SERVICE_UNAVAILABLE
            } else {
                status
            };
            server.requests.observe(
                "etcd",
                &http::Method::POST,
                method.path,
                status,
                started.elapsed(),
            );
        }
        result
    }

    async fn admit(
        mut self,
        method: &'static Method,
        input: impl Future<Output = Result<Input>>,
    ) -> Result<Response> {
        let is_short = method.kind == Kind::Unary;
        let permits = if is_short {
            &self.server.call_permits
        } else {
            &self.server.stream_permits
        };
        let permit = permits
            .clone()
            .try_acquire_owned()
            .or(Err(EtcdError::TooManyRequests))?;
        let input = input.await?;
        if self.token.is_some()
            || method.needs == Needs::Root
            || !self.server.is_initialized.load(Relaxed)
        {
            Box::pin(self.prepare(method.needs == Needs::Root)).await?;
        }
        let interrupted = (!is_short).then(|| self.interrupted().boxed());
        let handled = match (&method.handler, input) {
            (Handler::Message(handle), Input::Message(message)) => handle(self, message),
            (Handler::Stream(handle), Input::Stream(requests)) => handle(self, requests),
            _ => unreachable!("a transport reads the input that the handler takes"),
        };
        let Some(mut interrupted) = interrupted else {
            return handled.await;
        };
        let response = tokio::select! {
            biased;
            error = &mut interrupted => return Err(error),
            response = handled => response?,
        };
        let Response::Stream(mut chunks) = response else {
            return Ok(response);
        };
        // Both transports stop at the first error.
        Ok(Response::Stream(Box::pin(futures::stream::poll_fn(
            move |cx| {
                let _held = &permit;
                match interrupted.poll_unpin(cx) {
                    std::task::Poll::Ready(error) => Some(Err(error)).into(),
                    std::task::Poll::Pending => chunks.poll_next_unpin(cx),
                }
            },
        ))))
    }
}
