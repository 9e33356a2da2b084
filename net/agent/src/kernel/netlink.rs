//! A blocking netlink socket for the messages of `netlink_bindings`. That project's own socket
//! cannot send a batch that exceeds the default buffer, as the rules of 1,000 Services do.

use std::io;
use std::os::fd::OwnedFd;

use netlink_bindings::builtin::Nlmsghdr;
use netlink_bindings::traits::{NetlinkRequest, Protocol, Pusher};
use netlink_bindings::utils::{align, nla_align_up, push_header};
use rustix::io::Errno;
use rustix::net::{self, AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, sockopt};

/// The kernel limits the datagrams of a dump to 32 KiB.
const RECEIVE_BYTES: usize = 32 << 10;

pub struct Socket {
    fd: OwnedFd,
    sequence: u32,
    buffer: Vec<u8>,
}

impl Socket {
    pub fn route() -> io::Result<Self> {
        Self::open(None)
    }

    pub fn netfilter() -> io::Result<Self> {
        Self::open(Some(net::netlink::NETFILTER))
    }

    fn open(protocol: Option<net::Protocol>) -> io::Result<Self> {
        let (family, flags) = (AddressFamily::NETLINK, SocketFlags::CLOEXEC);
        Ok(Self {
            fd: net::socket_with(family, SocketType::RAW, flags, protocol)?,
            sequence: 0,
            buffer: vec![0; RECEIVE_BYTES],
        })
    }

    /// Sends a request that has no response but its acknowledgement.
    pub fn execute(&mut self, request: &impl NetlinkRequest) -> io::Result<()> {
        self.query(request, |_| None::<()>).map(drop)
    }

    /// Sends a request, and collects what `select` takes from each response.
    pub fn query<R: NetlinkRequest, T>(
        &mut self,
        request: &R,
        mut select: impl FnMut(R::ReplyType<'_>) -> Option<T>,
    ) -> io::Result<Vec<T>> {
        let mut selected = Vec::new();
        self.exchange(kind(request), request.flags(), request.payload(), |reply| {
            selected.extend(select(R::decode_reply(reply)));
        })?;
        Ok(selected)
    }

    /// Sends one message, and passes each response to `on_reply` until the kernel is done.
    pub fn exchange(
        &mut self,
        kind: u16,
        flags: u16,
        payload: &[u8],
        mut on_reply: impl FnMut(&[u8]),
    ) -> io::Result<()> {
        self.sequence = self.sequence.wrapping_add(1);
        let (mut message, flags) = (Vec::new(), flags | libc::NLM_F_ACK as u16);
        frame(&mut message, kind, flags, self.sequence, payload);
        net::send(&self.fd, &message, SendFlags::empty())?;
        loop {
            let (length, _) = net::recv(&self.fd, &mut self.buffer[..], RecvFlags::empty())?;
            let replies = messages(&self.buffer[..length]);
            for (header, body) in replies.filter(|(header, _)| header.seq == self.sequence) {
                match header.r#type.into() {
                    libc::NLMSG_ERROR | libc::NLMSG_DONE => return status(body),
                    _ => on_reply(body),
                }
            }
        }
    }

    /// Sends all messages in one datagram, as an nftables transaction requires.
    pub fn commit(&mut self, batch: &Batch) -> io::Result<()> {
        // Only the forced variant may exceed net.core.wmem_max, and a user namespace refuses it.
        sockopt::set_socket_send_buffer_size_force(&self.fd, batch.bytes.len() + RECEIVE_BYTES)
            .or_else(|_| {
                sockopt::set_socket_send_buffer_size(&self.fd, batch.bytes.len() + RECEIVE_BYTES)
            })?;
        net::send(&self.fd, &batch.bytes, SendFlags::empty())?;
        // The kernel has processed the batch when `send` returns, and has responded only to errors.
        let mut result = Ok(());
        loop {
            let failure = match net::recv(&self.fd, &mut self.buffer[..], RecvFlags::DONTWAIT) {
                Err(Errno::AGAIN) => return result,
                // There were more errors than the buffer holds. The first ones are still queued.
                Err(Errno::NOBUFS) => continue,
                Err(error) => return Err(error.into()),
                Ok((length, _)) => batch.error(&self.buffer[..length]),
            };
            result = result.and(failure);
        }
    }
}

/// Messages that are sent together. A message's sequence number is its index.
#[derive(Default)]
pub struct Batch {
    bytes: Vec<u8>,
    count: u32,
}

impl Batch {
    pub fn push(&mut self, request: &impl NetlinkRequest) {
        let (kind, flags) = (kind(request), request.flags());
        frame(&mut self.bytes, kind, flags, self.count, request.payload());
        self.count += 1;
    }

    /// The error in a response, with the position and type of the message that caused it.
    fn error(&self, response: &[u8]) -> io::Result<()> {
        // An error quotes the whole message, so it may be truncated.
        let header = header(response).ok_or(io::ErrorKind::InvalidData)?;
        status(&response[Nlmsghdr::len()..]).map_err(|error| {
            let cause = messages(&self.bytes).nth(header.seq as usize);
            let kind = cause.map_or(0, |(header, _)| header.r#type);
            let text = format!("message {} of type {kind:#x}: {error}", header.seq);
            io::Error::new(error.kind(), text)
        })
    }
}

/// Appends an attribute that the bindings lack, or encode wrongly.
pub fn attribute(to: &mut impl Pusher, kind: u16, value: &[u8]) {
    let length = value.len().try_into().expect("an attribute is short");
    push_header(to.as_vec_mut(), kind, length);
    to.as_vec_mut().extend(value);
    align(to.as_vec_mut());
}

/// Turns the errors that mean "does not exist" into `None`.
pub fn if_exists<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result.as_ref().map_err(io::Error::raw_os_error) {
        Err(Some(libc::ENOENT | libc::ENODEV | libc::ESRCH)) => Ok(None),
        _ => result.map(Some),
    }
}

fn kind(request: &impl NetlinkRequest) -> u16 {
    match request.protocol() {
        Protocol::Raw { request_type, .. } => request_type,
        Protocol::Generic(_) => unreachable!("no generic netlink family is used"),
    }
}

fn frame(to: &mut Vec<u8>, kind: u16, flags: u16, sequence: u32, payload: &[u8]) {
    let header = Nlmsghdr {
        len: (Nlmsghdr::len() + nla_align_up(payload.len())) as u32,
        r#type: kind,
        flags: flags | libc::NLM_F_REQUEST as u16,
        seq: sequence,
        pid: 0,
    };
    to.extend(header.as_slice());
    to.extend(payload);
    align(to);
}

fn header(message: &[u8]) -> Option<Nlmsghdr> {
    Nlmsghdr::new_from_slice(message.get(..Nlmsghdr::len())?)
}

fn messages(mut datagram: &[u8]) -> impl Iterator<Item = (Nlmsghdr, &[u8])> {
    std::iter::from_fn(move || {
        let header = header(datagram)?;
        let length = header.len as usize;
        let body = datagram.get(Nlmsghdr::len()..length)?;
        datagram = datagram.get(nla_align_up(length)..).unwrap_or_default();
        Some((header, body))
    })
}

/// The negated errno at the start of an `NLMSG_ERROR` or `NLMSG_DONE`.
fn status(body: &[u8]) -> io::Result<()> {
    match body.first_chunk().copied().map(i32::from_ne_bytes) {
        Some(code) if code < 0 => Err(io::Error::from_raw_os_error(-code)),
        _ => Ok(()),
    }
}
