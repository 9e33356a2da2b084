//! Which requests a range refuses while the disk is below its reserve.

use super::request::{Op, Prepare, Request};
use crate::api::{ABSENT, Operation};
use crate::keys::{Class, dynamodb};

impl Request {
    /// Whether the request adds data, as opposed to removing it or finishing accepted work.
    pub fn needs_space(&self) -> bool {
        self.op.as_ref().is_some_and(|op| match op {
            Op::Write(batch) | Op::Prepare(Prepare { batch, .. }) => {
                batch.operations.iter().any(adds_data)
            }
            // Splits and merges copy rows.
            Op::Split(_) | Op::Freeze(_) => true,
            Op::Restore(batch) => !batch.entries.is_empty(),
            // Strong reads wait for frozen ranges, pending writes and intents.
            Op::Seal(_)
            | Op::Merge(_)
            | Op::Fold(_)
            | Op::Decide(_)
            | Op::Resolve(_)
            | Op::Forget(_)
            | Op::Expire(_)
            | Op::Purge(_)
            | Op::BeginBackup(_)
            | Op::EndBackup(_)
            | Op::Fence(_)
            | Op::Get(_)
            | Op::Scan(_)
            | Op::Latch(_)
            | Op::Unlatch(_)
            | Op::Status(_)
            | Op::Export(_)
            | Op::Measure(_) => false,
        })
    }
}

fn adds_data(operation: &Operation) -> bool {
    const DYNAMODB: u8 = Class::DynamoDb as u8;
    let is_put = operation
        .mutation
        .as_ref()
        .is_some_and(|it| it.value.is_some());
    // Deleting a table or an index replaces the definition and saves a job. A transaction of
    // deletes saves its token. A delete appends to its table's stream, and frees about as much.
    match operation.key[..] {
        [DYNAMODB, dynamodb::JOBS | dynamodb::TOKENS, ..] => false,
        [DYNAMODB, dynamodb::CHANGELOGS | dynamodb::STREAMS, ..] => false,
        [DYNAMODB, dynamodb::CATALOG, ..] => is_put && operation.if_version == Some(ABSENT),
        _ => is_put,
    }
}
