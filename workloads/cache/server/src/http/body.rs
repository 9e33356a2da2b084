//! Reads the bodies of the Cache's HTTP requests, reserving memory for them first.

use ::http::{HeaderMap, Uri};
use axum::body::{Body, HttpBody};
use http_body_util::BodyExt;
use quorate_server_base::http::problem::{HttpError, bad_request, slow_body, too_large};
use tokio::time::timeout;

use super::{Api, REQUEST_TIMEOUT};
use crate::data::{JobContext, Reservation};

/// Smaller bodies need no reservation: each connection's buffers are larger anyway.
const UNRESERVED_BYTES: usize = 4 << 10;

/// The limits of a request body.
#[derive(Clone, Copy)]
pub struct BodyLimits {
    /// The maximum size in bytes.
    pub limit: usize,
    /// The limit's field name in the resource.
    pub name: &'static str,
    /// The number of simultaneous copies while the request is handled.
    pub copies: usize,
}

impl Api {
    /// Reads a body with a timeout. The caller must keep the reservation as long as the copies exist.
    pub(super) async fn read_body(
        &self,
        (uri, headers): (&Uri, &HeaderMap),
        mut body: Body,
        limits: BodyLimits,
    ) -> Result<(Vec<u8>, Reservation), HttpError> {
        let content_length = body.size_hint().exact().map(|length| length as usize);
        let (mut bytes, mut reservation) = (Vec::new(), Reservation::default());
        let read = async move {
            while let Some(frame) = body.frame().await {
                let unread =
                    |error| bad_request("body", format!("The body cannot be read: {error}."));
                let chunk = frame.map_err(unread)?.into_data().unwrap_or_default();
                let length = bytes.len() + chunk.len();
                if length > limits.limit {
                    return Err(too_large("body", limits.name, limits.limit).into());
                }
                if length > UNRESERVED_BYTES && length * limits.copies > reservation.bytes() {
                    let length = content_length
                        .unwrap_or(2 * length)
                        .clamp(length, limits.limit);
                    let more = length * limits.copies - reservation.bytes();
                    let reserve = move |context: &mut JobContext<'_>| {
                        context.reserve(&mut reservation, more)?;
                        Ok(reservation)
                    };
                    reservation = self.run(uri, headers, reserve).await?;
                    bytes.reserve_exact(length - bytes.len());
                }
                bytes.extend_from_slice(&chunk);
            }
            Ok((bytes, reservation))
        };
        timeout(REQUEST_TIMEOUT, read)
            .await
            .map_err(|_| slow_body())?
    }
}
