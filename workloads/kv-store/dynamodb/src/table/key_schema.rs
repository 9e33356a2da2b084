//! The key of a table or an index, and the keys in the store that it yields.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::error::{INVALID, Result, reject, require};
use crate::expression::{Condition, Operand, Operator};
use crate::layout::{self, SpaceId};
use crate::value::{Item, ScalarType, Value};

const MAX_PARTITION_KEY_BYTES: usize = 2048;
const MAX_SORT_KEY_BYTES: usize = 1024;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyAttribute {
    pub name: String,
    pub kind: ScalarType,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeySchema {
    pub id: SpaceId,
    pub partition: KeyAttribute,
    pub sort: Option<KeyAttribute>,
}

/// One comparison of a key condition.
struct KeyTest {
    attribute: String,
    operator: Operator,
    values: Vec<Arc<Value>>,
}

/// A conjunction of comparisons between top-level attributes and values.
pub struct KeyCondition(Vec<KeyTest>);

impl KeySchema {
    pub fn attributes(&self) -> impl Iterator<Item = &KeyAttribute> {
        std::iter::once(&self.partition).chain(&self.sort)
    }

    pub fn contains(&self, name: &str) -> bool {
        self.attributes().any(|attribute| attribute.name == name)
    }

    /// Checks the type and size of a key attribute's value, and returns its sortable bytes.
    pub fn check<'a>(&self, attribute: &KeyAttribute, value: &'a Value) -> Result<&'a [u8]> {
        let KeyAttribute { name, kind } = attribute;
        let Some((_, bytes)) = value.scalar().filter(|(actual, _)| actual == kind) else {
            reject!(
                "{INVALID} Type mismatch for key {name} expected: {kind:?} actual: {}",
                value.type_name()
            );
        };
        let noun = if *kind == ScalarType::B {
            "binary"
        } else {
            "string"
        };
        require!(
            !bytes.is_empty(),
            "One or more parameter values are not valid. The AttributeValue for a key attribute \
            cannot contain an empty {noun} value. Key: {name}"
        );
        if *attribute == self.partition {
            // The missing space is DynamoDB's.
            require!(
                bytes.len() <= MAX_PARTITION_KEY_BYTES,
                "{INVALID} Size of hashkey has exceeded the maximum size limit \
                of{MAX_PARTITION_KEY_BYTES} bytes"
            );
        } else {
            require!(
                bytes.len() <= MAX_SORT_KEY_BYTES,
                "{INVALID} Aggregated size of all range keys has exceeded the size limit \
                of {MAX_SORT_KEY_BYTES} bytes"
            );
        }
        Ok(bytes)
    }

    pub fn bytes_of<'a>(&self, attribute: &KeyAttribute, item: &'a Item) -> Result<&'a [u8]> {
        match item.get(&attribute.name) {
            Some(value) => self.check(attribute, value),
            None => reject!("{INVALID} Missing the key {} in the item", attribute.name),
        }
    }

    pub fn encode(&self, item: &Item) -> Result<Vec<u8>> {
        let mut key = layout::partition(self.id, self.bytes_of(&self.partition, item)?);
        if let Some(sort) = &self.sort {
            layout::push_sort_key(&mut key, self.bytes_of(sort, item)?);
        }
        Ok(key)
    }

    /// The keys that satisfy a key condition.
    pub fn range(&self, KeyCondition(tests): &KeyCondition) -> Result<Range<Bytes>> {
        let test_of = |attribute: &KeyAttribute| match tests
            .iter()
            .find(|test| test.attribute == attribute.name)
        {
            Some(test) => Ok(test),
            None => reject!(
                "Query condition missed key schema element: {}",
                attribute.name
            ),
        };
        let test = test_of(&self.partition)?;
        require!(
            test.operator == Operator::Eq && tests.len() <= self.attributes().count(),
            "Query key condition not supported"
        );
        let prefix = layout::partition(self.id, self.check(&self.partition, &test.values[0])?);
        let all = layout::with_prefix(&prefix);
        let Some(sort) = self.sort.as_ref().filter(|_| tests.len() == 2) else {
            return Ok(all);
        };
        let test = test_of(sort)?;
        let matching = |value: &Value| -> Result<Range<Bytes>> {
            let (mut key, bytes) = (prefix.clone(), self.check(sort, value)?);
            if test.operator == Operator::BeginsWith {
                layout::push_sort_prefix(&mut key, bytes);
            } else {
                layout::push_sort_key(&mut key, bytes);
            }
            Ok(layout::with_prefix(&key))
        };
        let first = matching(&test.values[0])?;
        Ok(match test.operator {
            Operator::Eq | Operator::BeginsWith => first,
            Operator::Lt => all.start..first.start,
            Operator::Le => all.start..first.end,
            Operator::Gt => first.end..all.end,
            Operator::Ge => first.start..all.end,
            Operator::Between => first.start..matching(&test.values[1])?.end,
            _ => unreachable!("KeyTest::new refuses other operators"),
        })
    }
}

impl KeyCondition {
    pub fn new(condition: Condition) -> Result<Self> {
        let (mut tests, mut pending) = (Vec::<KeyTest>::new(), vec![condition]);
        while let Some(condition) = pending.pop() {
            match condition {
                Condition::And(parts) => pending.extend(parts),
                Condition::Or(_) => reject!("Invalid operator used in KeyConditionExpression: OR"),
                Condition::Not(_) => {
                    reject!("Invalid operator used in KeyConditionExpression: NOT")
                }
                Condition::Test(operator, operands) => {
                    let test = KeyTest::new(operator, operands)?;
                    require!(
                        tests.iter().all(|other| other.attribute != test.attribute),
                        "KeyConditionExpressions must only contain one condition per key"
                    );
                    require!(tests.len() < 2, "Conditions can be of length 1 or 2 only");
                    tests.push(test);
                }
            }
        }
        Ok(Self(tests))
    }
}

impl KeyTest {
    fn new(mut operator: Operator, mut operands: Vec<Operand>) -> Result<Self> {
        let mirrored = match operator {
            Operator::Eq => Some(Operator::Eq),
            Operator::Lt => Some(Operator::Gt),
            Operator::Le => Some(Operator::Ge),
            Operator::Gt => Some(Operator::Lt),
            Operator::Ge => Some(Operator::Le),
            Operator::Between | Operator::BeginsWith => None,
            _ => reject!(
                "Invalid operator used in KeyConditionExpression: use =, <, <=, >, >=, BETWEEN or begins_with"
            ),
        };
        if let (Some(mirrored), Operand::Value(_)) = (mirrored, &operands[0]) {
            operator = mirrored;
            operands.reverse();
        }
        let attribute = match operands.remove(0) {
            Operand::Path(path) if path.steps.is_empty() => path.attribute,
            _ => reject!("Invalid condition in KeyConditionExpression: No key attribute specified"),
        };
        let values = operands.into_iter().map(|operand| match operand {
            Operand::Value(value) => Ok(value),
            _ => reject!("Invalid condition in KeyConditionExpression: Multiple attribute names used in one condition"),
        });
        Ok(Self {
            attribute,
            operator,
            values: values.collect::<Result<_>>()?,
        })
    }
}
