//! The checks of etcd's KV requests that need no state.

use quorate_etcd_proto::range_request::{SortOrder, SortTarget};
use quorate_etcd_proto::request_op::Request;
use quorate_etcd_proto::{
    DeleteRangeRequest, EtcdError, PutRequest, RangeRequest, RequestOp, TxnRequest,
};

use crate::key_range::KeyRange;

fn require(condition: bool, error: EtcdError) -> Result<(), EtcdError> {
    if condition { Ok(()) } else { Err(error) }
}

/// Checks the key and the sort options.
pub fn range(request: &RangeRequest) -> Result<(), EtcdError> {
    require(!request.key.is_empty(), EtcdError::EmptyKey)?;
    let is_known = SortOrder::try_from(request.sort_order).is_ok()
        && SortTarget::try_from(request.sort_target).is_ok();
    require(is_known, EtcdError::InvalidSortOption)
}

/// Checks the key, and that nothing is both given and ignored.
pub fn put(request: &PutRequest) -> Result<(), EtcdError> {
    require(!request.key.is_empty(), EtcdError::EmptyKey)?;
    require(
        !request.ignore_value || request.value.is_empty(),
        EtcdError::ValueProvided,
    )?;
    require(
        !request.ignore_lease || request.lease == 0,
        EtcdError::LeaseProvided,
    )
}

/// Checks the key.
pub fn delete_range(request: &DeleteRangeRequest) -> Result<(), EtcdError> {
    require(!request.key.is_empty(), EtcdError::EmptyKey)
}

/// Checks every operation and their number, and that no path writes a key twice.
pub fn txn(request: &TxnRequest, max_ops: usize) -> Result<(), EtcdError> {
    check_operations(request, max_ops)?;
    writes_of(&request.success)?;
    writes_of(&request.failure).map(drop)
}

/// Whether no branch writes.
pub fn is_read_only(request: &TxnRequest) -> bool {
    !has_any(request, |op| !matches!(op, Request::RequestRange(_)))
}

/// Whether any range, put or delete of any branch matches.
pub(crate) fn has_any(request: &TxnRequest, matches: fn(&Request) -> bool) -> bool {
    request
        .success
        .iter()
        .chain(&request.failure)
        .any(|op| match &op.request {
            Some(Request::RequestTxn(nested)) => has_any(nested, matches),
            op => op.as_ref().is_some_and(matches),
        })
}

fn check_operations(request: &TxnRequest, max_ops: usize) -> Result<(), EtcdError> {
    let TxnRequest {
        compare,
        success,
        failure,
    } = request;
    let count = compare.len().max(success.len()).max(failure.len());
    let nested_ops = max_ops.checked_sub(count).ok_or(EtcdError::TooManyOps)?;
    require(
        compare.iter().all(|it| !it.key.is_empty()),
        EtcdError::EmptyKey,
    )?;
    success
        .iter()
        .chain(failure)
        .try_for_each(|op| match &op.request {
            Some(Request::RequestRange(op)) => range(op),
            Some(Request::RequestPut(op)) => put(op),
            Some(Request::RequestDeleteRange(op)) => delete_range(op),
            Some(Request::RequestTxn(op)) => check_operations(op, nested_ops),
            None => Err(EtcdError::KeyNotFound),
        })
}

/// What a branch may write, each with the position of its operation.
#[derive(Default)]
struct Writes<'a> {
    puts: Vec<(&'a [u8], usize)>,
    deletes: Vec<(KeyRange<'a>, usize)>,
}

/// Collects a branch's writes. Those of a nested txn's two branches share a position, and do not
/// conflict.
fn writes_of(branch: &[RequestOp]) -> Result<Writes<'_>, EtcdError> {
    let Writes {
        mut puts,
        mut deletes,
    } = Writes::default();
    for (at, op) in branch.iter().enumerate() {
        match &op.request {
            Some(Request::RequestPut(op)) => puts.push((&op.key, at)),
            Some(Request::RequestDeleteRange(op)) => {
                deletes.push((KeyRange::new(&op.key, &op.range_end), at))
            }
            Some(Request::RequestTxn(op)) => {
                for nested in [writes_of(&op.success)?, writes_of(&op.failure)?] {
                    puts.extend(nested.puts.into_iter().map(|(key, _)| (key, at)));
                    deletes.extend(nested.deletes.into_iter().map(|(keys, _)| (keys, at)));
                }
            }
            Some(Request::RequestRange(_)) | None => {}
        }
    }
    puts.sort_unstable();
    puts.dedup();
    require(
        puts.windows(2).all(|pair| pair[0].0 != pair[1].0),
        EtcdError::DuplicateKey,
    )?;
    // The first put of each run with one position. With them, a delete takes two binary searches.
    let runs = Vec::from_iter(
        puts.windows(2)
            .filter(|it| it[0].1 != it[1].1)
            .map(|it| it[1].0),
    );
    for (keys, at) in &deletes {
        let first = puts.get(puts.partition_point(|(key, _)| *key < keys.start()));
        if let Some((key, position)) = first.filter(|(key, _)| keys.contains(key)) {
            let next_run = runs.get(runs.partition_point(|start| start <= key));
            let is_alone = position == at && next_run.is_none_or(|key| !keys.contains(key));
            require(is_alone, EtcdError::DuplicateKey)?;
        }
    }
    Ok(Writes { puts, deletes })
}
