//! Turns a random choice into an operation on a replica, and into its description for the specification.

use super::harness::*;
use super::specification::Action;
use crate::api::{Context, DataType, Operation, Outcome, Value};

/// An operation of a type for `members[at]`. `unique` is different for each operation of a history.
pub fn choose(
    members: &mut [Member],
    unique: u64,
    at: usize,
    target: &str,
    data_type: DataType,
    choice: u8,
) -> (Operation, Action) {
    let number = i64::from(choice) - 8;
    // Unique, and in an order that differs from that of the history.
    let timestamp = (unique + u64::from(choice % 8)) * 1000 + unique;
    let name = ["x", "y", "z"][usize::from(choice % 3)].to_owned();
    // A client may read its context on any replica.
    let source = usize::from(choice) % members.len();
    let mut read = |at: usize, data_type| match members[at]
        .try_run(target, get(data_type))
        .ok()?
        .outcomes
        .remove(0)
    {
        Outcome::Value(item) => item,
        other => panic!("{other:?}"),
    };
    match data_type {
        DataType::GCounter => (
            increment_as(data_type, choice.into()),
            Action::Increment(data_type, choice.into()),
        ),
        DataType::PnCounter => (
            increment_as(data_type, number),
            Action::Increment(data_type, number),
        ),
        DataType::LwwRegister => {
            let value = if choice < 6 {
                format!("text{unique}")
            } else {
                (unique * 100).to_string()
            };
            (
                set_as(data_type, &value, Some(timestamp)),
                Action::WriteLww { value, timestamp },
            )
        }
        DataType::JsonRegister => {
            let value = if choice < 6 {
                "null".to_owned()
            } else {
                unique.to_string()
            };
            let operation = set_as(
                data_type,
                &format!("{{\"{name}\":{value}}}"),
                Some(timestamp),
            );
            (
                operation,
                Action::WriteField {
                    name,
                    value,
                    timestamp,
                },
            )
        }
        DataType::MaxRegister | DataType::MinRegister => {
            let read = read(at, Some(data_type)).map(|item| show(&item.value).parse().unwrap());
            (
                set_as(data_type, &number.to_string(), None),
                Action::WriteExtreme {
                    data_type,
                    value: number,
                    read,
                },
            )
        }
        DataType::MvRegister => {
            let item = read(source, Some(data_type)).filter(|_| choice >= 6);
            let (replaces, context) = match item.map(|item| item.value) {
                Some(Value::Siblings(values, context)) => {
                    (values.iter().map(text).collect(), context)
                }
                _ => (Vec::new(), Context::default()),
            };
            let value = unique.to_string();
            (
                set_sibling(&value, context),
                Action::WriteSibling { value, replaces },
            )
        }
        DataType::OrMap | DataType::SortedSet | DataType::HyperLogLog | DataType::List => {
            (Operation::Delete, Action::Delete)
        }
        _ if choice >= 9 => (add_as(data_type, &name), Action::Add(data_type, name)),
        _ => {
            let found = read(at, None).map_or(data_type, |item| item.description.data_type);
            (remove(&name), Action::Remove(found, name))
        }
    }
}
