//! `Range`, in bounded memory. A large response in key order is measured first, because gRPC sends
//! its length ahead, and is then read from the same snapshot as fast as the client takes it. Other
//! large responses are held in memory, within a budget.

use std::sync::Arc;

use bytes::Bytes;
use futures::{StreamExt, stream};
use prost::Message;
use quorate_etcd_proto::permission::Type;
use quorate_etcd_proto::range_request::{SortOrder, SortTarget};
use quorate_etcd_proto::{EtcdError, RangeRequest, RangeResponse};
use quorate_grpc::unary::{prefix, prefixed};
use quorate_raft_cluster_core::{KeyRange, KvError, RecordMeta, View, passes_filters, validate};
use quorate_store::Read;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::call::{Call, Response};
use super::encoding::{CHUNK_BYTES, KVS, pair_len, put_pair};
use super::error::Result;
use super::server::Server;
use crate::GROUP;

/// How much of a large range is read at once.
const PAGE_BYTES: usize = 4 * CHUNK_BYTES;

/// Large responses are built one at a time, because their size is not known in advance.
static LARGE_READ_PERMIT: Semaphore = Semaphore::const_new(1);

pub async fn range(call: &Call, request: RangeRequest) -> Result<Response> {
    validate::range(&request)?;
    call.begin_read(request.serializable).await?.check(
        Type::Read,
        &request.key,
        &request.range_end,
    )?;
    if !request.range_end.is_empty() {
        return Box::pin(scan(call.server.clone(), request)).await;
    }
    let (header, response) = call.server.read(|view| view.range(&request, usize::MAX))?;
    within_budget(
        &call.server,
        prefixed(&RangeResponse { header, ..response }),
    )
    .map(Response::Message)
}

async fn scan(server: Arc<Server>, request: RangeRequest) -> Result<Response> {
    if request.sort_target() != SortTarget::Key || request.sort_order() == SortOrder::Descend {
        return buffered_range(&server, request)
            .await
            .map(Response::Message);
    }
    // Without a permit a small range is still answered, and a large one waits for its pages.
    let permit = server.page_permits.clone().try_acquire_owned().ok();
    let max_bytes = if permit.is_some() {
        PAGE_BYTES
    } else {
        CHUNK_BYTES
    };
    let open = move |server: &Server| {
        Cursor::open(server, server.view()?, request, max_bytes)
            .map_err(|error| server.failed(error))
    };
    let (head, cursor) = server.blocking(open).await?;
    let permit = match (permit, cursor.remaining) {
        (Some(_permit), 0) if head.len() > CHUNK_BYTES => {
            return Ok(Response::Message(Bytes::from_owner(Counted {
                message: head,
                _permit,
            })));
        }
        (_, 0) => return Ok(Response::Message(head)),
        (Some(permit), _) => permit,
        (None, _) => server
            .page_permits
            .clone()
            .acquire_owned()
            .await
            .or(Err(EtcdError::Stopped))?,
    };
    let pages = stream::try_unfold(
        (server, cursor, permit),
        async |(server, mut cursor, permit)| {
            if cursor.remaining == 0 {
                return Ok(None);
            }
            let read = |server: &Server| {
                Ok((cursor.page().map_err(|error| server.failed(error))?, cursor))
            };
            let (page, cursor) = server.blocking(read).await?;
            Ok(Some((page, (server, cursor, permit))))
        },
    );
    Ok(Response::Range(head, pages.boxed()))
}

/// Builds the response to a range in memory.
async fn buffered_range(server: &Arc<Server>, request: RangeRequest) -> Result<Bytes> {
    buffered(server, move |server, view, max_bytes| {
        let header = server.header(view.revision()?);
        Ok(prefixed(&RangeResponse {
            header,
            ..view.range(&request, max_bytes)?
        }))
    })
    .await
}

/// Builds a response in memory. `read` gets the limit on its size.
pub async fn buffered(
    server: &Arc<Server>,
    read: impl Fn(&Server, &View<'_>, usize) -> Result<Bytes, KvError> + Send + Sync + 'static,
) -> Result<Bytes> {
    let read = Arc::new(read);
    let attempt = |max_bytes| {
        let (read, owner) = (read.clone(), server.clone());
        server.scan(move |view| read(&owner, view, max_bytes))
    };
    match attempt(PAGE_BYTES).await {
        Err(error) if error.is(EtcdError::ResponseTooLarge) => {
            let _permit = LARGE_READ_PERMIT.acquire().await;
            within_budget(server, attempt(server.settings.max_pending_bytes).await?.1)
        }
        result => within_budget(server, result?.1),
    }
}

/// Counts a large message against the budget.
fn within_budget(server: &Server, message: Bytes) -> Result<Bytes> {
    if message.len() <= CHUNK_BYTES {
        return Ok(message);
    }
    let bytes = message.len().min(server.settings.max_pending_bytes) as u32;
    let _permit = server
        .response_bytes
        .clone()
        .try_acquire_many_owned(bytes)
        .or(Err(EtcdError::TooManyRequests))?;
    Ok(Bytes::from_owner(Counted { message, _permit }))
}

/// A message that holds a permit until its last byte is sent.
struct Counted {
    message: Bytes,
    _permit: OwnedSemaphorePermit,
}

impl AsRef<[u8]> for Counted {
    fn as_ref(&self) -> &[u8] {
        &self.message
    }
}

/// The unsent part of a range. The request's key is the next one to read.
struct Cursor {
    snapshot: Box<dyn Read>,
    request: RangeRequest,
    /// The encoded length of the unsent pairs.
    remaining: usize,
}

impl Cursor {
    /// Measures the response. Returns all of it up to `max_bytes`, or else everything but the pairs.
    fn open(
        server: &Server,
        snapshot: Box<dyn Read>,
        request: RangeRequest,
        max_bytes: usize,
    ) -> Result<(Bytes, Self), KvError> {
        let mut head = RangeResponse {
            header: server.header(View::new(&*snapshot, GROUP).revision()?),
            ..RangeResponse::default()
        };
        let mut room = if request.limit > 0 {
            request.limit
        } else {
            i64::MAX
        };
        let (mut cursor, mut pairs, mut length) = (
            Self {
                snapshot,
                request,
                remaining: 0,
            },
            Vec::new(),
            0,
        );
        cursor.visit(&mut |key, record| {
            head.count += 1;
            match record {
                Some(record) if room > 0 => {
                    room -= 1;
                    length += pair_len(key, record);
                    if length <= max_bytes {
                        put_pair(&mut pairs, KVS, key, record);
                    }
                }
                Some(_) => head.more = true,
                None => {}
            }
            true
        })?;
        let head = head.encode_to_vec();
        // Protobuf limits a message to 2 GiB.
        i32::try_from(head.len() + length).or(Err(EtcdError::ResponseTooLarge))?;
        if length > max_bytes {
            pairs.clear();
            cursor.remaining = length;
        }
        Ok((
            [&prefix(head.len() + length)[..], &head, &pairs]
                .concat()
                .into(),
            cursor,
        ))
    }

    fn page(&mut self) -> Result<Bytes, KvError> {
        let (mut page, mut next) = (Vec::with_capacity(PAGE_BYTES + CHUNK_BYTES), Bytes::new());
        let wanted = self.remaining.min(PAGE_BYTES);
        self.visit(&mut |key, record| {
            if page.len() >= wanted {
                next = Bytes::copy_from_slice(key);
            } else if let Some(record) = record {
                put_pair(&mut page, KVS, key, record);
            }
            next.is_empty()
        })?;
        assert!(
            (wanted..=self.remaining).contains(&page.len()),
            "a snapshot does not change"
        );
        self.remaining -= page.len();
        self.request.key = next;
        Ok(page.into())
    }

    fn visit(&self, visit: Visit<'_>) -> Result<(), KvError> {
        let (request, mut failure, mut buffer) = (&self.request, Ok(()), Vec::new());
        let keys = KeyRange::new(&request.key, &request.range_end);
        View::new(&*self.snapshot, GROUP).scan(&keys, request.revision, &mut |key, stored| {
            if request.count_only {
                return visit(key, None);
            }
            match RecordMeta::of(stored) {
                Ok(meta) if !passes_filters(request, &meta) => visit(key, None),
                Ok(meta) if request.keys_only => {
                    buffer.clear();
                    meta.encode_raw(&mut buffer);
                    visit(key, Some(&buffer))
                }
                Ok(_) => visit(key, Some(stored)),
                Err(error) => {
                    failure = Err(error);
                    false
                }
            }
        })?;
        Ok(failure?)
    }
}

/// Called with each key, and with its record if the request returns that. False ends the scan.
type Visit<'a> = &'a mut dyn FnMut(&[u8], Option<&[u8]>) -> bool;
