//! The parameters that define a table, and their validation.

use std::collections::BTreeMap;
use std::time::Duration;

use super::key_definition::{attribute_definitions, key_schema, names};
use super::{Index, KeyAttribute, KeySchema, Scaling, Settings, Table, Throughput, Ttl};
use crate::config::Config;
use crate::error::{Error, INVALID, Result, reject, require};
use crate::params::Params;
use crate::stream::specification;

const MAX_GLOBAL_INDEXES: usize = 20;
const MAX_LOCAL_INDEXES: usize = 5;
const MAX_PROJECTED_ATTRIBUTES: usize = 100;
const MAX_TAGS: usize = 50;

impl Table {
    /// Reads a `CreateTable` request.
    pub fn create(mut params: Params, now_ms: u64, config: Config) -> Result<Self> {
        let name = params.table_name()?;
        let types = attribute_definitions(&mut params)?;
        let mut table = Self {
            name,
            key: key_schema(&mut params, &types, false)?,
            indexes: Vec::new(),
            created_at_ms: now_ms,
            throughput: None,
            settings: Settings::default(),
            is_deletion_protected: false,
            ttl: Ttl::Disabled,
            stream: specification::create(&mut params, now_ms)?,
            tags: BTreeMap::new(),
            statistics: BTreeMap::new(),
            counted_at_ms: now_ms,
            read_at: Duration::ZERO,
        };
        table.configure(&mut params, true)?;
        table.settings.update(&mut params, config)?;
        for (list, is_local, limit) in [
            ("LocalSecondaryIndexes", true, MAX_LOCAL_INDEXES),
            ("GlobalSecondaryIndexes", false, MAX_GLOBAL_INDEXES),
        ] {
            let is_given = params.has(list);
            let definitions = params.objects(list)?;
            require!(
                !is_given || !definitions.is_empty(),
                "{INVALID} List of {list} is empty"
            );
            require!(
                definitions.len() <= limit,
                "{INVALID} Number of {list} exceeds per-table limit of {limit}"
            );
            for definition in definitions {
                table.add_index(index(definition, &types, is_local)?)?;
            }
        }
        let is_used =
            |attribute: &&KeyAttribute| table.schemas().any(|key| key.contains(&attribute.name));
        if types.iter().filter(is_used).count() < types.len() {
            require!(
                table.indexes.is_empty(),
                "{INVALID} Some AttributeDefinitions are not used. \
                 AttributeDefinitions: [{}], keys used: [{}]",
                names(&types),
                names(types.iter().filter(is_used))
            );
            reject!(
                "{INVALID} Number of attributes in KeySchema does not exactly match \
                 number of attributes defined in AttributeDefinitions"
            );
        }
        table.add_tags(&mut params)?;
        params.finish()?;
        Ok(table)
    }

    /// Applies an `UpdateTable` request, whose `TableName` has been read.
    pub fn update(&mut self, mut params: Params, now_ms: u64, config: Config) -> Result<()> {
        let types = attribute_definitions(&mut params)?;
        require!(
            !params.names().is_empty(),
            "At least one of ProvisionedThroughput, BillingMode, UpdateStreamEnabled, \
             GlobalSecondaryIndexUpdates or SSESpecification or ReplicaUpdates is required"
        );
        if config.is_strict {
            self.check_throughput_changes(params.clone())?;
        }
        for KeyAttribute { name, kind } in self.schemas().flat_map(KeySchema::attributes) {
            require!(
                types
                    .iter()
                    .all(|given| given.name != *name || given.kind == *kind),
                "{INVALID} The type of the key attribute {name} cannot change"
            );
        }
        self.configure(&mut params, self.throughput.is_some())?;
        specification::update(&mut self.stream, &self.name, &mut params, now_ms)?;
        self.settings.update(&mut params, config)?;
        for change in params.objects("GlobalSecondaryIndexUpdates")? {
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
                let index = &mut self.indexes[position];
                index.throughput =
                    Throughput::parse(&mut change)?.or(self.throughput.and(index.throughput));
                index.scaling.update(&mut change)?;
                check_index_billing(self.throughput.is_some(), index)?;
            }
            change.finish()?;
        }
        params.finish()
    }

    /// Refuses a request for nothing but the current throughput.
    fn check_throughput_changes(&self, mut params: Params) -> Result<()> {
        if let Some(requested @ Throughput { read, write }) = Throughput::parse(&mut params)?
            && !params.equals("BillingMode", "PAY_PER_REQUEST")?
            && params.names().is_empty()
            && self.throughput == Some(requested)
        {
            reject!(
                "The provisioned throughput for the table will not change. The requested value \
                 equals the current value. Current ReadCapacityUnits provisioned for the table: \
                 {read}. Requested ReadCapacityUnits: {read}. Current WriteCapacityUnits \
                 provisioned for the table: {write}. Requested WriteCapacityUnits: {write}."
            );
        }
        Ok(())
    }

    pub fn add_tags(&mut self, params: &mut Params) -> Result<()> {
        for mut tag in params.objects("Tags")? {
            self.tags.insert(tag.text("Key")?, tag.text("Value")?);
            tag.finish()?;
        }
        require!(
            self.tags.len() <= MAX_TAGS,
            "{INVALID} A table can have at most {MAX_TAGS} tags"
        );
        Ok(())
    }

    /// Reads the settings that `CreateTable` and `UpdateTable` share.
    fn configure(&mut self, params: &mut Params, is_provisioned_by_default: bool) -> Result<()> {
        let mode: Option<String> = params.optional("BillingMode")?;
        let is_provisioned = mode.map_or(is_provisioned_by_default, |mode| mode == "PROVISIONED");
        self.throughput = Throughput::parse(params)?.or(self.throughput.filter(|_| is_provisioned));
        require!(
            !is_provisioned || self.throughput.is_some(),
            "{INVALID} ReadCapacityUnits and WriteCapacityUnits must both be specified \
             when BillingMode is PROVISIONED"
        );
        require!(
            is_provisioned || self.throughput.is_none(),
            "{INVALID} Neither ReadCapacityUnits nor WriteCapacityUnits can be specified \
             when BillingMode is PAY_PER_REQUEST"
        );
        if let Some(is_protected) = params.optional("DeletionProtectionEnabled")? {
            self.is_deletion_protected = is_protected;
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
                self.key.sort.is_some(),
                "{INVALID} Table KeySchema does not have a range key, \
                 which is required when specifying a LocalSecondaryIndex"
            );
            require!(
                index.key.sort.is_some(),
                "{INVALID} Index KeySchema does not have a range key for index: {name}"
            );
            require!(
                index.key.partition == self.key.partition,
                "{INVALID} Index KeySchema does not have the same leading hash key as table \
                 KeySchema for index: {name}. index hash key: {}, table hash key: {}",
                index.key.partition.name,
                self.key.partition.name
            );
        } else {
            check_index_billing(self.throughput.is_some(), &index)?;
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

fn check_index_billing(
    is_provisioned: bool,
    Index {
        name, throughput, ..
    }: &Index,
) -> Result<()> {
    match (is_provisioned, throughput) {
        (true, None) => {
            reject!("{INVALID} ProvisionedThroughput must be specified for index: {name}")
        }
        (false, Some(_)) => reject!(
            "{INVALID} ProvisionedThroughput should not be specified for index: {name} \
             when BillingMode is PAY_PER_REQUEST"
        ),
        _ => Ok(()),
    }
}

fn index(mut params: Params, types: &[KeyAttribute], is_local: bool) -> Result<Index> {
    let name = params.text("IndexName")?;
    let key = key_schema(&mut params, types, !is_local)?;
    let mut projection = params.required("Projection", Params::object)?;
    let Some(kind) = projection.optional::<String>("ProjectionType")? else {
        reject!("{INVALID} Unknown ProjectionType: null");
    };
    let names: Vec<String> = projection.optional("NonKeyAttributes")?.unwrap_or_default();
    require!(
        (kind == "INCLUDE") != names.is_empty(),
        "{INVALID} ProjectionType is {kind}, but NonKeyAttributes is {}specified",
        if names.is_empty() { "not " } else { "" }
    );
    projection.finish()?;
    let mut index = Index {
        name,
        key,
        is_local,
        non_key_attributes: (kind != "ALL").then_some(names),
        throughput: None,
        scaling: Scaling::default(),
        is_backfilling: false,
    };
    if !is_local {
        index.throughput = Throughput::parse(&mut params)?;
        index.scaling.update(&mut params)?;
    }
    params.finish()?;
    Ok(index)
}
