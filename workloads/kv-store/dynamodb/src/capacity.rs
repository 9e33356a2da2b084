//! `ConsumedCapacity`: the units that DynamoDB's pricing rules give for a request.

use std::collections::BTreeMap;

use serde_json::{Value as Json, json};

use crate::error::Result;
use crate::params::Params;
use crate::table::{Index, Table};

const READ_UNIT_BYTES: usize = 4096;
const WRITE_UNIT_BYTES: usize = 1024;

/// The units of one request, by table.
#[derive(Clone, Default)]
pub struct Capacity {
    detail: Detail,
    is_transaction: bool,
    tables: BTreeMap<String, Json>,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Detail {
    #[default]
    None,
    Total,
    Indexes,
}

impl Capacity {
    pub fn parse(params: &mut Params) -> Result<Self> {
        let detail = match params
            .optional::<String>("ReturnConsumedCapacity")?
            .as_deref()
        {
            Some("INDEXES") => Detail::Indexes,
            Some("TOTAL") => Detail::Total,
            _ => Detail::None,
        };
        Ok(Self {
            detail,
            ..Self::default()
        })
    }

    /// A transaction costs double, and reports reads and writes separately.
    pub fn for_transaction(self) -> Self {
        Self {
            is_transaction: true,
            ..self
        }
    }

    pub fn is_requested(&self) -> bool {
        self.detail != Detail::None
    }

    pub fn read(
        &mut self,
        table: &Table,
        index: Option<&Index>,
        bytes: usize,
        is_consistent: bool,
    ) {
        let units = bytes.div_ceil(READ_UNIT_BYTES).max(1) as f64;
        self.add(
            table,
            index,
            "ReadCapacityUnits",
            if is_consistent { units } else { units / 2.0 },
        );
    }

    pub fn write(&mut self, table: &Table, index: Option<&Index>, bytes: usize) {
        self.add(
            table,
            index,
            "WriteCapacityUnits",
            bytes.div_ceil(WRITE_UNIT_BYTES).max(1) as f64,
        );
    }

    fn add(&mut self, table: &Table, index: Option<&Index>, kind: &str, units: f64) {
        if !self.is_requested() {
            return;
        }
        let units = if self.is_transaction && index.is_none() {
            units * 2.0
        } else {
            units
        };
        let add_to = |total: &mut Json| {
            for name in std::iter::once("CapacityUnits").chain(self.is_transaction.then_some(kind))
            {
                total[name] = (total[name].as_f64().unwrap_or(0.0) + units).into();
            }
        };
        let total = self
            .tables
            .entry(table.name.clone())
            .or_insert_with(|| json!({ "TableName": table.name }));
        add_to(total);
        if self.detail == Detail::Indexes {
            add_to(match index {
                Some(index) => &mut total[index.list_name()][&index.name],
                None => &mut total["Table"],
            });
        }
    }

    /// Completes the response of an operation on one table.
    pub fn report(mut self, mut response: Json) -> Json {
        if let Some((_, total)) = self.tables.pop_first() {
            response["ConsumedCapacity"] = total;
        }
        response
    }

    /// Completes the response of a batch or a transaction.
    pub fn report_all(self, mut response: Json) -> Json {
        if self.is_requested() {
            response["ConsumedCapacity"] = self.tables.into_values().collect();
        }
        response
    }
}
