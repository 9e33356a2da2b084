//! Redis pub/sub commands, for channels, patterns and shard channels.

use bytes::Bytes;
use quorate_resp::glob;

use super::{Call, CommandError, Done};
use crate::pubsub::subscription_bytes;
use crate::push::Publication;
use crate::session::Topic;

/// The memory for the subscriptions of a Sentinel client without a password.
const MAX_ANONYMOUS_BYTES: usize = 8 << 10;

fn topic(call: &Call<'_>) -> Topic {
    match call.command.name {
        "psubscribe" | "punsubscribe" => Topic::Pattern,
        "ssubscribe" | "sunsubscribe" => Topic::Shard,
        _ => Topic::Channel,
    }
}

fn confirm(call: &mut Call<'_>, name: Option<&[u8]>) {
    let [channels, patterns, shard_channels] = call.session.count_subscriptions();
    call.reply.push(3);
    call.reply.bulk(call.command.name.as_bytes());
    match name {
        Some(name) => call.reply.bulk(name),
        None => call.reply.null(),
    }
    call.reply.integer(if topic(call) == Topic::Shard {
        shard_channels
    } else {
        channels + patterns
    } as i64);
}

pub(super) fn subscribe(call: &mut Call<'_>) -> Done {
    let (topic, names) = (topic(call), call.args.from(1));
    let bytes = names.iter().map(subscription_bytes).sum();
    if call.services.acl.needs_auth(call.session) {
        if call.session.subscription_bytes + bytes > MAX_ANONYMOUS_BYTES {
            return Err(CommandError::NoAuth.into());
        }
        call.services.pubsub.mark_anonymous(call.session);
    }
    call.keyspace.reserve_transient(bytes)?;
    for name in names.iter() {
        call.services.pubsub.subscribe(call.session, topic, name);
        confirm(call, Some(name));
    }
    Ok(())
}

pub(super) fn unsubscribe(call: &mut Call<'_>) -> Done {
    let topic = topic(call);
    let names: Vec<Vec<u8>> = match call.args.len() {
        1 => call.session.subscriptions[topic as usize]
            .iter()
            .cloned()
            .collect(),
        _ => call.args.from(1).iter().map(<[u8]>::to_vec).collect(),
    };
    if names.is_empty() {
        confirm(call, None);
    }
    for name in names {
        call.services.pubsub.unsubscribe(call.session, topic, &name);
        confirm(call, Some(&name));
    }
    Ok(())
}

/// PUBLISH and SPUBLISH. As in Redis Cluster, the reply counts only this member's subscribers.
pub(super) fn publish(call: &mut Call<'_>) -> Done {
    let (is_sharded, channel, message) =
        (call.command.name == "spublish", call.arg(1), call.arg(2));
    let outbox = &mut call.services.outbox;
    if call.in_cluster {
        outbox.message_bytes += channel.len() + message.len();
        outbox.publications.push(Publication {
            is_sharded,
            channel: Bytes::copy_from_slice(channel),
            message: Bytes::copy_from_slice(message),
        });
    }
    call.reply.integer(
        call.services
            .pubsub
            .publish(is_sharded, channel, message, outbox) as i64,
    );
    Ok(())
}

pub(super) fn pubsub(call: &mut Call<'_>) -> Done {
    let (word, names) = (call.arg(1).to_ascii_lowercase(), call.args.from(2));
    let subscribers = call
        .services
        .pubsub
        .subscribers(if word.starts_with(b"shard") {
            Topic::Shard
        } else {
            Topic::Channel
        });
    match (&word[..], names.len()) {
        (b"channels" | b"shardchannels", 0 | 1) => {
            let matching = subscribers
                .keys()
                .filter(|name| glob::matches(names.get(0).unwrap_or(b"*"), name));
            call.reply.array(matching.clone().count());
            matching.for_each(|name| call.reply.bulk(name));
        }
        (b"numsub" | b"shardnumsub", count) => {
            call.reply.array(2 * count);
            for name in names.iter() {
                call.reply.bulk(name);
                call.reply.integer(
                    subscribers
                        .get(name)
                        .map_or(0, |clients| clients.len() as i64),
                );
            }
        }
        (b"numpat", 0) => call
            .reply
            .integer(call.services.pubsub.subscribers(Topic::Pattern).len() as i64),
        (b"help", 0) => call.help(&[
            "CHANNELS [<pattern>]",
            "NUMPAT",
            "NUMSUB <channel> ...",
            "SHARDCHANNELS [<pattern>]",
            "SHARDNUMSUB <channel> ...",
        ])?,
        _ => return Err(call.unknown_subcommand()),
    }
    Ok(())
}
