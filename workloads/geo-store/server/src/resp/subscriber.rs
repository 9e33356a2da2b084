//! A connection's Pub/Sub subscriptions.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use quorate_geo_store_core::api::MAX_NAME_BYTES;
use quorate_resp::{Args, Reply};

use super::client::{Client, Result};
use crate::channels::{Kind, Mailbox, Overflow};
use crate::handle::Handle;

const MAX_SUBSCRIPTIONS: usize = 1 << 16;

/// Dropping it ends the subscriptions.
pub struct Subscriber {
    handle: Handle,
    id: i64,
    /// By [`Kind`].
    names: [BTreeSet<Bytes>; 2],
    pub mailbox: Arc<Mailbox>,
}

impl Subscriber {
    pub fn new(client: &Client) -> Self {
        Self {
            handle: client.handle.clone(),
            id: client.connection.id.expect("connections are numbered"),
            names: Default::default(),
            mailbox: Arc::default(),
        }
    }

    pub fn count(&self) -> usize {
        self.names.iter().map(BTreeSet::len).sum()
    }

    /// `SUBSCRIBE channel [channel ...]` and `PSUBSCRIBE`
    pub fn subscribe(&mut self, kind: Kind, args: Args<'_>, reply: &mut Reply<'_>) -> Result {
        let names = args.from(1);
        if names.iter().any(|it| it.len() > MAX_NAME_BYTES) {
            return Err(format!("ERR a channel or pattern may have {MAX_NAME_BYTES} bytes").into());
        }
        if self.count() + names.len() > MAX_SUBSCRIPTIONS {
            return Err(format!("ERR a client may have {MAX_SUBSCRIPTIONS} subscriptions").into());
        }
        for name in names.iter().map(Bytes::copy_from_slice) {
            self.names[kind as usize].insert(name.clone());
            self.confirm(args, Some(&name), reply);
            let channels = self.handle.channels();
            channels.subscribe(kind, name, self.id, Arc::clone(&self.mailbox));
        }
        Ok(())
    }

    /// `UNSUBSCRIBE [channel ...]` and `PUNSUBSCRIBE`
    pub fn unsubscribe(
        &mut self,
        kind: Kind,
        args: Args<'_>,
        reply: &mut Reply<'_>,
    ) -> std::result::Result<(), Overflow> {
        let mut names: Vec<_> = args.from(1).iter().map(Bytes::copy_from_slice).collect();
        if names.is_empty() {
            names.extend(self.names[kind as usize].iter().cloned());
        }
        if names.is_empty() {
            self.confirm(args, None, reply);
        }
        for name in names {
            if self.names[kind as usize].remove(&name) {
                self.handle.channels().unsubscribe(kind, &name, self.id);
            }
            // After the confirmation, the client would take a message for a command's reply.
            self.write_messages(reply, usize::MAX)?;
            self.confirm(args, Some(&name), reply);
        }
        Ok(())
    }

    /// Writes the waiting messages, as far as the output stays within `max_bytes`.
    pub fn write_messages(
        &self,
        reply: &mut Reply<'_>,
        max_bytes: usize,
    ) -> std::result::Result<(), Overflow> {
        while let Some((message, pattern)) = self
            .mailbox
            .pop(max_bytes.saturating_sub(reply.out.len()))?
        {
            if let Some(pattern) = pattern {
                reply.push(4);
                reply.bulk(b"pmessage");
                reply.bulk(&pattern);
            } else {
                reply.push(3);
                reply.bulk(b"message");
            }
            reply.bulk(&message.publication.channel);
            reply.bulk(&message.publication.payload);
        }
        if self.mailbox.next_bytes() > 0 {
            self.mailbox.changed.notify_one();
        }
        Ok(())
    }

    fn confirm(&self, args: Args<'_>, name: Option<&[u8]>, reply: &mut Reply<'_>) {
        reply.push(3);
        reply.bulk(&args[0].to_ascii_lowercase());
        match name {
            Some(name) => reply.bulk(name),
            None => reply.null(),
        }
        reply.integer(self.count() as i64);
    }
}

impl Drop for Subscriber {
    fn drop(&mut self) {
        for kind in [Kind::Channel, Kind::Pattern] {
            for name in &self.names[kind as usize] {
                self.handle.channels().unsubscribe(kind, name, self.id);
            }
        }
    }
}
