//! Requests to one scheduler's HTTP API, with the tenant's token.

use std::sync::Arc;

use bytes::Bytes;
use http::request::Builder;
use serde_json::Value;

use crate::endpoints::{Endpoints, Node};
use crate::http::{Http, problem, unexpected};
use crate::request::{Failure, Response};

pub(super) struct Api<'a> {
    pub http: &'a mut Http,
    pub endpoints: Arc<Endpoints>,
    pub node: &'a Node,
}

impl Api<'_> {
    async fn send(&mut self, mut request: Builder, body: Bytes) -> Response {
        if let Some(credentials) = &self.endpoints.credentials {
            request = request.header("authorization", format!("Bearer {}", credentials.password));
        }
        let request = request.body(body).map_err(Failure::fatal)?;
        let response = self
            .http
            .send(&self.endpoints, &self.node.address, request)
            .await?;
        match response.status().as_u16() {
            200..300 => serde_json::from_slice(response.body()).map_err(Failure::fatal),
            400 | 422 => Err(unexpected(&response)),
            // The API promises that no other error has an effect.
            504 => Err(Failure::Info(problem(&response))),
            _ => Err(Failure::Fail(problem(&response))),
        }
    }

    pub async fn get(&mut self, path: &str) -> Response {
        let request = http::Request::get(format!("/api/v1/{path}"));
        self.send(request, Bytes::new())
            .await
            .map_err(Failure::without_effect)
    }

    /// The tenant's usage and job counts.
    pub async fn tenant(&mut self) -> Response {
        Ok(self.get("tenants").await?["items"][0].clone())
    }

    /// Submits a job or a workflow, and returns its ID.
    pub async fn submit(&mut self, key: &str, spec: &Value) -> Response {
        let path = if spec["tasks"].is_array() {
            "/api/v1/workflows"
        } else {
            "/api/v1/jobs"
        };
        let request = http::Request::post(path).header("idempotency-key", key);
        Ok(self.send(request, spec.to_string().into()).await?["id"].clone())
    }

    /// The items of all pages. The parameter `cursor` takes this `field` of the last item.
    pub async fn list(
        &mut self,
        path: &str,
        cursor: &str,
        field: &str,
    ) -> Result<Vec<Value>, Failure> {
        let mut items: Vec<Value> = Vec::new();
        loop {
            let from = items
                .last()
                .map_or_else(String::new, |last| format!("&{cursor}={}", last[field]));
            let page = self.get(&format!("{path}?limit=1000{from}")).await?;
            items.extend(page["items"].as_array().into_iter().flatten().cloned());
            if page["more"] != true {
                return Ok(items);
            }
        }
    }
}
