//! Limits a Raft peer's gRPC request body to the size of the handshake message (the hello) until the peer is admitted. The
//! announced message length is checked too, because the decoder allocates that much up front.

use std::error::Error;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use hyper::body::{Body, Frame, SizeHint};

/// A hello is under 1 KiB. The rest is headroom for later versions.
const MAX_HELLO_BYTES: usize = 4 << 10;
/// The gRPC message prefix: a flag and the length.
const PREFIX_BYTES: usize = 5;

/// A request body that is size-limited until its sender is admitted.
pub(super) struct Guarded<B> {
    body: B,
    handshake_done: Arc<AtomicBool>,
    prefix: [u8; PREFIX_BYTES],
    read: usize,
}

impl<B> Guarded<B> {
    pub(super) fn new(body: B, handshake_done: Arc<AtomicBool>) -> Self {
        Self {
            body,
            handshake_done,
            prefix: [0; PREFIX_BYTES],
            read: 0,
        }
    }

    fn check(&mut self, data: &[u8]) -> Result<(), String> {
        let rest = self.prefix.iter_mut().skip(self.read);
        rest.zip(data).for_each(|(slot, byte)| *slot = *byte);
        self.read = self.read.saturating_add(data.len());
        let [_, length @ ..] = self.prefix;
        // Until the prefix is complete, its missing bytes count as 0.
        let announced = u32::from_be_bytes(length) as usize;
        if self.read.max(announced) > MAX_HELLO_BYTES + PREFIX_BYTES {
            return Err(format!("a hello has at most {MAX_HELLO_BYTES} bytes"));
        }
        Ok(())
    }
}

impl<B> Body for Guarded<B>
where
    B: Body<Data = Bytes> + Unpin,
    B::Error: Into<Box<dyn Error + Send + Sync>>,
{
    type Data = Bytes;
    type Error = Box<dyn Error + Send + Sync>;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
        let this = self.get_mut();
        let frame = match ready!(Pin::new(&mut this.body).poll_frame(cx)) {
            None => return Poll::Ready(None),
            Some(frame) => frame.map_err(Into::into),
        };
        Poll::Ready(Some(frame.and_then(|frame| {
            if let Some(data) = frame.data_ref()
                && !this.handshake_done.load(Ordering::Relaxed)
            {
                this.check(data)?;
            }
            Ok(frame)
        })))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;
    use std::convert::Infallible;

    use super::*;

    /// A body that yields the given chunks.
    struct Chunks(VecDeque<Vec<u8>>);

    impl Body for Chunks {
        type Data = Bytes;
        type Error = Infallible;

        fn poll_frame(
            mut self: Pin<&mut Self>,
            _: &mut Context<'_>,
        ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
            let piece = self.0.pop_front();
            Poll::Ready(piece.map(|piece| Ok(Frame::data(piece.into()))))
        }
    }

    async fn let_in(handshake_done: bool, pieces: &[&[u8]]) -> bool {
        let pieces = Chunks(pieces.iter().map(|piece| piece.to_vec()).collect());
        let mut body = Guarded::new(pieces, Arc::new(AtomicBool::new(handshake_done)));
        loop {
            match std::future::poll_fn(|cx| Pin::new(&mut body).poll_frame(cx)).await {
                None => return true,
                Some(Ok(_)) => {}
                Some(Err(_)) => return false,
            }
        }
    }

    #[tokio::test]
    async fn only_a_hello_comes_before_the_welcome() {
        let hello = [&[0, 0, 0, 0x10, 0][..], &[7; 4096]].concat();
        let announced = [0, 0, 0, 0x10, 6];
        let table: [(&[&[u8]], bool); 6] = [
            (&[&hello], true),
            (&[&hello[..2], &hello[2..7], &hello[7..]], true),
            (&[&hello, &[0]], false),
            (&[&announced], false),
            (&[&announced[..4], &announced[4..]], false),
            (&[&[0, 0xff]], false),
        ];
        for (pieces, good) in table {
            assert_eq!(let_in(false, pieces).await, good, "{pieces:?}");
            assert!(let_in(true, pieces).await, "frames may be larger");
        }
    }
}
