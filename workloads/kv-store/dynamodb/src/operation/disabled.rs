//! The features that KvStore lacks. A question about one gets DynamoDB's answer for "off", because
//! provisioning tools ask about all of them. A request to use one is refused by name.

use quorate_kv_store_core::api::ReadLevel;
use serde_json::{Value as Json, json};

use super::tables::named_table;
use super::tags::resource_name;
use crate::catalog::Catalog;
use crate::error::{Error, Result, require};
use crate::params::Params;
use crate::table::description::ARN_PREFIX;

/// Unsupported features, by a part of their operations' names. The first match counts.
const REFUSED: [(&str, &str); 11] = [
    ("Kinesis", "Kinesis streaming"),
    ("ResourcePolicy", "resource policies"),
    ("Export", "exports to S3"),
    ("Import", "imports from S3"),
    ("Backup", "AWS backups; use spec.backup"),
    ("Restore", "AWS backups; use spec.restoreFrom"),
    ("GlobalTable", "global tables"),
    ("AutoScaling", "auto scaling"),
    ("ContributorInsights", "Contributor Insights"),
    ("DescribeLimits", "account quotas"),
    ("DescribeEndpoints", "endpoint discovery"),
];

pub fn unknown_operation(name: &str) -> Error {
    let message = match REFUSED.iter().find(|(part, _)| name.contains(part)) {
        Some((_, feature)) => format!("{name}: KvStore does not support {feature}"),
        None => format!("X-Amz-Target names no known DynamoDB operation: '{name}'"),
    };
    Error::new("UnknownOperationException", message)
}

pub async fn execute(catalog: &Catalog, operation: &str, mut params: Params) -> Result<Json> {
    let missing = |code, what| Err(Error::new(code, format!("{what} not found")));
    match operation {
        "ListBackups" => Ok(json!({ "BackupSummaries": [] })),
        "ListContributorInsights" => Ok(json!({ "ContributorInsightsSummaries": [] })),
        "ListExports" => Ok(json!({ "ExportSummaries": [] })),
        "ListGlobalTables" => Ok(json!({ "GlobalTables": [] })),
        "ListImports" => Ok(json!({ "ImportSummaryList": [] })),
        "DescribeBackup" => missing("BackupNotFoundException", "Backup"),
        "DescribeExport" => missing("ExportNotFoundException", "Export"),
        "DescribeImport" => missing("ImportNotFoundException", "Import"),
        "DescribeGlobalTable" | "DescribeGlobalTableSettings" => {
            missing("GlobalTableNotFoundException", "Global table")
        }
        "DescribeTableReplicaAutoScaling" => Err(Error::not_found("Global table")),
        "DescribeKinesisStreamingDestination" => {
            let table = named_table(catalog, params).await?;
            Ok(json!({ "TableName": table.name, "KinesisDataStreamDestinations": [] }))
        }
        "DescribeContributorInsights" => contributor_insights(catalog, params).await,
        "UpdateContributorInsights" => {
            require!(
                params.equals("ContributorInsightsAction", "DISABLE")?,
                "KvStore does not support Contributor Insights"
            );
            contributor_insights(catalog, params).await
        }
        "GetResourcePolicy" | "DeleteResourcePolicy" => {
            let name = resource_name(catalog, &mut params)?;
            catalog.refresh(&name, ReadLevel::Strong).await?;
            if operation == "GetResourcePolicy" || params.has("ExpectedRevisionId") {
                let message = format!(
                    "Resource-based policy not found for the provided ResourceArn: {ARN_PREFIX}{name}"
                );
                return Err(Error::new("PolicyNotFoundException", message));
            }
            Ok(json!({}))
        }
        _ => Err(unknown_operation(operation)),
    }
}

async fn contributor_insights(catalog: &Catalog, mut params: Params) -> Result<Json> {
    let index: Option<String> = params.optional("IndexName")?;
    let table = named_table(catalog, params).await?;
    let mut response = json!({ "TableName": table.name, "ContributorInsightsStatus": "DISABLED" });
    if let Some(name) = index {
        table
            .index(&name)
            .ok_or_else(|| Error::not_found(format!("Index: {name}")))?;
        response["IndexName"] = name.into();
    }
    Ok(response)
}
