//! The API's operations. Each validates its whole request before it writes.

pub mod disabled;
pub mod get;
mod item_collections;
mod page;
pub mod query;
mod select;
pub mod statements;
pub mod stream_admin;
pub mod streams;
pub mod tables;
pub mod tags;
pub mod write;

use std::collections::BTreeSet;

use bytes::Bytes;
use quorate_kv_store_core::api::ReadLevel;

use crate::error::{Error, Result, require};
use crate::params::Params;

const DUPLICATE_IN_BATCH: &str = "Provided list of item keys contains duplicates";
const DUPLICATE_IN_TRANSACTION: &str =
    "Transaction request cannot include multiple operations on one item";

fn read_level(params: &mut Params) -> Result<ReadLevel> {
    let is_consistent = params.optional("ConsistentRead")? == Some(true);
    Ok(if is_consistent {
        ReadLevel::Strong
    } else {
        ReadLevel::Leader
    })
}

fn check_distinct<'a>(mut keys: impl Iterator<Item = &'a Bytes>, message: &str) -> Result<()> {
    let mut seen = BTreeSet::new();
    require!(keys.all(|key| seen.insert(key)), "{message}");
    Ok(())
}

/// The parts of a transaction, if all of them are valid.
fn all_or_cancel<T>(parts: Vec<Result<T>>) -> Result<Vec<T>> {
    if parts.iter().any(Result::is_err) {
        return Err(Error::canceled(parts.into_iter().map(Result::err)));
    }
    parts.into_iter().collect()
}
