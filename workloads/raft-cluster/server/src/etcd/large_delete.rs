//! `DeleteRange` of more data than one revision may delete.
//!
//! This member divides the range, and deletes the parts in key order. Each is an ordinary
//! `DeleteRange` with its own revision, so other clients can see a partly deleted range.

use std::time::Instant;

use quorate_etcd_proto::{DeleteRangeRequest, DeleteRangeResponse, EtcdError};
use quorate_raft_cluster_core::{KeyRange, Op, Output};
use quorate_server_base::refusals::Cause;
use tonic::Code;

use super::call::{Call, unexpected_output};
use super::error::{Error, Result};

/// Runs an authorized request that was refused as too large.
pub async fn delete(call: &Call, request: DeleteRangeRequest) -> Result<DeleteRangeResponse> {
    // A failure after the first step would lose the pairs that the client has asked for.
    if request.prev_kv {
        let why = "nothing was deleted, because the pairs are too large to return; \
                   leave out prev_kv, or delete smaller ranges";
        return Err(Error::other(Code::ResourceExhausted, why).caused_by(Cause::Invalid));
    }
    let mut total = DeleteRangeResponse::default();
    match delete_in_steps(call, request, &mut total).await {
        Ok(()) => Ok(total),
        Err(error) if total.deleted == 0 => Err(error),
        // Clients take some of etcd's texts to mean that nothing has changed.
        Err(Error(status, cause)) => {
            let why = format!(
                "the range is partly deleted ({} keys); repeat the request: {}",
                total.deleted,
                status.message()
            );
            Err(Error(Error::other(status.code(), why).0, cause))
        }
    }
}

async fn delete_in_steps(
    call: &Call,
    mut rest: DeleteRangeRequest,
    total: &mut DeleteRangeResponse,
) -> Result<()> {
    let mut last_progress = Instant::now();
    loop {
        let range = rest.clone();
        let (_, end) = call
            .server
            .scan(move |view| view.delete_step_end(&KeyRange::new(&range.key, &range.range_end)))
            .await?;
        let step = DeleteRangeRequest {
            range_end: end.as_ref().unwrap_or(&rest.range_end).clone(),
            ..rest.clone()
        };
        match call.propose(Op::DeleteRange(step)).await {
            Ok((header, Output::DeleteRange(response))) => {
                total.header = header;
                total.deleted += response.deleted;
                let Some(end) = end else { return Ok(()) };
                rest.key = end;
                last_progress = Instant::now();
            }
            Ok(_) => return Err(unexpected_output()),
            // The part has grown since it was measured.
            Err(error)
                if error.is(EtcdError::DeleteTooLarge)
                    && last_progress.elapsed() < call.server.settings.request_timeout() => {}
            Err(error) => return Err(error),
        }
    }
}
