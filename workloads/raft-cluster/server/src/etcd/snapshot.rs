//! `Snapshot`: a backup named `snapshot` as a tar archive, and then its SHA-256. etcd's client
//! expects whole 512-byte blocks before that digest, which is how tar pads.

use std::time::SystemTime;

use aws_lc_rs::digest::{Context, SHA256};
use bytes::Bytes;
use futures::{StreamExt, stream};
use quorate_etcd_proto::{Empty, EtcdError, SnapshotResponse};
use quorate_grpc::unary::prefixed;
use quorate_member_runtime::backup::{Contents, encode_part};
use quorate_multi_raft_core::export;
use quorate_raft_cluster_core::View;
use quorate_server_base::client_memory::{self, SMALL_BYTES, Use};
use quorate_server_base::serve::WRITE_TIMEOUT;
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, mpsc};
use tonic::Code;

use super::VERSION;
use super::call::{Call, Response};
use super::error::{Error, Result};
use super::server::Server;
use crate::GROUP;

const TAR_BLOCK: usize = 512;

/// Each transfer holds a thread and a snapshot of the store.
static PERMITS: Semaphore = Semaphore::const_new(4);

/// It needs no quorum, so that the last member's data can still be saved.
pub async fn snapshot(call: &Call, _: Empty) -> Result<Response> {
    let permit = PERMITS.try_acquire().or(Err(EtcdError::TooManyRequests))?;
    // With a quorum, the snapshot has every acknowledged write.
    if let Err(Error(status, _)) = call.read_index().await {
        let why = format!("the snapshot may lack recent writes: {}", status.message());
        call.server.replica.errors.report("snapshot", why);
    }
    let (server, view) = (call.server.clone(), call.server.view()?);
    // The view may be newer than the rights that admitted the call.
    call.rights()?.check_root()?;
    let (sender, mut receiver) = mpsc::channel(2);
    let writer = tokio::task::spawn_blocking(move || {
        let _permit = permit;
        write(&server, &*view, &|message| {
            Handle::current().block_on(async {
                // The writer waits here, so it holds at most one message that is not reserved.
                let memory = client_memory::global();
                let reservation = memory.reserve(Use::Reply, message.len()).await;
                let message = reservation.attach(message);
                Ok(sender.send_timeout(message, WRITE_TIMEOUT).await?)
            })
        })
    });
    let failure = stream::once(writer).filter_map(|result| {
        let error = result.map_err(anyhow::Error::from).flatten().err();
        std::future::ready(error.map(|error| Err(Error::other(Code::Internal, error))))
    });
    Ok(Response::Stream(
        stream::poll_fn(move |cx| receiver.poll_recv(cx))
            .map(Ok)
            .chain(failure)
            .boxed(),
    ))
}

fn write(
    server: &Server,
    view: &dyn quorate_store::Read,
    send: &dyn Fn(Bytes) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let time = SystemTime::UNIX_EPOCH.elapsed()?.as_secs();
    let contents = Contents::whole("RaftCluster", time as i64);
    // tar needs the size first, so the data is encoded twice.
    let mut size = 0;
    let manifest = encode_part(
        contents.clone(),
        |sink| export(view, GROUP, sink),
        &mut |block| {
            anyhow::ensure!(
                !server.replica.stop.is_cancelled(),
                "the member is stopping"
            );
            size += block.len();
            Ok(())
        },
    )?;
    let before = tar_header("snapshot/part-0.data", size, time)?;
    let padding = |size: usize| vec![0; size.next_multiple_of(TAR_BLOCK) - size];
    let (manifest_size, end) = (manifest.len(), vec![0; 2 * TAR_BLOCK]);
    let manifest_header = tar_header("snapshot/part-0.json", manifest_size, time)?;
    let after = [
        padding(size),
        manifest_header,
        manifest,
        padding(manifest_size),
        end,
    ]
    .concat();

    let mut digest = Context::new(&SHA256);
    let mut response = SnapshotResponse {
        header: server.header(View::new(view, GROUP).revision()?),
        remaining_bytes: (before.len() + size + after.len()) as u64,
        blob: Bytes::new(),
        version: VERSION.into(),
    };
    let mut emit = |bytes: Bytes| {
        digest.update(&bytes);
        // A message must stay small, so that it does not queue behind large replies.
        bytes.chunks(SMALL_BYTES / 2).try_for_each(|chunk| {
            response.remaining_bytes -= chunk.len() as u64;
            response.blob = bytes.slice_ref(chunk);
            send(prefixed(&response))
        })
    };
    emit(before.into())?;
    encode_part(contents, |sink| export(view, GROUP, sink), &mut emit)?;
    emit(after.into())?;
    response.blob = Bytes::copy_from_slice(digest.finish().as_ref());
    send(prefixed(&response))
}

fn tar_header(path: &str, size: usize, time: u64) -> std::io::Result<Vec<u8>> {
    let mut header = tar::Header::new_gnu();
    header.set_path(path)?;
    header.set_size(size as u64);
    header.set_mode(0o644);
    header.set_mtime(time);
    header.set_cksum();
    Ok(header.as_bytes().into())
}
