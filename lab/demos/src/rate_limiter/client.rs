//! A minimal client of RateLimiter's HTTP API, for the demos.

use anyhow::Context;
use serde_json::{Value, json};

use crate::http::request;

/// Posts a JSON document to a member, and returns the JSON response.
pub(super) async fn post(member: &str, path: &str, document: &Value) -> anyhow::Result<Value> {
    request(member, "POST", path, document).await
}

/// Checks each descriptor `requests` times, and returns how many checks were allowed for each.
pub(super) async fn allowed(
    member: &str,
    descriptors: &[Value],
    requests: usize,
) -> anyhow::Result<Vec<usize>> {
    let all = (0..requests).flat_map(|_| descriptors);
    let checks: Vec<_> = all.map(|it| json!({ "descriptor": it })).collect();
    let answer = post(member, "/api/v1/check:batch", &json!({ "checks": checks })).await?;
    let results = answer["results"].as_array().context("results")?;
    let mut allowed = vec![0; descriptors.len()];
    for (at, result) in results.iter().enumerate() {
        allowed[at % descriptors.len()] += usize::from(result["allowed"] == true);
    }
    Ok(allowed)
}
