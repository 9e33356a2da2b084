//! Operations on tables, their TTL and their point-in-time recovery.

use std::sync::Arc;

use quorate_kv_store_core::api::ReadLevel;
use serde_json::{Value as Json, json};

use crate::catalog::Catalog;
use crate::error::{Error, NOT_FOUND, Result, reject, require};
use crate::jobs::{self, Task};
use crate::params::Params;
use crate::table::{Table, Ttl};

const MAX_LISTED_TABLES: u32 = 100;
const COUNT_INTERVAL_MS: u64 = 6 * 3_600_000;

/// The current definition of the table that the request's only parameter names.
pub async fn named_table(catalog: &Catalog, mut params: Params) -> Result<Arc<Table>> {
    let name = params.table_name()?;
    params.finish()?;
    catalog.refresh(&name, ReadLevel::Strong).await
}

pub async fn create_table(catalog: &Catalog, params: Params) -> Result<Json> {
    let table = Table::create(params, catalog.runtime.wall_ms(), catalog.config)?;
    catalog.create(&table).await?;
    Ok(json!({ "TableDescription": table.describe("ACTIVE", catalog.config) }))
}

pub async fn describe_table(catalog: &Catalog, params: Params) -> Result<Json> {
    let table = named_table(catalog, params).await?;
    if catalog.runtime.wall_ms() > table.counted_at_ms + COUNT_INTERVAL_MS {
        let start_count = |table: &mut Table| {
            table.counted_at_ms = catalog.runtime.wall_ms();
            Ok(table
                .schemas()
                .map(|key| jobs::start(Task::Count, table, key.id))
                .collect())
        };
        if let Err(error) = catalog.update(&table.name, start_count).await {
            tracing::warn!(%error, table = table.name, "cannot start counting a table's items");
        }
    }
    Ok(json!({ "Table": table.describe("ACTIVE", catalog.config) }))
}

pub async fn update_table(catalog: &Catalog, mut params: Params) -> Result<Json> {
    let name = params.table_name()?;
    let change = |table: &mut Table| {
        let before: Vec<_> = table.schemas().map(|key| key.id).collect();
        let had_stream = table.open_stream().is_some();
        table.update(params.clone(), catalog.runtime.wall_ms(), catalog.config)?;
        let deleted = before
            .iter()
            .filter(|id| table.schemas().all(|key| key.id != **id));
        let mut started: Vec<_> = deleted
            .map(|id| jobs::start(Task::Purge, table, *id))
            .collect();
        let has_new_stream = !had_stream && table.open_stream().is_some();
        if has_new_stream || table.schemas().any(|key| !before.contains(&key.id)) {
            started.push(jobs::start(Task::Backfill, table, table.key.id));
        }
        Ok(started)
    };
    let table = catalog.update(&name, change).await?;
    Ok(json!({ "TableDescription": table.describe("ACTIVE", catalog.config) }))
}

pub async fn delete_table(catalog: &Catalog, mut params: Params) -> Result<Json> {
    let name = params.table_name()?;
    params.finish()?;
    let purge = |table: &mut Table| {
        require!(
            !table.is_deletion_protected,
            "Resource cannot be deleted as it is currently protected against deletion. \
             Disable deletion protection first."
        );
        Ok(table
            .schemas()
            .map(|key| jobs::start(Task::Purge, table, key.id))
            .collect())
    };
    let table = catalog.delete(&name, purge).await?;
    Ok(json!({ "TableDescription": table.describe("DELETING", catalog.config) }))
}

pub async fn list_tables(catalog: &Catalog, mut params: Params) -> Result<Json> {
    let limit = params.optional("Limit")?.unwrap_or(MAX_LISTED_TABLES);
    let after: Option<String> = params.optional("ExclusiveStartTableName")?;
    params.finish()?;
    let mut names = catalog
        .list(after.as_deref().unwrap_or(""), limit + 1)
        .await?;
    if names.len() <= limit as usize {
        return Ok(json!({ "TableNames": names }));
    }
    names.pop();
    Ok(json!({ "TableNames": names, "LastEvaluatedTableName": names.last() }))
}

pub async fn update_time_to_live(catalog: &Catalog, mut params: Params) -> Result<Json> {
    let name = params.table_name()?;
    let mut specification = params.required("TimeToLiveSpecification", Params::object)?;
    let attribute = specification.text("AttributeName")?;
    let is_enabled: bool = specification.required("Enabled", Params::optional)?;
    specification.finish()?;
    params.finish()?;
    let change = |table: &mut Table| {
        table.ttl = match table.ttl.attribute() {
            Some(current) if current != attribute => {
                reject!("TimeToLive is active on a different AttributeName: {current}")
            }
            Some(_) if is_enabled => reject!("TimeToLive is already enabled"),
            Some(_) => Ttl::Disabling(attribute.clone()),
            None if is_enabled => Ttl::Enabling(attribute.clone()),
            None => reject!("TimeToLive is already disabled"),
        };
        Ok(vec![jobs::start(Task::Backfill, table, table.key.id)])
    };
    catalog.update(&name, change).await?;
    Ok(json!({ "TimeToLiveSpecification": { "AttributeName": attribute, "Enabled": is_enabled } }))
}

pub async fn describe_time_to_live(catalog: &Catalog, params: Params) -> Result<Json> {
    let table = named_table(catalog, params).await?;
    let with_attribute =
        |status, name| json!({ "TimeToLiveStatus": status, "AttributeName": name });
    let description = match &table.ttl {
        Ttl::Disabled => json!({ "TimeToLiveStatus": "DISABLED" }),
        // DynamoDB promises no time for a deletion, so `ENABLED` need not wait for the backfill.
        Ttl::Enabling(name) | Ttl::Enabled(name) => with_attribute("ENABLED", name),
        Ttl::Disabling(name) => with_attribute("DISABLING", name),
    };
    Ok(json!({ "TimeToLiveDescription": description }))
}

pub async fn update_continuous_backups(catalog: &Catalog, mut params: Params) -> Result<Json> {
    let name = params.table_name()?;
    let given = params.required("PointInTimeRecoverySpecification", Params::object)?;
    params.finish()?;
    let change = |table: &mut Table| {
        table
            .settings
            .update_recovery(given.clone(), catalog.config)?;
        Ok(Vec::new())
    };
    let table = catalog
        .update(&name, change)
        .await
        .map_err(|error| backup_error(error, &name))?;
    Ok(table.settings.describe_recovery(catalog.config))
}

pub async fn describe_continuous_backups(catalog: &Catalog, mut params: Params) -> Result<Json> {
    let name = params.table_name()?;
    params.finish()?;
    let table = catalog
        .refresh(&name, ReadLevel::Strong)
        .await
        .map_err(|error| backup_error(error, &name))?;
    Ok(table.settings.describe_recovery(catalog.config))
}

/// The calls on backups have their own error for a missing table.
fn backup_error(error: Error, name: &str) -> Error {
    if error.code == NOT_FOUND {
        return Error::new("TableNotFoundException", format!("Table not found: {name}"));
    }
    error
}
