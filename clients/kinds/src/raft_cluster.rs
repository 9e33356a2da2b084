//! A client of the key-value API. It tries the members in turn, and resumes a watch on another one.

use anyhow::{Context, Result};
use bytes::Bytes;
use http::{Method, Request, Response};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use quorate_net_client::http::{Endpoints, RETRY_DELAY, escape, status_of, text};
use serde_json::Value;

/// A client of one RaftCluster.
pub struct Client(pub Endpoints);

impl Client {
    /// Gets a path, and returns the successful response before its body is read.
    pub async fn read(&self, path: &str) -> Result<Response<Incoming>> {
        crate::kv::read(&self.0, path).await
    }

    /// Puts or deletes a key, and returns the revision. A session makes the retries apply once.
    pub async fn write(
        &self,
        key: &[u8],
        value: Option<Bytes>,
        ttl_seconds: Option<u64>,
        condition: Option<(&str, String)>,
    ) -> Result<u64> {
        let query = ttl_seconds.map_or(String::new(), |ttl| format!("?ttl={ttl}"));
        let opened = self
            .0
            .send(Request::post("/sessions").body(Bytes::new())?, true, None)
            .await?;
        let opened: Value = serde_json::from_str(&text(opened).await?)?;
        let session = opened["id"]
            .as_str()
            .map_or_else(|| opened["id"].to_string(), str::to_owned);
        let method = if value.is_some() {
            Method::PUT
        } else {
            Method::DELETE
        };
        let request = Request::builder()
            .method(method)
            .uri(format!("/kv/{}{query}", escape(key)));
        let request = condition
            .into_iter()
            .fold(request, |request, (name, value)| {
                request.header(name, value)
            });
        let request = request
            .header("quorate-session", &session)
            .header("quorate-seq", 1)
            .body(value.unwrap_or_default())?;
        let written = self
            .0
            .send(
                request,
                true,
                Some("the write may have been applied; read the key to find out".into()),
            )
            .await;
        // A session that is not closed expires.
        let close = self.0.send(
            Request::delete(format!("/sessions/{session}")).body(Bytes::new())?,
            false,
            None,
        );
        let _ = tokio::time::timeout(10 * RETRY_DELAY, close).await;
        revision(&written?)
    }

    /// Calls `on_line` for each revision with changes, until an error. `filter` is `key=KEY` or `prefix=PREFIX`.
    pub async fn watch(
        &self,
        filter: &str,
        mut from: Option<u64>,
        mut on_line: impl FnMut(&Value) -> Result<()>,
    ) -> Result<()> {
        let mut compacted = 0;
        loop {
            let start = from.map(|from| format!("&from={from}")).unwrap_or_default();
            match self.read(&format!("/kv?watch&{filter}{start}")).await {
                // Another member may have a longer history.
                Err(error)
                    if status_of(&error) == Some(410) && compacted + 1 < self.0.urls.len() =>
                {
                    compacted += 1
                }
                response => {
                    let response = response?;
                    let next = from.get_or_insert(revision(&response)? + 1);
                    compacted = 0;
                    read_lines(response, next, &mut on_line).await?;
                }
            }
            self.0.use_next().await;
        }
    }
}

/// Reads a watch until its stream ends, and keeps `next` at the revision to resume from.
async fn read_lines(
    mut response: Response<Incoming>,
    next: &mut u64,
    mut on_line: impl FnMut(&Value) -> Result<()>,
) -> Result<()> {
    let mut buffer = Vec::new();
    while let Some(Ok(frame)) = response.frame().await {
        for piece in frame
            .into_data()
            .unwrap_or_default()
            .split_inclusive(|byte| *byte == b'\n')
        {
            buffer.extend_from_slice(piece);
            if piece.ends_with(b"\n") {
                let line: Value = serde_json::from_slice(&std::mem::take(&mut buffer))?;
                *next = line["revision"]
                    .as_u64()
                    .map_or(*next, |revision| revision + 1);
                if !line["events"][0].is_null() {
                    on_line(&line)?;
                }
            }
        }
    }
    Ok(())
}

fn revision(response: &Response<Incoming>) -> Result<u64> {
    Ok(response
        .headers()
        .get("quorate-revision")
        .context("the response has no revision")?
        .to_str()?
        .parse()?)
}
