//! HyperLogLog commands, with Redis's hash function and estimator.

use std::collections::BTreeMap;

use quorate_resp::Request;
use quorate_resp::hyperloglog::{REGISTERS, estimate, position};

use super::call::{Call, get_page, item, pairs};
use super::executor::Executor;
use super::failure::{Result, UNEXPECTED};
use crate::api::DataType;
use crate::replica::{GROUP_REGISTERS, KeyAccess};

type Groups = BTreeMap<u8, [u8; GROUP_REGISTERS]>;

/// `PFADD key [element ...]`
pub fn pfadd(key: &mut dyn KeyAccess, call: &mut Call<'_>) -> Result {
    call.count(raise(key, &mut call.args.from(2).iter().map(position))?.into())
}

/// The internal command `PFRAISE key registers`, with one byte per register.
pub fn pfraise(key: &mut dyn KeyAccess, call: &mut Call<'_>) -> Result {
    raise(key, &mut (0..REGISTERS).zip(call.args[2].iter().copied()))?;
    call.ok()
}

/// `PFCOUNT key [key ...]`
pub fn pfcount(executor: &mut Executor<'_>, call: &mut Call<'_>) -> Result {
    call.count(estimate(&union(executor, call)?) as usize)
}

/// `PFMERGE destination [source ...]`
pub fn pfmerge(executor: &mut Executor<'_>, call: &mut Call<'_>) -> Result {
    let registers = union(executor, call)?;
    executor.invoke(&Request::of([b"pfraise", &call.args[1], &registers]))?;
    call.ok()
}

/// Raises registers to these ranks, and returns whether the key has changed.
fn raise(key: &mut dyn KeyAccess, ranks: &mut dyn Iterator<Item = (usize, u8)>) -> Result<bool> {
    let (mut groups, mut has_changed) = (Groups::new(), false);
    for (index, rank) in ranks.filter(|(_, rank)| *rank > 0) {
        let group = groups
            .entry((index / GROUP_REGISTERS) as u8)
            .or_insert([0; GROUP_REGISTERS]);
        group[index % GROUP_REGISTERS] = rank.max(group[index % GROUP_REGISTERS]);
    }
    // A key needs a row to exist.
    if groups.is_empty()
        && key
            .describe()?
            .is_none_or(|it| it.data_type != DataType::HyperLogLog)
    {
        groups.insert(0, [0; GROUP_REGISTERS]);
    }
    for (number, group) in groups {
        has_changed |= key.collections().raise(number, group)?;
    }
    Ok(has_changed)
}

fn union(executor: &mut Executor<'_>, call: &Call<'_>) -> Result<Vec<u8>> {
    let mut registers = vec![0; REGISTERS];
    for command in call.for_each_key(&get_page(None, usize::MAX)) {
        for (name, group) in pairs(
            item(executor.keyspace.run_all(vec![command])?.pop())?,
            DataType::HyperLogLog,
        )? {
            let first = usize::from(*name.first().ok_or(UNEXPECTED)?) * GROUP_REGISTERS;
            for (register, rank) in registers[first..].iter_mut().zip(group) {
                *register = rank.max(*register);
            }
        }
    }
    Ok(registers)
}
