//! The type of a connection to a pod, on either host.

use tokio::io::{AsyncRead, AsyncWrite};

/// A bidirectional byte stream.
pub trait ByteStream: AsyncRead + AsyncWrite + Unpin + Send + Sync {}
impl<T: AsyncRead + AsyncWrite + Unpin + Send + Sync> ByteStream for T {}

/// A connection to a port of a pod.
pub type MemberStream = Box<dyn ByteStream>;
