//! etcd's Range request: filters, sorting, the limit and the count.

use bytes::Bytes;
use prost::Message;
use quorate_etcd_proto::range_request::{SortOrder, SortTarget};
use quorate_etcd_proto::{EtcdError, KeyValue, RangeRequest, RangeResponse, ResponseHeader};

use crate::error::KvError;
use crate::key_range::KeyRange;
use crate::record::RecordMeta;
use crate::staged::Staged;
use crate::table::corrupt;
use crate::versions;

/// What a pair costs besides its encoding. Fixed, because all members must refuse the same txn.
const PAIR_OVERHEAD_BYTES: usize = 96;

/// Reads a range, and takes the size of its pairs from `budget`.
pub(crate) fn range(
    staged: &mut Staged<'_>,
    request: &RangeRequest,
    budget: &mut usize,
) -> Result<RangeResponse, KvError> {
    let revision = staged.header.readable(request.revision)?;
    let limit = usize::try_from(request.limit)
        .ok()
        .filter(|limit| *limit > 0)
        .unwrap_or(usize::MAX);
    let is_key_order =
        request.sort_target() == SortTarget::Key && request.sort_order() != SortOrder::Descend;
    let needs_values = !request.keys_only || request.sort_target() == SortTarget::Value;
    let (mut kvs, mut count, mut more, mut bytes) = (Vec::new(), 0, false, 0);
    let mut visit = |key: &[u8], stored: &[u8]| {
        count += 1;
        if request.count_only
            || (more && is_key_order)
            || !passes_filters(request, &RecordMeta::of(stored)?)
        {
            return Ok(true);
        }
        more |= kvs.len() >= limit;
        if more && is_key_order {
            return Ok(true);
        }
        let mut kv = KeyValue::decode(stored).map_err(corrupt)?;
        kv.key = Bytes::copy_from_slice(key);
        if !needs_values {
            kv.value = Bytes::new();
        }
        bytes += size(&kv);
        kvs.push(kv);
        // A sorted range holds at most twice its limit in memory.
        if kvs.len() / 2 >= limit {
            sort(&mut kvs, request);
            kvs.truncate(limit);
            bytes = kvs.iter().map(size).sum();
        }
        Ok(if more {
            bytes / 2 <= *budget
        } else {
            bytes <= *budget
        })
    };
    let keys = KeyRange::new(&request.key, &request.range_end);
    let fits = if request.revision > 0 {
        versions::scan(staged.rows, staged.header, &keys, revision, &mut visit)?
    } else {
        staged.scan(&keys, &mut visit)?
    };
    if !fits {
        return Err(EtcdError::ResponseTooLarge.into());
    }
    if !is_key_order {
        sort(&mut kvs, request);
        kvs.truncate(limit);
    }
    for kv in &mut kvs {
        if request.keys_only {
            kv.value = Bytes::new();
        }
        charge(budget, kv)?;
    }
    Ok(RangeResponse {
        header: header_at(staged.revision()),
        kvs,
        more,
        count,
    })
}

/// A response header. The server adds the IDs and the term.
pub(crate) fn header_at(revision: u64) -> Option<ResponseHeader> {
    Some(ResponseHeader {
        revision: revision.cast_signed(),
        ..ResponseHeader::default()
    })
}

/// Takes a pair's size from a response's budget.
pub(crate) fn charge(budget: &mut usize, kv: &KeyValue) -> Result<(), EtcdError> {
    *budget = budget
        .checked_sub(size(kv))
        .ok_or(EtcdError::ResponseTooLarge)?;
    Ok(())
}

fn size(kv: &KeyValue) -> usize {
    PAIR_OVERHEAD_BYTES + kv.key.len() + kv.value.len()
}

/// Whether a record is within the request's bounds on revisions.
pub fn passes_filters(request: &RangeRequest, meta: &RecordMeta) -> bool {
    let within = |revision: u64, min: i64, max: i64| {
        revision.cast_signed() >= min && (max == 0 || revision.cast_signed() <= max)
    };
    within(
        meta.mod_revision,
        request.min_mod_revision,
        request.max_mod_revision,
    ) && within(
        meta.create_revision,
        request.min_create_revision,
        request.max_create_revision,
    )
}

/// The sort is stable, so ties stay in key order.
fn sort(kvs: &mut [KeyValue], request: &RangeRequest) {
    let (target, order) = (request.sort_target(), request.sort_order());
    kvs.sort_by(|a, b| {
        let (a, b) = if order == SortOrder::Descend {
            (b, a)
        } else {
            (a, b)
        };
        match target {
            SortTarget::Key => a.key.cmp(&b.key),
            SortTarget::Version => a.version.cmp(&b.version),
            SortTarget::Create => a.create_revision.cmp(&b.create_revision),
            SortTarget::Mod => a.mod_revision.cmp(&b.mod_revision),
            SortTarget::Value => a.value.cmp(&b.value),
        }
    });
}
