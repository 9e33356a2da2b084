//! Reads request bodies, reserving memory for them first.

use ::http::{HeaderMap, Uri};
use axum::body::{Body, HttpBody};
use http_body_util::BodyExt;
use quorate_node::http::problem::{bad_request, slow_body, too_large};
use tokio::time::timeout;

use super::refused::Refused;
use super::{Api, PATIENCE};
use crate::data::{Desk, Room};

/// Smaller bodies need no reservation: each connection's buffers are larger anyway.
const SMALL: usize = 4 << 10;

/// The limits of a request body.
#[derive(Clone, Copy)]
pub struct Bounds {
    /// The maximum size in bytes.
    pub limit: usize,
    /// The limit's field name in the resource.
    pub name: &'static str,
    /// The number of simultaneous copies while the request is handled.
    pub copies: usize,
}

impl Api {
    /// Reads a body with a timeout. The caller must keep the reservation as long as the copies exist.
    pub(super) async fn read(
        &self,
        (uri, headers): (&Uri, &HeaderMap),
        mut body: Body,
        bounds: Bounds,
    ) -> Result<(Vec<u8>, Room), Refused> {
        let named = body.size_hint().exact().map(|length| length as usize);
        let (mut bytes, mut room) = (Vec::new(), Room::default());
        let read = async move {
            while let Some(frame) = body.frame().await {
                let unread =
                    |error| bad_request("body", format!("The body cannot be read: {error}."));
                let piece = frame.map_err(unread)?.into_data().unwrap_or_default();
                let length = bytes.len() + piece.len();
                if length > bounds.limit {
                    return Err(too_large("body", bounds.name, bounds.limit).into());
                }
                if length > SMALL && length * bounds.copies > room.bytes() {
                    let length = named.unwrap_or(2 * length).clamp(length, bounds.limit);
                    let more = length * bounds.copies - room.bytes();
                    let widen = move |desk: &mut Desk<'_>| {
                        desk.widen(&mut room, more)?;
                        Ok(room)
                    };
                    room = self.run(uri, headers, widen).await?;
                    bytes.reserve_exact(length - bytes.len());
                }
                bytes.extend_from_slice(&piece);
            }
            Ok((bytes, room))
        };
        timeout(PATIENCE, read).await.map_err(|_| slow_body())?
    }
}
