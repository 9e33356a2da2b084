//! Reads a table's definition from one endpoint, and applies it to another.

use std::time::Duration;

use anyhow::{Context, Result, bail};
use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};

use crate::client::{Client, has_code};

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The responses of `DescribeTable` and `DescribeTimeToLive`.
#[derive(Serialize, Deserialize)]
pub struct Definition {
    #[serde(rename = "Table")]
    pub table: Json,
    #[serde(rename = "TimeToLiveDescription", default)]
    ttl: Json,
}

impl Definition {
    /// Waits until the table serves requests. `None` if it does not exist.
    pub async fn find(client: &Client, name: &str) -> Result<Option<Self>> {
        let request = json!({ "TableName": name });
        let table = loop {
            let table = match client.call("DescribeTable", request.clone()).await {
                Err(error) if has_code(&error, "ResourceNotFoundException") => return Ok(None),
                response => response?["Table"].take(),
            };
            match table["TableStatus"].as_str() {
                Some("ACTIVE" | "UPDATING") => break table,
                Some("CREATING" | "DELETING") => tokio::time::sleep(POLL_INTERVAL).await,
                _ => bail!("the table {name} has the status {}", table["TableStatus"]),
            }
        };
        let ttl = client.call("DescribeTimeToLive", request).await?["TimeToLiveDescription"].take();
        Ok(Some(Self { table, ttl }))
    }

    pub async fn get(client: &Client, name: &str) -> Result<Self> {
        Self::find(client, name)
            .await?
            .with_context(|| format!("{} has no table {name}", client.name))
    }

    /// The ARN of the table's enabled stream.
    pub fn stream_arn(&self) -> Option<&str> {
        self.table["LatestStreamArn"]
            .as_str()
            .filter(|_| self.table["StreamSpecification"]["StreamEnabled"] == true)
    }

    /// The names of the primary key's attributes.
    pub fn key_attributes(&self) -> Vec<String> {
        let schema = self.table["KeySchema"].as_array().into_iter().flatten();
        schema
            .filter_map(|it| Some(it["AttributeName"].as_str()?.to_owned()))
            .collect()
    }

    /// Whether the primary keys have the same attributes, with the same types.
    pub fn has_same_key(&self, other: &Self) -> bool {
        let has_same_type = |name: &String| self.attribute_type(name) == other.attribute_type(name);
        self.table["KeySchema"] == other.table["KeySchema"]
            && self.key_attributes().iter().all(has_same_type)
    }

    fn attribute_type(&self, name: &str) -> Option<&Json> {
        let mut attributes = self.table["AttributeDefinitions"].as_array()?.iter();
        Some(&attributes.find(|it| it["AttributeName"] == name)?["AttributeType"])
    }

    pub fn ttl_attribute(&self) -> Option<&str> {
        let is_enabled = matches!(
            self.ttl["TimeToLiveStatus"].as_str(),
            Some("ENABLED" | "ENABLING")
        );
        self.ttl["AttributeName"].as_str().filter(|_| is_enabled)
    }

    /// Creates the table with its keys, indexes and billing mode.
    pub async fn create(&self, client: &Client, name: &str) -> Result<Self> {
        match client.call("CreateTable", self.create_request(name)).await {
            // The response to an earlier attempt was lost.
            Err(error) if has_code(&error, "ResourceInUseException") => {}
            result => drop(result?),
        }
        // On AWS, a new table is not described at once.
        for _ in 0..20 {
            if let Some(created) = Self::find(client, name).await? {
                return Ok(created);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Self::get(client, name).await
    }

    /// Turns on the TTL and the stream. It follows the copy, which consumers should not see.
    pub async fn enable_features(&self, client: &Client, name: &str) -> Result<()> {
        let current = Self::get(client, name).await?;
        if let (Some(attribute), None) = (self.ttl_attribute(), current.ttl_attribute()) {
            let ttl = json!({ "AttributeName": attribute, "Enabled": true });
            let request = json!({ "TableName": name, "TimeToLiveSpecification": ttl });
            client.call("UpdateTimeToLive", request).await?;
        }
        if self.stream_arn().is_some() && current.stream_arn().is_none() {
            let stream = &self.table["StreamSpecification"];
            let request = json!({ "TableName": name, "StreamSpecification": stream });
            client.call("UpdateTable", request).await?;
        }
        Ok(())
    }

    fn create_request(&self, name: &str) -> Json {
        let is_provisioned = self.table["BillingModeSummary"]["BillingMode"] != "PAY_PER_REQUEST";
        let with_throughput = |from: &Json, names: &[&str]| {
            let mut picked = pick(from, names);
            if let Some(units) = from.get("ProvisionedThroughput").filter(|_| is_provisioned) {
                picked["ProvisionedThroughput"] =
                    pick(units, &["ReadCapacityUnits", "WriteCapacityUnits"]);
            }
            picked
        };
        let mut request = with_throughput(&self.table, &["KeySchema", "AttributeDefinitions"]);
        request["TableName"] = name.into();
        request["BillingMode"] = json!((!is_provisioned).then_some("PAY_PER_REQUEST"));
        for list in ["GlobalSecondaryIndexes", "LocalSecondaryIndexes"] {
            if let Some(indexes) = self.table[list].as_array().filter(|it| !it.is_empty()) {
                request[list] = indexes
                    .iter()
                    .map(|it| with_throughput(it, &["IndexName", "KeySchema", "Projection"]))
                    .collect();
            }
        }
        request
    }
}

fn pick(object: &Json, names: &[&str]) -> Json {
    names
        .iter()
        .map(|name| (*name, object[name].clone()))
        .collect()
}

pub async fn list_tables(client: &Client) -> Result<Vec<String>> {
    let mut names = Vec::new();
    let mut after = Json::Null;
    loop {
        let mut page = client
            .call("ListTables", json!({ "ExclusiveStartTableName": after }))
            .await?;
        names.extend(Vec::<String>::deserialize(&page["TableNames"])?);
        after = page["LastEvaluatedTableName"].take();
        if after.is_null() {
            return Ok(names);
        }
    }
}
