//! Table tests of conditions, updates and projections.

use serde_json::{Value as Json, json};

use super::fixture::number;
use crate::error::Result;
use crate::expression::Expressions;
use crate::params::Params;
use crate::value::{item_from_json, item_to_json};

pub const CONDITION: &str = "ConditionExpression";
pub const UPDATE: &str = "UpdateExpression";
pub const PROJECTION: &str = "ProjectionExpression";

fn list(numbers: &[u32]) -> Json {
    json!({ "L": Json::from_iter(numbers.iter().map(number)) })
}

/// Evaluates an expression on a fixed item.
pub fn evaluate(kind: &'static str, text: &str) -> Result<Json> {
    let item = item_from_json(json!({
        "n": number(2), "t": { "S": "abc" }, "l": list(&[1, 2, 3]),
        "m": { "M": { "x": number(1), "y": number(2) } }, "ss": { "SS": ["a"] },
    }))?;
    let values = json!({
        ":1": number("1.0"), ":10": number(10), ":a": { "S": "a" }, ":type": { "S": "SS" },
        ":set": { "SS": ["a", "b"] },
    });
    let mut params = Params::new(json!({ kind: text, "ExpressionAttributeValues": values }))?;
    let mut expressions = Expressions::new(&mut params, false)?;
    Ok(match kind {
        UPDATE => item_to_json(expressions.update()?.apply(&item)?),
        PROJECTION => item_to_json(expressions.projection()?.unwrap().apply(&item)),
        _ => expressions
            .condition(kind, "Expected")?
            .unwrap()
            .holds(&item)
            .into(),
    })
}

#[test]
fn conditions() {
    for (text, expected) in [
        ("n < :10 AND m.x = :1", true),
        ("n < :a OR n >= :a", false),
        ("absent <> :1", true),
        ("absent = absent2", false),
        ("n > :1 OR n = :1 AND n = :10", true),
        ("(n > :1 OR n = :1) AND n = :10", false),
        ("NOT n = :1 AND n = :10", false),
        ("size(l) between :1 and l[2]", true),
        ("(n) IN (:1, l[1])", true),
        (
            "contains(ss, :a) AND contains(l, :1) AND contains(t, :a)",
            true,
        ),
        ("begins_with(t, :a) AND attribute_type(ss, :type)", true),
        ("attribute_exists(l[3]) OR attribute_not_exists(m.y)", false),
    ] {
        assert_eq!(evaluate(CONDITION, text), Ok(expected.into()), "{text}");
    }
}

#[test]
fn updates_refer_to_the_old_item() {
    for (text, attribute, expected) in [
        ("SET n = :10, z = n - :10", "z", number(-8)),
        ("SET z = if_not_exists(z, :10) + :1", "z", number(11)),
        ("REMOVE l[0], l[1]", "l", list(&[3])),
        (
            "REMOVE l[0], l[3] SET l[1] = :10, l[9] = :1",
            "l",
            list(&[10, 3, 1]),
        ),
        ("SET l = list_append(l, l)", "l", list(&[1, 2, 3, 1, 2, 3])),
        ("ADD ss :set", "ss", json!({ "SS": ["a", "b"] })),
        ("DELETE ss :set", "ss", Json::Null),
    ] {
        assert_eq!(
            evaluate(UPDATE, text).unwrap()[attribute],
            expected,
            "{text}"
        );
    }
}

#[test]
fn projections_keep_the_structure() {
    let expected = json!({ "l": list(&[1, 3]), "m": { "M": { "y": number(2) } } });
    assert_eq!(
        evaluate(PROJECTION, "l[2], m.y, l[0], t.x, absent"),
        Ok(expected)
    );
}

#[test]
fn errors_name_the_cause() {
    for (kind, text, cause) in [
        (CONDITION, "n = ", "<EOF>"),
        (CONDITION, "n = :other", ":other"),
        (CONDITION, "n BETWEEN :10 AND :1", "upper bound"),
        (CONDITION, &"(".repeat(4000), "nesting levels"),
        (CONDITION, &"NOT ".repeat(1000), "nesting levels"),
        (UPDATE, "SET m = :1 REMOVE m.x", "overlap"),
        (UPDATE, "SET absent.x = :1", "invalid for update"),
        (UPDATE, "ADD t :1", "incorrect data type"),
        (PROJECTION, "m.x, m[0]", "conflict"),
        (PROJECTION, &"a".repeat(4097), "maximum allowed size"),
    ] {
        let error = evaluate(kind, text).expect_err(text);
        assert!(error.message.contains(cause), "{text:.50}: {error}");
    }
}
