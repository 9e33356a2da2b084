//! The keys that a `WHERE` clause can match.
//!
//! The result may be too wide, but never too narrow: the whole clause is evaluated on each item.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;

use crate::error::{Result, require};
use crate::expression::{Condition, Operator};
use crate::layout;
use crate::table::{KeyAttribute, KeyCondition, KeySchema, KeyTest};
use crate::value::{Item, Value};

/// Limits the product of alternatives, which can grow exponentially.
const MAX_PRODUCT: usize = 256;

type Conjunction = Vec<KeyTest>;

/// The condition's tests of key attributes, in disjunctive normal form. Other tests count as true.
fn alternatives(condition: &Condition, schema: &KeySchema) -> Vec<Conjunction> {
    let single = |operator, operands| {
        let test = KeyTest::new(operator, operands).ok();
        Vec::from_iter(test.filter(|test| schema.contains(&test.attribute)))
    };
    let all: Vec<Conjunction> = match condition {
        Condition::Test(Operator::In, operands) => operands[1..]
            .iter()
            .map(|value| single(Operator::Eq, vec![operands[0].clone(), value.clone()]))
            .collect(),
        Condition::Test(operator, operands) => vec![single(*operator, operands.clone())],
        Condition::Not(_) => vec![Vec::new()],
        Condition::Or(parts) => parts
            .iter()
            .flat_map(|part| alternatives(part, schema))
            .collect(),
        Condition::And(parts) => {
            let mut factors: Vec<_> = parts
                .iter()
                .map(|part| alternatives(part, schema))
                .collect();
            // If a factor must be left out, it should not be the one that avoids a scan.
            factors.sort_by_key(|factor| {
                factor
                    .iter()
                    .any(|tests| equality(tests, &schema.partition).is_none())
            });
            factors.into_iter().fold(vec![Vec::new()], product)
        }
    };
    if all.iter().any(Vec::is_empty) {
        vec![Vec::new()]
    } else {
        all
    }
}

fn product(left: Vec<Conjunction>, right: Vec<Conjunction>) -> Vec<Conjunction> {
    if left.len() * right.len() > MAX_PRODUCT {
        return left;
    }
    let mut all = Vec::new();
    for tests in &left {
        all.extend(right.iter().map(|more| [tests.as_slice(), more].concat()));
    }
    all
}

fn equality<'a>(tests: &'a [KeyTest], attribute: &KeyAttribute) -> Option<&'a KeyTest> {
    tests
        .iter()
        .find(|test| test.attribute == attribute.name && test.operator == Operator::Eq)
}

/// The key of the only item that the condition can match.
pub fn item_key(condition: Option<&Condition>, schema: &KeySchema) -> Option<Item> {
    let [tests] = <[_; 1]>::try_from(alternatives(condition?, schema)).ok()?;
    let member = |attribute: &KeyAttribute| {
        Some((
            attribute.name.clone(),
            Value::clone(&equality(&tests, attribute)?.values[0]),
        ))
    };
    schema.attributes().map(member).collect()
}

/// The range of a conjunction that fixes the partition.
fn range(tests: &[KeyTest], schema: &KeySchema) -> Result<Range<Bytes>> {
    let fixed: Vec<_> = schema
        .attributes()
        .map_while(|attribute| equality(tests, attribute).cloned())
        .collect();
    let mut range = KeyCondition(fixed.clone()).range(schema)?;
    if let Some(next) = schema.attributes().nth(fixed.len()) {
        for test in tests.iter().filter(|test| test.attribute == next.name) {
            let condition = KeyCondition(fixed.iter().chain([test]).cloned().collect());
            let Range { start, end } = condition.range(schema)?;
            range = range.start.max(start)..range.end.min(end);
        }
    }
    Ok(range)
}

/// Sorts ranges, and joins those that overlap.
fn union(mut ranges: Vec<Range<Bytes>>) -> Vec<Range<Bytes>> {
    ranges.retain(|range| !range.is_empty());
    ranges.sort_by(|one, two| one.start.cmp(&two.start));
    ranges.dedup_by(|next, kept| {
        let overlaps = next.start <= kept.end;
        if overlaps && next.end > kept.end {
            kept.end = next.end.clone();
        }
        overlaps
    });
    ranges
}

/// Takes a prefix of these attributes off `order`, and returns whether it descends.
fn descends<'a>(
    order: &mut &[(String, bool)],
    attributes: impl Iterator<Item = &'a KeyAttribute>,
) -> bool {
    let is_descending = order
        .first()
        .is_some_and(|(_, is_descending)| *is_descending);
    let listed = order
        .iter()
        .zip(attributes)
        .take_while(|((name, direction), attribute)| {
            *name == attribute.name && *direction == is_descending
        })
        .count();
    *order = &order[listed..];
    listed > 0 && is_descending
}

/// The disjoint ranges that a `SELECT` reads, in order, and whether it reads each backwards.
pub fn ranges(
    condition: Option<&Condition>,
    schema: &KeySchema,
    order: &[(String, bool)],
) -> Result<(Vec<Range<Bytes>>, bool)> {
    let mut partitions = BTreeMap::<Vec<Arc<Value>>, Vec<_>>::new();
    for tests in condition.map_or(vec![Vec::new()], |condition| {
        alternatives(condition, schema)
    }) {
        let value = |attribute| Some(Arc::clone(&equality(&tests, attribute)?.values[0]));
        let Some(partition) = schema.partition_attributes().map(value).collect() else {
            require!(
                order.is_empty(),
                "Must have at least one non-optional hash key condition in WHERE clause \
                 when using ORDER BY clause."
            );
            return Ok((vec![layout::segment(schema.id, 0, 1)], false));
        };
        partitions
            .entry(partition)
            .or_default()
            .push(range(&tests, schema)?);
    }
    let mut rest = order;
    let partitions_descend = descends(&mut rest, schema.partition_attributes());
    let orders_partitions = order.len() - rest.len() == schema.partition_attributes().count();
    require!(
        partitions.len() == 1 || rest.is_empty() || orders_partitions,
        "Must have hash key in ORDER BY clause when more than one hash key condition \
         specified in WHERE clause."
    );
    let reverse = descends(&mut rest, schema.sort_attributes());
    require!(
        rest.is_empty(),
        "ORDER BY takes only key attributes, in the order of the key"
    );
    let mut partitions: Vec<_> = partitions.into_values().map(union).collect();
    if partitions_descend {
        partitions.reverse();
    }
    if reverse {
        partitions.iter_mut().for_each(|ranges| ranges.reverse());
    }
    Ok((partitions.concat(), reverse))
}
