//! Key conditions, and the keys in the store that satisfy them.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;

use super::key_schema::{KeyAttribute, KeySchema};
use crate::error::{Error, INVALID, Result, reject, require};
use crate::expression::{Condition, Operand, Operator};
use crate::layout;
use crate::value::Value;

const INVALID_OPERATOR: &str = "Invalid operator used in KeyConditionExpression:";
const NOT_SUPPORTED: &str = "Query key condition not supported";

/// A comparison between a top-level attribute and values.
#[derive(Clone)]
pub struct KeyTest {
    pub attribute: String,
    pub operator: Operator,
    pub values: Vec<Arc<Value>>,
}

/// A conjunction of comparisons, each of another attribute.
pub struct KeyCondition(pub Vec<KeyTest>);

impl KeyCondition {
    pub fn new(condition: Condition) -> Result<Self> {
        let (mut tests, mut pending) = (Vec::<KeyTest>::new(), vec![condition]);
        while let Some(condition) = pending.pop() {
            match condition {
                Condition::And(parts) => pending.extend(parts),
                Condition::Or(_) => reject!("{INVALID_OPERATOR} OR"),
                Condition::Not(_) => {
                    reject!("{INVALID_OPERATOR} NOT")
                }
                Condition::Test(operator, operands) => {
                    let test = KeyTest::new(operator, operands)?;
                    require!(
                        tests.iter().all(|other| other.attribute != test.attribute),
                        "KeyConditionExpressions must only contain one condition per key"
                    );
                    require!(tests.len() < 8, "{NOT_SUPPORTED}");
                    tests.push(test);
                }
            }
        }
        Ok(Self(tests))
    }

    fn test_of(&self, KeyAttribute { name, .. }: &KeyAttribute) -> Result<&KeyTest> {
        let test = self.0.iter().find(|test| test.attribute == *name);
        test.ok_or_else(|| {
            Error::validation(format!("Query condition missed key schema element: {name}"))
        })
    }

    /// The keys that satisfy the condition. It must test the partition key and a prefix of the sort
    /// key's attributes. Only the last of those may have another operator than `=`.
    pub fn range(&self, schema: &KeySchema) -> Result<Range<Bytes>> {
        require!(
            self.0.len() <= 2 || schema.is_multi_attribute(),
            "Conditions can be of length 1 or 2 only"
        );
        if schema.is_multi_attribute() {
            // So that no bound of the range exceeds the store's limit on keys.
            let values = self
                .0
                .iter()
                .map(|test| (test.attribute.clone(), Value::clone(&test.values[0])));
            schema.check_total_sizes(&values.collect())?;
        }
        let equal_to = |attribute: &KeyAttribute| {
            let test = self.test_of(attribute)?;
            require!(test.operator == Operator::Eq, "{NOT_SUPPORTED}");
            checked(schema, attribute, &test.values[0])
        };
        let mut prefix = schema.partition_prefix(equal_to)?;
        require!(
            self.0.len() <= schema.attributes().count(),
            "{NOT_SUPPORTED}"
        );
        let count = self.0.len() - schema.partition_attributes().count();
        let tested: Vec<_> = schema.sort_attributes().take(count).collect();
        let Some((last, leading)) = tested.split_last() else {
            return Ok(layout::with_prefix(&prefix));
        };
        for attribute in leading {
            layout::push_sort_key(&mut prefix, equal_to(attribute)?);
        }
        let test = self.test_of(last)?;
        let matching = |value: &Value| -> Result<Range<Bytes>> {
            let mut key = prefix.clone();
            let bytes = checked(schema, last, value)?;
            if test.operator == Operator::BeginsWith {
                layout::push_sort_prefix(&mut key, bytes);
            } else {
                layout::push_sort_key(&mut key, bytes);
            }
            Ok(layout::with_prefix(&key))
        };
        let all = layout::with_prefix(&prefix);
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

impl KeyTest {
    pub fn new(mut operator: Operator, mut operands: Vec<Operand>) -> Result<Self> {
        let mirrored = match operator {
            Operator::Eq => Some(Operator::Eq),
            Operator::Lt => Some(Operator::Gt),
            Operator::Le => Some(Operator::Ge),
            Operator::Gt => Some(Operator::Lt),
            Operator::Ge => Some(Operator::Le),
            Operator::Between | Operator::BeginsWith => None,
            Operator::Ne => reject!("{INVALID_OPERATOR} <>"),
            Operator::In => reject!("{INVALID_OPERATOR} IN"),
            Operator::Exists => reject!("{INVALID_OPERATOR} attribute_exists"),
            Operator::NotExists => reject!("{INVALID_OPERATOR} attribute_not_exists"),
            Operator::HasType => reject!("{INVALID_OPERATOR} attribute_type"),
            Operator::Contains => reject!("{INVALID_OPERATOR} contains"),
        };
        if let (Some(mirrored), Operand::Value(_)) = (mirrored, &operands[0]) {
            operator = mirrored;
            operands.reverse();
        }
        let attribute = match operands.remove(0) {
            Operand::Path(path) if path.steps.is_empty() => path.attribute,
            Operand::Path(_) => {
                reject!("KeyConditionExpressions cannot have conditions on nested attributes")
            }
            Operand::Size(_) => reject!("KeyConditionExpressions cannot contain nested operations"),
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

fn checked<'a>(schema: &KeySchema, attribute: &KeyAttribute, value: &'a Value) -> Result<&'a [u8]> {
    require!(
        attribute.accepts(value),
        "{INVALID} Condition parameter type does not match schema type"
    );
    schema.check(attribute, value)
}
