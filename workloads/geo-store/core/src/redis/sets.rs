//! Set commands. A new set is an OR-set, in which an add wins over a concurrent remove.

use bytes::Bytes;

use super::call::{Call, members, step};
use super::failure::{Result, UNEXPECTED, too_large};
use super::keys::type_name;
use crate::api::{DataType, Operation, Outcome};
use crate::replica::KeyAccess;

/// `SADD key member [member ...]` and `SREM key member [member ...]`
pub fn update(key: &mut dyn KeyAccess, call: &mut Call<'_>) -> Result {
    let elements = elements(call);
    let operation = if call.name == "sadd" {
        Operation::Add {
            data_type: None,
            elements,
        }
    } else {
        Operation::Remove(elements)
    };
    call.count(key.count(operation)?)
}

/// `SCARD key`
pub fn scard(key: &mut dyn KeyAccess, call: &mut Call<'_>) -> Result {
    let found = key
        .describe()?
        .map(|it| it.data_type)
        .filter(|it| type_name(*it) == "set");
    call.count(key.count(Operation::Count(found.unwrap_or(DataType::OrSet)))?)
}

/// `SMEMBERS key`
pub fn smembers(key: &mut dyn KeyAccess, call: &mut Call<'_>) -> Result {
    let page = key.page(None, usize::MAX)?;
    if page.as_ref().is_some_and(|it| it.next.is_some()) {
        return Err(too_large("SSCAN"));
    }
    let members = members(page)?;
    call.reply.set(members.len());
    members.iter().for_each(|member| call.reply.bulk(member));
    Ok(())
}

/// `SISMEMBER key member` and `SMISMEMBER key member [member ...]`
pub fn contains(key: &mut dyn KeyAccess, call: &mut Call<'_>) -> Result {
    let Some(Outcome::Flags(flags)) = key
        .steps(&[step(Operation::Contains(elements(call)))])?
        .pop()
    else {
        return Err(UNEXPECTED.into());
    };
    if call.name == "smismember" {
        call.reply.array(flags.len());
    }
    flags.into_iter().try_for_each(|it| call.count(it.into()))
}

fn elements(call: &Call<'_>) -> Vec<Bytes> {
    call.args
        .from(2)
        .iter()
        .map(Bytes::copy_from_slice)
        .collect()
}
