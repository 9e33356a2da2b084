//! An instant query on Prometheus's HTTP API. It follows no redirects.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use http::{Request, Uri};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use quorate_outbound::{HttpClient, Trust, client_config};
use quorate_wire::rate_limiter::PrometheusSignal;
use serde_json::Value;
use tokio::time::timeout;

const MAX_RESPONSE_BYTES: usize = 4 << 20;

pub struct PrometheusQuery {
    client: HttpClient,
    uri: Uri,
}

impl PrometheusQuery {
    pub fn new(signal: &PrometheusSignal) -> Result<Self> {
        let query = utf8_percent_encode(&signal.query, NON_ALPHANUMERIC);
        let uri = format!(
            "{}/api/v1/query?query={query}",
            signal.url.trim_end_matches('/')
        );
        let tls = client_config(Trust::System.for_url(&signal.url))?;
        Ok(Self {
            client: HttpClient::new(tls)?,
            uri: uri.parse().context("prometheus.url")?,
        })
    }

    /// Returns the largest value of the result.
    pub async fn run(&self, limit: Duration) -> Result<f64> {
        let exchange = async {
            let request = Request::get(&self.uri).body("")?;
            let response = self.client.fetch(request, MAX_RESPONSE_BYTES).await?;
            let status = response.status();
            ensure!(
                status.is_success(),
                "the status is {status}: check prometheus.url and prometheus.query"
            );
            largest_value(&serde_json::from_slice(response.body())?)
                .context("the result has no finite value: prometheus.query must return a scalar or an instant vector")
        };
        timeout(limit, exchange)
            .await
            .context("no response within the interval")?
    }
}

fn largest_value(response: &Value) -> Option<f64> {
    let value = |sample: &Value| {
        sample[1]
            .as_str()?
            .parse()
            .ok()
            .filter(|it: &f64| it.is_finite())
    };
    let result = &response["data"]["result"];
    match response["data"]["resultType"].as_str()? {
        "scalar" => value(result),
        "vector" => result
            .as_array()?
            .iter()
            .filter_map(|it| value(&it["value"]))
            .reduce(f64::max),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_result_is_the_largest_finite_value() {
        let series = ["3", "NaN", "+Inf", "7.5"].map(|it| json!({ "value": [1, it] }));
        for (kind, result, expected) in [
            ("vector", json!(series), Some(7.5)),
            ("scalar", json!([1, "2"]), Some(2.0)),
            ("vector", json!([]), None),
            ("matrix", json!(series), None),
        ] {
            assert_eq!(
                largest_value(&json!({ "data": { "resultType": kind, "result": result } })),
                expected
            );
        }
    }
}
