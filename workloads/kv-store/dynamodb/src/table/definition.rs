//! The parameters that define a table, and their validation.

use std::collections::BTreeMap;
use std::time::Instant;

use super::{Index, KeyAttribute, KeySchema, Table, Throughput, Ttl};
use crate::error::{Error, INVALID, Result, reject, require};
use crate::params::Params;
use crate::stream::specification;
use crate::value::ScalarType;

const MAX_GLOBAL_INDEXES: usize = 20;
const MAX_LOCAL_INDEXES: usize = 5;
const MAX_PROJECTED_ATTRIBUTES: usize = 100;
const MAX_TAGS: usize = 50;

type AttributeTypes = BTreeMap<String, ScalarType>;

fn check_name(name: &str) -> Result<()> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"_.-".contains(&byte);
    require!(
        (3..=255).contains(&name.len()) && name.bytes().all(is_allowed),
        "Invalid table or index name '{name:.255}': it must have 3 to 255 characters of [a-zA-Z0-9_.-]"
    );
    Ok(())
}

/// The table's name in a name or an ARN.
pub fn resolve_name(given: &str) -> Result<&str> {
    let in_arn = given
        .strip_prefix("arn:")
        .and_then(|arn| arn.split_once(":table/"));
    let name = in_arn.map_or(given, |(_, name)| name);
    check_name(name)?;
    Ok(name)
}

/// Reads a parameter that has a table's name or ARN.
pub fn table_name(params: &mut Params, parameter: &str) -> Result<String> {
    let given: String = params.required(parameter, Params::optional)?;
    resolve_name(&given).map(str::to_owned)
}

impl Table {
    /// Reads a `CreateTable` request.
    pub fn create(mut params: Params, now_ms: u64) -> Result<Self> {
        let name = table_name(&mut params, "TableName")?;
        let types = attribute_types(&mut params)?;
        let mut table = Self {
            name,
            key: key_schema(&mut params, &types)?,
            indexes: Vec::new(),
            created_at_ms: now_ms,
            throughput: None,
            is_deletion_protected: false,
            ttl: Ttl::Disabled,
            stream: specification::create(&mut params)?,
            tags: BTreeMap::new(),
            statistics: BTreeMap::new(),
            counted_at_ms: now_ms,
            read_at: Instant::now(),
        };
        table.configure(&mut params, true)?;
        for (list, is_local, limit) in [
            ("LocalSecondaryIndexes", true, MAX_LOCAL_INDEXES),
            ("GlobalSecondaryIndexes", false, MAX_GLOBAL_INDEXES),
        ] {
            for definition in params.objects(list, usize::from(params.has(list))..=limit)? {
                table.add_index(index(definition, &types, is_local)?)?;
            }
        }
        for name in types.keys() {
            require!(
                table.schemas().any(|key| key.contains(name)),
                "{INVALID} {name} is in AttributeDefinitions, but in no KeySchema"
            );
        }
        table.add_tags(&mut params)?;
        params.finish()?;
        Ok(table)
    }

    /// Applies an `UpdateTable` request, whose `TableName` has been read.
    pub fn update(&mut self, mut params: Params) -> Result<()> {
        let types = attribute_types(&mut params)?;
        require!(
            !params.names().is_empty(),
            "UpdateTable needs at least one change"
        );
        for KeyAttribute { name, kind } in self.schemas().flat_map(KeySchema::attributes) {
            require!(
                types.get(name).is_none_or(|given| given == kind),
                "{INVALID} The type of the key attribute {name} cannot change"
            );
        }
        self.configure(&mut params, self.throughput.is_some())?;
        specification::update(&mut self.stream, &self.name, &mut params)?;
        for change in params.objects("GlobalSecondaryIndexUpdates", 0..=MAX_GLOBAL_INDEXES)? {
            let (action, mut change) = change.variant(&["Create", "Update", "Delete"])?;
            if action == "Create" {
                self.add_index(Index {
                    is_backfilling: true,
                    ..index(change, &types, false)?
                })?;
                continue;
            }
            let name: String = change.required("IndexName", Params::optional)?;
            let position = self
                .indexes
                .iter()
                .position(|index| index.name == name && !index.is_local);
            let position = position.ok_or_else(|| Error::not_found(format!("Index: {name}")))?;
            if action == "Delete" {
                self.statistics
                    .remove(&self.indexes.remove(position).key.id);
            } else {
                self.indexes[position].throughput = throughput(&mut change)?;
                check_billing(self.throughput.is_some(), self.indexes[position].throughput)?;
            }
            change.finish()?;
        }
        params.finish()
    }

    pub fn add_tags(&mut self, params: &mut Params) -> Result<()> {
        for mut tag in params.objects("Tags", 0..=MAX_TAGS)? {
            let key = tag.required("Key", |tag, name| tag.string(name, 1..=128))?;
            let value = tag.required("Value", |tag, name| tag.string(name, 0..=256))?;
            tag.finish()?;
            self.tags.insert(key, value);
        }
        require!(
            self.tags.len() <= MAX_TAGS,
            "{INVALID} A table can have at most {MAX_TAGS} tags"
        );
        Ok(())
    }

    /// Reads the settings that `CreateTable` and `UpdateTable` share.
    fn configure(&mut self, params: &mut Params, is_provisioned_by_default: bool) -> Result<()> {
        let mode = params.choice("BillingMode", &["PROVISIONED", "PAY_PER_REQUEST"])?;
        let is_provisioned = mode.map_or(is_provisioned_by_default, |mode| mode == "PROVISIONED");
        self.throughput = throughput(params)?.or(self.throughput.filter(|_| is_provisioned));
        check_billing(is_provisioned, self.throughput)?;
        if let Some(is_protected) = params.optional("DeletionProtectionEnabled")? {
            self.is_deletion_protected = is_protected;
        }
        params.choice("TableClass", &["STANDARD"])?;
        if let Some(mut encryption) = params.object("SSESpecification")? {
            require!(
                encryption.optional("Enabled")? != Some(true),
                "KvStore does not support KMS encryption; remove SSESpecification"
            );
        }
        Ok(())
    }

    fn add_index(&mut self, index: Index) -> Result<()> {
        let name = &index.name;
        require!(
            self.index(name).is_none(),
            "{INVALID} Duplicate index name: {name}"
        );
        if index.is_local {
            require!(
                self.key.sort.is_some() && index.key.sort.is_some(),
                "{INVALID} The local index {name} and its table both need a range key"
            );
            require!(
                index.key.partition == self.key.partition,
                "{INVALID} The local index {name} must have the table's hash key"
            );
        } else {
            check_billing(self.throughput.is_some(), index.throughput)?;
        }
        self.indexes.push(index);
        if self.indexes.iter().filter(|index| !index.is_local).count() > MAX_GLOBAL_INDEXES {
            let message =
                format!("A table can have at most {MAX_GLOBAL_INDEXES} global secondary indexes");
            return Err(Error::new("LimitExceededException", message));
        }
        let projected = self
            .indexes
            .iter()
            .flat_map(|index| &index.non_key_attributes)
            .flatten();
        require!(
            projected.count() <= MAX_PROJECTED_ATTRIBUTES,
            "{INVALID} A table can have at most {MAX_PROJECTED_ATTRIBUTES} NonKeyAttributes"
        );
        Ok(())
    }
}

fn check_billing(is_provisioned: bool, throughput: Option<Throughput>) -> Result<()> {
    require!(
        is_provisioned == throughput.is_some(),
        "{INVALID} A table and its global indexes need ProvisionedThroughput when \
        BillingMode is PROVISIONED, and cannot have it when BillingMode is PAY_PER_REQUEST"
    );
    Ok(())
}

fn throughput(params: &mut Params) -> Result<Option<Throughput>> {
    let Some(mut given) = params.object("ProvisionedThroughput")? else {
        return Ok(None);
    };
    let mut units = |name| given.required(name, |given, name| given.integer(name, 0..=u32::MAX));
    let (read, write) = (units("ReadCapacityUnits")?, units("WriteCapacityUnits")?);
    given.finish()?;
    // Zeros are how `DescribeTable` reports `PAY_PER_REQUEST`, and tools send them back.
    require!(
        (read == 0) == (write == 0),
        "{INVALID} ReadCapacityUnits and WriteCapacityUnits must be at least 1"
    );
    Ok((read > 0).then_some(Throughput { read, write }))
}

fn attribute_types(params: &mut Params) -> Result<AttributeTypes> {
    let mut types = AttributeTypes::new();
    for mut definition in params.objects("AttributeDefinitions", 0..=usize::MAX)? {
        let kind = match definition.required_choice("AttributeType", &["B", "N", "S"])? {
            "B" => ScalarType::B,
            "N" => ScalarType::N,
            _ => ScalarType::S,
        };
        require!(
            types.insert(definition.attribute_name()?, kind).is_none(),
            "{INVALID} AttributeDefinitions names an attribute twice"
        );
        definition.finish()?;
    }
    Ok(types)
}

fn key_schema(params: &mut Params, types: &AttributeTypes) -> Result<KeySchema> {
    let mut elements = Vec::new();
    for mut element in params.objects("KeySchema", 1..=8)? {
        elements.push((
            element.required_choice("KeyType", &["HASH", "RANGE"])?,
            element.attribute_name()?,
        ));
        element.finish()?;
    }
    let attribute = |name: &String| match types.get(name) {
        Some(kind) => Ok(KeyAttribute {
            name: name.clone(),
            kind: *kind,
        }),
        None => {
            reject!("{INVALID} The key attribute {name} is not defined in AttributeDefinitions")
        }
    };
    let (partition, sort) = match elements.as_slice() {
        [("HASH", partition)] => (attribute(partition)?, None),
        [("HASH", partition), ("RANGE", sort)] => (attribute(partition)?, Some(attribute(sort)?)),
        [("HASH", _), ..] => reject!(
            "KvStore does not support multi-attribute keys; use one HASH and at most one RANGE attribute"
        ),
        _ => reject!("Invalid KeySchema: The first KeySchemaElement is not a HASH key type"),
    };
    require!(
        sort.as_ref() != Some(&partition),
        "Invalid KeySchema: The hash key and the range key have the same name"
    );
    Ok(KeySchema {
        id: fastrand::u64(..),
        partition,
        sort,
    })
}

fn index(mut params: Params, types: &AttributeTypes, is_local: bool) -> Result<Index> {
    let name: String = params.required("IndexName", Params::optional)?;
    check_name(&name)?;
    let key = key_schema(&mut params, types)?;
    let mut projection = params.required("Projection", Params::object)?;
    let kind = projection.required_choice("ProjectionType", &["ALL", "INCLUDE", "KEYS_ONLY"])?;
    let names: Vec<String> = projection.optional("NonKeyAttributes")?.unwrap_or_default();
    require!(
        (kind == "INCLUDE") != names.is_empty(),
        "{INVALID} ProjectionType INCLUDE needs NonKeyAttributes, and the other types take none"
    );
    require!(
        names.iter().all(|name| (1..=255).contains(&name.len())),
        "{INVALID} A name in NonKeyAttributes must have 1 to 255 bytes"
    );
    projection.finish()?;
    let throughput = if is_local {
        None
    } else {
        throughput(&mut params)?
    };
    params.finish()?;
    Ok(Index {
        name,
        key,
        is_local,
        non_key_attributes: (kind != "ALL").then_some(names),
        throughput,
        is_backfilling: false,
    })
}
