//! Operations on a table's tags.

use quorate_kv_store_core::api::ReadLevel;
use serde_json::{Value as Json, json};

use crate::catalog::Catalog;
use crate::error::{Error, Result, reject};
use crate::params::Params;
use crate::shape::name_in_arn;
use crate::table::Table;

const ACCOUNT: &str = "000000000000";

/// The table of `ResourceArn`. Unless validation is strict, a name or any account will do.
pub fn resource_name(catalog: &Catalog, params: &mut Params) -> Result<String> {
    let arn = params.text("ResourceArn")?;
    let name = name_in_arn(&arn);
    if catalog.config.is_strict {
        match arn.split(':').collect::<Vec<_>>().as_slice() {
            ["arn", _, "dynamodb", _, ACCOUNT, _] if name != arn => {}
            ["arn", _, "dynamodb", _, _, _] if name != arn => {
                let message = format!("Access to {arn} is denied: the account here is {ACCOUNT}");
                return Err(Error::new("AccessDeniedException", message));
            }
            _ => reject!("Invalid TableArn: Invalid ResourceArn provided as input {arn}"),
        }
    }
    Ok(name.into())
}

pub async fn tag_resource(catalog: &Catalog, mut params: Params) -> Result<Json> {
    let name = resource_name(catalog, &mut params)?;
    let change = |table: &mut Table| {
        let mut params = params.clone();
        table.add_tags(&mut params)?;
        params.finish()?;
        Ok(Vec::new())
    };
    catalog.update(&name, change).await?;
    Ok(json!({}))
}

pub async fn untag_resource(catalog: &Catalog, mut params: Params) -> Result<Json> {
    let name = resource_name(catalog, &mut params)?;
    let keys: Vec<String> = params.required("TagKeys", Params::optional)?;
    params.finish()?;
    let change = |table: &mut Table| {
        table.tags.retain(|key, _| !keys.contains(key));
        Ok(Vec::new())
    };
    catalog.update(&name, change).await?;
    Ok(json!({}))
}

pub async fn list_tags_of_resource(catalog: &Catalog, mut params: Params) -> Result<Json> {
    let name = resource_name(catalog, &mut params)?;
    params.finish()?;
    let table = catalog.refresh(&name, ReadLevel::Strong).await?;
    let tags: Json = table
        .tags
        .iter()
        .map(|(key, value)| json!({ "Key": key, "Value": value }))
        .collect();
    Ok(json!({ "Tags": tags }))
}
