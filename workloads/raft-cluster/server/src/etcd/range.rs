//! `Range`, in bounded memory. A large response in key order is measured first, because gRPC sends
//! its length ahead, and is then read from the same snapshot as fast as the client takes it. Other
//! large responses are held whole, and must fit the memory for replies.

use std::future::ready;
use std::sync::Arc;

use bytes::Bytes;
use futures::{StreamExt, stream};
use prost::Message;
use quorate_etcd_proto::permission::Type;
use quorate_etcd_proto::range_request::{SortOrder, SortTarget};
use quorate_etcd_proto::{EtcdError, RangeRequest, RangeResponse};
use quorate_grpc::unary::{prefix, prefixed};
use quorate_raft_cluster_core::{KeyRange, KvError, RecordMeta, View, passes_filters, validate};
use quorate_server_base::client_memory::{self, Use};
use quorate_store::Read;
use tokio::sync::Semaphore;

use super::call::{Call, Response};
use super::encoding::{CHUNK_BYTES, KVS, pair_len, put_pair};
use super::error::Result;
use super::server::Server;
use crate::{GROUP, reply_memory};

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
    let read = || {
        let read = call.server.read(|view| view.range(&request, usize::MAX));
        ready(read.map(|(header, response)| RangeResponse { header, ..response }))
    };
    let timeout = call.server.settings.request_timeout();
    let (response, reservation) = reply_memory::read(timeout, read, Message::encoded_len).await?;
    let message = reply_memory::attach(prefixed(&response), reservation);
    Ok(Response::Message(message))
}

async fn scan(server: Arc<Server>, request: RangeRequest) -> Result<Response> {
    if request.sort_target() != SortTarget::Key || request.sort_order() == SortOrder::Descend {
        return buffered_range(&server, request)
            .await
            .map(Response::Message);
    }
    let open = move |server: &Server| {
        Cursor::open(server, server.view()?, request).map_err(|error| server.failed(error))
    };
    let (head, cursor) = server.blocking(open).await?;
    if cursor.remaining == 0 {
        return Ok(Response::Message(head));
    }
    let pages = stream::try_unfold((server, cursor), async |(server, mut cursor)| {
        if cursor.remaining == 0 {
            return Ok(None);
        }
        let memory = client_memory::global();
        let reservation = memory.reserve(Use::Reply, cursor.max_page_len()).await;
        let read = |server: &Server| {
            let page = cursor.page().map_err(|error| server.failed(error))?;
            Ok((reply_memory::attach(page, reservation), cursor))
        };
        let (page, cursor) = server.blocking(read).await?;
        Ok(Some((page, (server, cursor))))
    });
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
    let build = || async {
        match attempt(PAGE_BYTES).await {
            Err(error) if error.is(EtcdError::ResponseTooLarge) => {
                let _permit = LARGE_READ_PERMIT.acquire().await;
                attempt(client_memory::global().limit(Use::Reply)).await
            }
            result => result,
        }
    };
    let timeout = server.settings.request_timeout();
    let ((_, message), reservation) = reply_memory::read(timeout, build, |it| it.1.len()).await?;
    Ok(reply_memory::attach(message, reservation))
}

/// The unsent part of a range. The request's key is the next one to read.
struct Cursor {
    snapshot: Box<dyn Read>,
    request: RangeRequest,
    /// The encoded length of the unsent pairs.
    remaining: usize,
    /// The encoded length of the largest pair.
    max_pair_len: usize,
}

impl Cursor {
    /// Measures the response. Returns all of it if it is one page and there is memory for it, or
    /// else everything but the pairs.
    fn open(
        server: &Server,
        snapshot: Box<dyn Read>,
        request: RangeRequest,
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
                max_pair_len: 0,
            },
            Vec::new(),
            0,
        );
        let mut max_pair_len = 0;
        cursor.visit(&mut |key, record| {
            head.count += 1;
            match record {
                Some(record) if room > 0 => {
                    room -= 1;
                    length += pair_len(key, record);
                    max_pair_len = max_pair_len.max(pair_len(key, record));
                    if length <= PAGE_BYTES {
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
        let prefix = prefix(head.len() + length);
        if length <= PAGE_BYTES
            && let Ok(reservation) = reply_memory::try_reserve(length)
        {
            let message = [&prefix[..], &head, &pairs].concat();
            return Ok((reply_memory::attach(message, reservation), cursor));
        }
        cursor.remaining = length;
        cursor.max_pair_len = max_pair_len;
        Ok(([&prefix[..], &head].concat().into(), cursor))
    }

    fn max_page_len(&self) -> usize {
        self.remaining.min(PAGE_BYTES + self.max_pair_len)
    }

    fn page(&mut self) -> Result<Vec<u8>, KvError> {
        let (mut page, mut next) = (Vec::with_capacity(self.max_page_len()), Bytes::new());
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
        // The allocation must not exceed what stays reserved for it.
        if page.len() < page.capacity() / 2 {
            page = page.clone();
        }
        Ok(page)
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
