//! Bodies of requests: keys go for one before it is read.

use ::http::{HeaderMap, Uri};
use axum::body::{Body, HttpBody};
use http_body_util::BodyExt;
use quorate_node::http::problem::{bad_request, slow_body, too_large};
use tokio::time::timeout;

use super::refused::Refused;
use super::{Api, PATIENCE};
use crate::data::{Desk, Room};

/// For so much nobody is asked: each connection has buffers of more.
const SMALL: usize = 4 << 10;

/// What a body may take.
#[derive(Clone, Copy)]
pub struct Bounds {
    /// Its bytes.
    pub limit: usize,
    /// What that is called in the resource.
    pub name: &'static str,
    /// How often it is there at a time, until it is answered.
    pub copies: usize,
}

impl Api {
    /// Reads a body, in time. The room is to be kept as long as its copies live.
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
