//! `AttributeDefinitions` and `KeySchema` in a request.

use std::collections::BTreeSet;

use super::key_schema::{KeyAttribute, KeySchema};
use crate::error::{INVALID, Result, reject, require};
use crate::params::Params;

/// The most attributes in a global index's partition key, and in its sort key.
const MAX_KEY_ATTRIBUTES: usize = 4;

pub fn attribute_definitions(params: &mut Params) -> Result<Vec<KeyAttribute>> {
    let mut defined = Vec::new();
    for mut definition in params.objects("AttributeDefinitions")? {
        defined.push(KeyAttribute {
            name: definition.text("AttributeName")?,
            kind: definition.required("AttributeType", Params::optional)?,
        });
        definition.finish()?;
    }
    let distinct: BTreeSet<_> = defined.iter().map(|attribute| &attribute.name).collect();
    require!(
        distinct.len() == defined.len(),
        "{INVALID} AttributeDefinitions names an attribute twice"
    );
    Ok(defined)
}

pub fn names<'a>(attributes: impl IntoIterator<Item = &'a KeyAttribute>) -> String {
    Vec::from_iter(
        attributes
            .into_iter()
            .map(|attribute| attribute.name.as_str()),
    )
    .join(", ")
}

pub fn key_schema(
    params: &mut Params,
    defined: &[KeyAttribute],
    is_global_index: bool,
) -> Result<KeySchema> {
    let mut keys = Vec::new();
    let mut is_hash = Vec::new();
    for mut element in params.objects("KeySchema")? {
        keys.push(element.text("AttributeName")?);
        is_hash.push(element.equals("KeyType", "HASH")?);
        element.finish()?;
    }
    require!(
        is_global_index || keys.len() <= defined.len(),
        "Invalid KeySchema: Some index key attribute have no definition"
    );
    let find = |name: &String| {
        defined
            .iter()
            .find(|attribute| attribute.name == *name)
            .cloned()
    };
    let Some(mut partition) = keys.iter().map(find).collect::<Option<Vec<_>>>() else {
        reject!(
            "{INVALID} Some index key attributes are not defined in AttributeDefinitions. \
             Keys: [{}], AttributeDefinitions: [{}]",
            keys.join(", "),
            names(defined)
        );
    };
    require!(
        BTreeSet::from_iter(&keys).len() == keys.len(),
        "Both the Hash Key and the Range Key element in the KeySchema have the same name"
    );
    let hashes = is_hash.iter().take_while(|is_hash| **is_hash).count();
    require!(
        hashes > 0,
        "Invalid KeySchema: The first KeySchemaElement is not a HASH key type"
    );
    require!(
        hashes == 1 || is_global_index,
        "Invalid KeySchema: The second KeySchemaElement is not a RANGE key type"
    );
    require!(
        !is_hash[hashes..].contains(&true),
        "Invalid KeySchema: All HASH attributes must precede the RANGE attributes"
    );
    let mut sort = partition.split_off(hashes).into_iter();
    require!(
        hashes.max(sort.len()) <= MAX_KEY_ATTRIBUTES,
        "Invalid KeySchema: A key can have at most {MAX_KEY_ATTRIBUTES} attributes of each KeyType"
    );
    Ok(KeySchema {
        id: fastrand::u64(..),
        partition: partition.remove(0),
        sort: sort.next(),
        more_partition: partition,
        more_sort: sort.collect(),
    })
}
