//! etcd's Put, DeleteRange and Txn requests. Each takes the size of the pairs that it returns from
//! a budget.

use prost::Message;
use quorate_etcd_proto::compare::{CompareResult, CompareTarget, TargetUnion};
use quorate_etcd_proto::request_op::Request;
use quorate_etcd_proto::response_op::Response;
use quorate_etcd_proto::{
    Compare, DeleteRangeRequest, DeleteRangeResponse, EtcdError, KeyValue, PutRequest, PutResponse,
    ResponseOp, TxnRequest, TxnResponse,
};
use quorate_store::StateError;

use crate::change::Change;
use crate::error::KvError;
use crate::key_range::KeyRange;
use crate::lease::Lease;
use crate::range::{charge, header_at, range};
use crate::record::Record;
use crate::staged::Staged;
use crate::table::corrupt;

pub(crate) fn put(
    staged: &mut Staged<'_>,
    request: &PutRequest,
    budget: &mut usize,
) -> Result<PutResponse, KvError> {
    let (mut value, mut lease) = (request.value.clone(), request.lease);
    if lease != 0 && Lease::live(staged.rows, lease)?.is_none() {
        return Err(EtcdError::LeaseNotFound.into());
    }
    if request.ignore_value || request.ignore_lease {
        let stored = staged
            .committed(&request.key)?
            .ok_or(EtcdError::KeyNotFound)?;
        let previous = Record::from_bytes(stored)?;
        if request.ignore_value {
            value = previous.value;
        }
        if request.ignore_lease {
            lease = previous.lease;
        }
    }
    let change = staged.put(&request.key, value, lease)?;
    Ok(PutResponse {
        header: header_at(change.revision),
        prev_kv: if request.prev_kv {
            previous_pair(change, budget)?
        } else {
            None
        },
    })
}

pub(crate) fn delete_range(
    staged: &mut Staged<'_>,
    request: &DeleteRangeRequest,
    budget: &mut usize,
) -> Result<DeleteRangeResponse, KvError> {
    let changes = staged.delete(&KeyRange::new(&request.key, &request.range_end))?;
    let mut prev_kvs = Vec::new();
    if request.prev_kv {
        for change in changes {
            prev_kvs.extend(previous_pair(change, budget)?);
        }
    }
    Ok(DeleteRangeResponse {
        deleted: changes.len() as i64,
        prev_kvs,
        header: header_at(staged.revision()),
    })
}

pub(crate) fn txn(
    staged: &mut Staged<'_>,
    request: &TxnRequest,
    budget: &mut usize,
) -> Result<TxnResponse, KvError> {
    let mut succeeded = true;
    for compare in &request.compare {
        succeeded = succeeded && holds(staged, compare)?;
    }
    let branch = if succeeded {
        &request.success
    } else {
        &request.failure
    };
    let mut responses = Vec::with_capacity(branch.len());
    for op in branch {
        let response = match op.request.as_ref().ok_or(EtcdError::KeyNotFound)? {
            Request::RequestRange(op) => Response::ResponseRange(range(staged, op, budget)?),
            Request::RequestPut(op) => Response::ResponsePut(put(staged, op, budget)?),
            Request::RequestDeleteRange(op) => {
                Response::ResponseDeleteRange(delete_range(staged, op, budget)?)
            }
            // etcd leaves a nested header empty.
            Request::RequestTxn(op) => Response::ResponseTxn(TxnResponse {
                header: header_at(0),
                ..txn(staged, op, budget)?
            }),
        };
        responses.push(ResponseOp {
            response: Some(response),
        });
    }
    Ok(TxnResponse {
        header: header_at(staged.revision()),
        succeeded,
        responses,
    })
}

fn previous_pair(change: &Change, budget: &mut usize) -> Result<Option<KeyValue>, KvError> {
    let Some(record) = change.previous_record()? else {
        return Ok(None);
    };
    let pair = record.into_key_value(change.key.clone());
    charge(budget, &pair)?;
    Ok(Some(pair))
}

/// Whether a comparison holds for all keys of its range. A nested one sees no earlier write either.
fn holds(staged: &mut Staged<'_>, compare: &Compare) -> Result<bool, StateError> {
    let mut is_empty = true;
    let keys = KeyRange::new(&compare.key, &compare.range_end);
    let all_hold = staged.scan_committed(&keys, &mut |_, stored| {
        is_empty = false;
        Ok(holds_for(
            compare,
            &KeyValue::decode(stored).map_err(corrupt)?,
        ))
    })?;
    if is_empty {
        // A missing key has zero in every field, but no value.
        return Ok(
            compare.target() != CompareTarget::Value && holds_for(compare, &KeyValue::default())
        );
    }
    Ok(all_hold)
}

fn holds_for(compare: &Compare, kv: &KeyValue) -> bool {
    use {CompareTarget as Target, TargetUnion as Operand};
    // An operand of another type than the target counts as zero.
    let (number, value) = match (compare.target(), &compare.target_union) {
        (Target::Version, Some(Operand::Version(number)))
        | (Target::Create, Some(Operand::CreateRevision(number)))
        | (Target::Mod, Some(Operand::ModRevision(number)))
        | (Target::Lease, Some(Operand::Lease(number))) => (*number, &[][..]),
        (Target::Value, Some(Operand::Value(value))) => (0, &value[..]),
        _ => (0, &[][..]),
    };
    let ordering = match compare.target() {
        Target::Version => kv.version.cmp(&number),
        Target::Create => kv.create_revision.cmp(&number),
        Target::Mod => kv.mod_revision.cmp(&number),
        Target::Lease => kv.lease.cmp(&number),
        Target::Value => kv.value[..].cmp(value),
    };
    match compare.result() {
        CompareResult::Equal => ordering.is_eq(),
        CompareResult::Greater => ordering.is_gt(),
        CompareResult::Less => ordering.is_lt(),
        CompareResult::NotEqual => ordering.is_ne(),
    }
}
