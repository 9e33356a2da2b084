//! A set that exceeds one replication frame, and the results that commands store from it. Both are
//! in the slot of the hot key, whose checksum covers their lengths.

use fastrand::Rng;
use quorate_cache_core::cluster::member::EngineHandle;
use quorate_resp::Request;

use super::companions::{reply_to, restore_request};
use crate::counters::Counters;
use crate::trace::fingerprint;

/// The limit of a value. Otherwise a frame could be as large as the default limit.
pub const MAX_VALUE_BYTES: usize = 32 << 10;
const MEMBER_BYTES: usize = 16 << 10;
/// Together they exceed a frame, which may be 1/16 of the memory.
const LARGE_MEMBERS: usize = 17;

fn names(tag: &str) -> [String; 2] {
    ["source", "result"].map(|name| format!("{{{tag}}}{name}"))
}

fn run(data: &mut EngineHandle<'_>, words: &[&str]) -> Vec<u8> {
    reply_to(data, &Request::of(words))
}

/// The replies of the commands that count the result's elements. One of them fits its type.
fn result_lengths(data: &mut EngineHandle<'_>, result: &str) -> [Vec<u8>; 3] {
    ["SCARD", "LLEN", "ZCARD"].map(|command| run(data, &[command, result]))
}

/// Adds a member to the set, and replaces the result. A refusal must leave the old one.
pub fn write(data: &mut EngineHandle<'_>, tag: &str, rng: &mut Rng, counters: &mut Counters) {
    let [source, result] = names(tag);
    if run(data, &["EXISTS", &source]) == b":0\r\n" {
        for number in 0..LARGE_MEMBERS {
            run(
                data,
                &["SADD", &source, &format!("{number:x<MEMBER_BYTES$}")],
            );
        }
    }
    run(data, &["SADD", &source, &rng.u32(..).to_string()]);
    let request = match rng.u8(..4) {
        0 => Request::of(["SUNIONSTORE", &result, &source]),
        1 => Request::of(["ZUNIONSTORE", &result, "1", &source]),
        2 => Request::of(["SORT", &source, "ALPHA", "STORE", &result]),
        _ => restore_request(&result, &run(data, &["DUMP", &source])).expect("the set exists"),
    };
    let before = result_lengths(data, &result);
    let is_refused = reply_to(data, &request).starts_with(b"-");
    let after = result_lengths(data, &result);
    let is_right = if is_refused {
        after == before
    } else {
        after.contains(&run(data, &["SCARD", &source]))
    };
    assert!(
        is_right,
        "atomicity: {} stores a part of its result",
        request.args()[0].escape_ascii()
    );
    counters.add(if is_refused {
        "large results refused"
    } else {
        "large results stored"
    });
}

/// A hash of the lengths of the set and of the result.
pub fn lengths(data: &mut EngineHandle<'_>, tag: &str) -> u64 {
    let [source, result] = names(tag);
    let mut replies = result_lengths(data, &result).concat();
    replies.extend(run(data, &["SCARD", &source]));
    fingerprint(&replies)
}

/// A hash of the elements of the result.
pub fn contents(data: &mut EngineHandle<'_>, tag: &str) -> u64 {
    let [_, result] = names(tag);
    let reply = run(data, &["SORT_RO", &result, "ALPHA"]);
    assert!(
        !reply.starts_with(b"-"),
        "unexpected reply to SORT_RO: {}",
        reply.escape_ascii()
    );
    fingerprint(&reply)
}
