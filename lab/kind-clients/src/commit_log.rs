//! A blocking Kafka client for CommitLog.

pub mod client;
pub mod fetch;
pub mod producer;
pub mod replay;
pub mod tls;

use anyhow::{Context, Result};
use serde_json::Value;

/// The `HOST:PORT` of each broker in the status of a resource.
pub fn endpoints(resource: &Value) -> Result<Vec<String>> {
    let endpoints = resource["status"]["endpoints"]["client"].as_array();
    let endpoints = endpoints.filter(|endpoints| !endpoints.is_empty());
    let endpoints = endpoints.context("no broker serves clients yet")?;
    let addresses = endpoints.iter().map(|endpoint| {
        let address = endpoint.as_str().and_then(|one| one.split_once("://"));
        let address = address.map(|(_, address)| address.to_owned());
        address.with_context(|| format!("{endpoint} is not a valid address"))
    });
    addresses.collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn broker_addresses_come_from_the_client_endpoints() {
        let of = |urls: &[&str]| {
            let resource = json!({ "status": { "endpoints": { "client": urls } } });
            endpoints(&resource).map_err(|why| why.to_string())
        };
        assert_eq!(of(&["kafka://a:1", "kafka://b:2"]).unwrap(), ["a:1", "b:2"]);
        assert_eq!(of(&["kafka+ssl://a:1"]).unwrap(), ["a:1"]);
        assert!(of(&[]).is_err());
    }
}
