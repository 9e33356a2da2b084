//! Lists, measures and trims the streams of a KvStore.

use std::time::Duration;

use anyhow::{Context, Result};
use serde_json::{Value as Json, json};

use crate::client::{Client, take_list};

/// A stream of a table, which may have been deleted.
pub struct Stream {
    pub table: String,
    pub arn: String,
}

impl Client {
    /// The streams of one table or of all, oldest first within a table.
    pub async fn streams(&self, table: Option<&str>) -> Result<Vec<Stream>> {
        let mut streams = Vec::new();
        let mut after = Json::Null;
        loop {
            let body = json!({ "TableName": table, "ExclusiveStartStreamArn": after });
            let mut page = self.call_streams("ListStreams", body).await?;
            for stream in take_list(&mut page["Streams"]) {
                streams.push(Stream {
                    table: text(&stream, "TableName")?,
                    arn: text(&stream, "StreamArn")?,
                });
            }
            after = page["LastEvaluatedStreamArn"].take();
            if after.is_null() {
                return Ok(streams);
            }
        }
    }

    /// `ENABLING`, `ENABLED` or `DISABLED`.
    pub async fn stream_status(&self, arn: &str) -> Result<String> {
        let body = json!({ "StreamArn": arn, "Limit": 1 });
        let response = self.call_streams("DescribeStream", body).await?;
        text(&response["StreamDescription"], "StreamStatus")
    }

    /// The size of one replica of the stream's records.
    pub async fn stream_bytes(&self, arn: &str) -> Result<u64> {
        let body = json!({ "StreamArn": arn });
        number(
            &self.call_quorate("DescribeStreamSize", body).await?,
            "SizeBytes",
        )
    }

    /// Deletes the records that are older than `age`, and returns their number. `report` gets the
    /// number so far.
    pub async fn trim_stream(
        &self,
        arn: &str,
        age: Duration,
        mut report: impl FnMut(u64),
    ) -> Result<u64> {
        let mut body = json!({ "StreamArn": arn, "OlderThanSeconds": age.as_secs() });
        let mut deleted = 0;
        loop {
            let mut page = self.call_quorate("TrimStream", body.clone()).await?;
            deleted += number(&page, "DeletedRecords")?;
            body["Cursor"] = page["Cursor"].take();
            if body["Cursor"].is_null() {
                return Ok(deleted);
            }
            report(deleted);
        }
    }
}

fn text(response: &Json, field: &str) -> Result<String> {
    let text = response[field].as_str().map(str::to_owned);
    text.with_context(|| format!("the response has no {field}"))
}

fn number(response: &Json, field: &str) -> Result<u64> {
    let number = response[field].as_u64();
    number.with_context(|| format!("the response has no {field}"))
}
