//! Admits a call, runs its method's handler and records the result.

use std::sync::atomic::Ordering::Relaxed;
use std::task::{Poll, ready};
use std::time::Instant;

use futures::{FutureExt, StreamExt, TryStreamExt};
use http::StatusCode;
use prometheus::IntCounter;
use quorate_etcd_proto::EtcdError;
use quorate_server_base::trace::{Span, SpanKind};
use tonic::Code;

use super::call::{Call, Chunks, Input, Response};
use super::error::{Error, Result};
use super::methods::{Handler, Kind, Method, Needs};
use super::metrics::CallGuard;

impl Call {
    /// Runs a method, and records its metrics and its span.
    pub async fn run(
        self,
        method: &'static Method,
        input: impl Future<Output = Result<Input>>,
    ) -> Result<Response> {
        let (server, started) = (self.server.clone(), Instant::now());
        let guard = server
            .metrics
            .start_call(method.labels(), method.kind == Kind::Unary);
        let mut span = Span::start(self.trace, &method.path[1..], SpanKind::Server);
        let result = span.scope(Box::pin(self.admit(method, input))).await;
        let error = result.as_ref().err().inspect(|error| error.record());
        let (code, status) = (
            error.map(|it| it.0.code()),
            error.map_or(StatusCode::OK, Error::http_status),
        );
        span.set("rpc.system", "grpc");
        span.set("rpc.grpc.status_code", code.unwrap_or(Code::Ok) as i64);
        if status.is_server_error() {
            span.fail(status);
        }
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
        measure_response(result, guard, &server.metrics.sent_bytes)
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
        let input = measure_input(input.await?, &self.server.metrics.received_bytes);
        if self.token.is_some()
            || method.needs == Needs::Root
            || !self.server.is_initialized.load(Relaxed)
        {
            Box::pin(self.prepare(method.needs == Needs::Root)).await?;
        }
        let interrupted = (!is_short).then(|| self.interrupted().boxed());
        let (handled, _admitted) = match (&method.handler, input) {
            // A call such as `Lock` may wait for ever, and must not count as a pending request.
            (Handler::Message(handle), Input::Message(message, admitted)) => {
                (handle(self, message), is_short.then_some(admitted))
            }
            (Handler::Stream(handle), Input::Stream(requests)) => (handle(self, requests), None),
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
                    Poll::Ready(error) => Some(Err(error)).into(),
                    Poll::Pending => chunks.poll_next_unpin(cx),
                }
            },
        ))))
    }
}

fn measure_input(input: Input, bytes: &IntCounter) -> Input {
    match input {
        Input::Message(message, admitted) => {
            bytes.inc_by(message.len() as u64);
            Input::Message(message, admitted)
        }
        Input::Stream(messages) => Input::Stream(count_bytes(messages, bytes)),
    }
}

/// Counts a response's bytes, and ends the call with its last chunk.
fn measure_response(
    result: Result<Response>,
    mut guard: CallGuard,
    bytes: &IntCounter,
) -> Result<Response> {
    let response = result.inspect_err(|error| guard.end(error.0.code()))?;
    Ok(match response {
        Response::Message(message) => {
            bytes.inc_by(message.len() as u64);
            guard.end(Code::Ok);
            Response::Message(message)
        }
        Response::Range(head, entries) => {
            bytes.inc_by(head.len() as u64);
            Response::Range(head, guarded(count_bytes(entries, bytes), guard))
        }
        Response::Stream(chunks) => Response::Stream(guarded(count_bytes(chunks, bytes), guard)),
    })
}

fn count_bytes(chunks: Chunks, bytes: &IntCounter) -> Chunks {
    let bytes = bytes.clone();
    chunks
        .inspect_ok(move |chunk| bytes.inc_by(chunk.len() as u64))
        .boxed()
}

fn guarded(mut chunks: Chunks, mut guard: CallGuard) -> Chunks {
    Box::pin(futures::stream::poll_fn(move |cx| {
        let next = ready!(chunks.poll_next_unpin(cx));
        match &next {
            Some(Ok(_)) => {}
            Some(Err(error)) => guard.end(error.0.code()),
            None => guard.end(Code::Ok),
        }
        Poll::Ready(next)
    }))
}
