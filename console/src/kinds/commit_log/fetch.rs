//! Reads a page of records from a partition's leader, which decodes those that name a schema.

use anyhow::{Context, Result};
use quorate_net_client::http::escape;
use serde::Deserialize;

use super::api::{self, Topic};
use crate::kinds::shared::data::Payload;
use crate::page::Page;
use crate::widgets::format::counted;

/// A broker serves four record reads at a time, to all clients together.
pub const MAX_CONCURRENT_READS: usize = 2;

#[derive(Deserialize)]
struct Records {
    partitions: [PartitionRecords; 1],
}

#[derive(Deserialize)]
pub struct PartitionRecords {
    pub partition: usize,
    pub start: i64,
    pub end: i64,
    pub next: i64,
    pub records: Vec<Record>,
    #[serde(default)]
    pub unreadable: usize,
}

impl PartitionRecords {
    /// The offset at which the page begins. Compaction and aborted transactions leave gaps, so
    /// paging back from the first record could lead to the same page again.
    pub fn page_start(&self, from: Option<u64>) -> i64 {
        let first = self.records.first().map_or(self.next, |it| it.offset);
        let from = from.and_then(|offset| i64::try_from(offset).ok());
        from.map_or(first, |offset| offset.min(first))
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Record {
    pub offset: i64,
    pub timestamp: i64,
    pub key: Option<Payload>,
    pub value: Option<Payload>,
    pub value_bytes: Option<u64>,
    #[serde(default)]
    pub headers: Vec<Header>,
    pub omitted_header_bytes: Option<u64>,
    pub decoded_key: Option<Decoded>,
    pub decoded_value: Option<Decoded>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Decoded {
    pub schema_id: i32,
    pub schema_type: Option<String>,
    pub text: Option<String>,
    pub error: Option<String>,
}

#[derive(Deserialize)]
pub struct Header {
    pub key: Payload,
    pub value: Option<Payload>,
}

pub async fn read_from_leader(
    page: &Page,
    topic: &Topic,
    index: usize,
    from: Option<u64>,
    limit: usize,
) -> Result<PartitionRecords> {
    let total = topic.partitions.len();
    let partition = topic.partitions.get(index);
    let partition = partition.with_context(|| {
        format!(
            "the topic has {}, numbered from 0",
            counted(total, "partition")
        )
    })?;
    let leader = partition.leader;
    let leader = leader.with_context(|| format!("partition {index} has no leader"))?;
    let from = from.map_or(String::new(), |offset| format!("&from={offset}"));
    let path = format!(
        "/topics/{}/records?decode=true&partition={index}&limit={limit}{from}",
        escape(&topic.name)
    );
    let records = api::get(page, Some(&api::broker(page, leader).await?), &path).await;
    let Records {
        partitions: [records],
    } = records.with_context(|| format!("cannot read partition {index} from broker {leader}"))?;
    Ok(records)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_page_that_begins_in_a_gap_starts_at_the_requested_offset() {
        let records = json!([{ "offset": 63, "timestamp": 0 }]);
        let page = json!({ "partition": 0, "start": 0, "end": 64, "next": 64, "records": records });
        let mut found: PartitionRecords = serde_json::from_value(page).unwrap();
        assert_eq!(found.page_start(None), 63);
        assert_eq!(found.page_start(Some(13)), 13);
        found.records.clear();
        assert_eq!(found.page_start(Some(13)), 13);
        assert_eq!(found.page_start(Some(500)), 64);
    }
}
